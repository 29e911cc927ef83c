"""A file or a folder of a target that fails costs only what is in it, and only for as long as it fails."""

from __future__ import annotations

from contextlib import suppress

import pytest

from capsa.core.bucket.objects import OBJECTS
from capsa.core.control.targets import Task
from capsa.core.targets.layout import STATES, StateName
from capsa.errors import CapsaError, OverstrainedError
from capsa.stores.bucket.base import UnreadableError
from capsa.testing.world.bucket import RequestFault
from tests.scenarios.household import take_inventory
from tests.scenarios.targets import add_file, carry_to_ben, names_in, prefix_of, states_on, tell, work

__all__ = ["tell"]
pytestmark = pytest.mark.full


def fail(drive, part, trouble=RequestFault.REFUSED, methods=("get",)):
    """Let the requests fail whose names contain a text."""
    drive.choose_fault = lambda method, name: trouble if method in methods and part in name else None


@pytest.mark.parametrize("place", ["newer", "older", "another prefix"])
def test_a_state_that_cannot_be_opened_causes_only_a_warning(tell, place):
    @tell
    async def story(ann):
        last = states_on(ann.usb)[-1]
        stray = StateName("0" * 16 if place == "another prefix" else last.prefix, 0 if place == "older" else 99, 1)
        fail(ann.usb, add_file(ann.usb, stray))
        await ann.put("new")
        await ann.update()
        await ann.grid.cut_power("ann")
        done = await ann.recover("next", ann.usb)
        assert (done.skipped, done.may_lack_newer, done.lacking) == ((str(stray),), place != "older", 0)
        assert await ann.at("next", take_inventory) == ann.now


def test_a_target_that_refuses_all_its_files_is_not_taken_for_damaged(tell):
    @tell
    async def story(ann):
        [line] = await ann.lines()
        fail(ann.usb, f"/{line.id}/")
        with pytest.raises(OverstrainedError):
            await work(ann, Task.UPDATE)
        assert (await ann.lines())[0].has_data


def test_the_next_command_can_read_from_a_target_as_soon_as_its_outage_has_ended(tell):
    @tell
    async def story(ann):
        await ann.recover("next", ann.usb)
        fail(ann.usb, "")
        with pytest.raises(CapsaError):
            await work(ann, Task.UPDATE, at="next")
        ann.usb.choose_fault = lambda method, name: None
        assert await ann.at("next", take_inventory) == ann.now


def test_an_update_does_not_skip_a_state_that_times_out(tell):
    @tell
    async def story(ann):
        fail(ann.usb, (before := names_in(ann.usb, STATES))[-1], RequestFault.HANGS)
        with pytest.raises(OverstrainedError):
            await work(ann, Task.UPDATE)
        assert names_in(ann.usb, STATES) == before


def test_a_recovery_goes_on_after_the_folder_of_another_computer_has_failed(tell):
    @tell
    async def story(ann):
        await ann.recover("second", ann.usb)
        await ann.put("other", at="second")
        await ann.update("second")
        fail(ann.usb, f"{(prefix := prefix_of(ann, 'second'))}/{OBJECTS}", methods=("list",))
        done = await ann.recover("next", ann.usb)
        assert (done.skipped, done.may_lack_newer, done.lacking) == ((prefix,), True, 0)
        assert await ann.at("next", take_inventory) in ann.history


def test_a_second_recovery_finds_what_a_bad_cable_has_hidden(tell):
    @tell
    async def story(ann):
        await ann.grid.cut_power("ann")
        get, largest = ann.usb.get, max(names_in(ann.usb, OBJECTS), key=lambda name: len(ann.usb.objects[name]))

        async def get_without_tail(name, start, stop):
            if name == largest and stop > len(ann.usb.objects[name]) // 2:
                raise UnreadableError
            return await get(name, start, stop)

        ann.usb.get = get_without_tail
        assert (await ann.recover("next", ann.usb)).lacking
        ann.usb.get = get
        done = await work(ann, Task.RECOVER, "next")
        assert (done.skipped, done.lacking) == ((), 0)
        assert await ann.at("next", take_inventory) == ann.now


def test_an_object_that_a_new_computer_cannot_read_is_reported_until_it_has_been_read(tell):
    @tell
    async def story(ann):
        await ann.grid.cut_power("ann")
        fail(ann.usb, largest := max(names_in(ann.usb, OBJECTS), key=lambda name: len(ann.usb.objects[name])))
        await ann.recover("next", ann.usb)
        with suppress(CapsaError):
            await work(ann, Task.UPDATE, "next")
        [path] = (await ann.lines("next"))[0].observed.unreadable
        assert largest.endswith(path)
        fail(ann.usb, "no file")
        await work(ann, Task.RECOVER, "next")
        await ann.update("next")
        assert not (await ann.lines("next"))[0].observed.unreadable


@pytest.mark.safety
def test_an_object_that_compaction_cannot_read_is_reported(tell):
    @tell
    async def story(ann):
        earlier_objects = set(names_in(ann.usb, OBJECTS))
        await ann.put("stays", size=300)
        await ann.put("goes", size=20_000)
        await ann.update()
        [shared_object] = set(names_in(ann.usb, OBJECTS)) - earlier_objects
        await ann.remove("goes")
        await ann.update()
        fail(ann.usb, shared_object)
        await work(ann, Task.EMPTY)
        [path] = (await ann.lines())[0].observed.unreadable
        assert shared_object.endswith(path)


def test_an_import_goes_on_after_a_folder_has_failed(tell):
    @tell
    async def story(ann):
        add_file(ann.usb, stray := StateName("0" * 16, 1, 1))
        fail(ann.usb, f"{stray.prefix}/{OBJECTS}", methods=("list",))
        ann.usb.copy = lambda: ann.usb
        done = await carry_to_ben(ann)
        assert (done.skipped, done.lacking, done.copied > 3_000_000) == ((stray.prefix,), 0, True)


def test_a_recovery_skips_a_state_that_times_out(tell):
    @tell
    async def story(ann):
        before = ann.now
        await ann.put("new")
        await ann.update()
        await ann.grid.cut_power("ann")
        fail(ann.usb, names_in(ann.usb, STATES)[-1], RequestFault.HANGS)
        assert (await ann.recover("next", ann.usb)).may_lack_newer
        assert await ann.at("next", take_inventory) == before


def test_moving_blocks_to_a_target_does_not_read_its_state_for_each_part(tell):
    async def story(ann):
        read = []
        ann.places.on_request = lambda method, name: read.append(name) if method == "get" else None
        before = len(names_in(ann.usb, OBJECTS))
        for path in "abcd":
            await ann.put(path, local_copy=False)
        assert len(names_in(ann.usb, OBJECTS)) >= before + 4
        assert len([name for name in read if name.startswith(STATES)]) <= 1

    tell(story, local_copy=False)


def test_an_update_notices_damage_to_a_state_that_is_cached(tell):
    @tell
    async def story(ann):
        await ann.update()
        ann.usb.objects[damaged := names_in(ann.usb, STATES)[-1]] = bytes(100)
        [skipped] = (await work(ann, Task.UPDATE)).skipped
        assert damaged.endswith(skipped)


def test_a_full_drive_whose_listing_leaves_out_a_segment_has_lost_nothing(tell):
    async def story(ann):
        ann.usb.unlisted = {max(names_in(ann.usb, OBJECTS), key=lambda name: len(ann.usb.objects[name]))}
        ann.usb.quota = ann.usb.size
        await ann.put("large", size=600_000)
        assert [one.state for one in await ann.sync()] == ["failed"]
        assert await ann.at("ann", take_inventory) == ann.now
        ann.usb.quota *= 100
        await ann.update()
        assert [line.observed.damage for line in await ann.lines()] == [0]

    tell(story, local_copy=False)
