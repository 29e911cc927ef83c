"""Files that somebody else has put on a target cause a warning, and nothing else."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.members.replacement import replace_computer
from capsa.core.bucket.objects import OBJECTS
from capsa.core.control.targets import Task
from capsa.core.targets.layout import STATES, StateName
from tests.scenarios.household import LARGE
from tests.scenarios.targets import add_file, names_in, prefix_of, remove_old, states_on, tell, work
from tests.stores.targets.parity_files import size_without_parity

__all__ = ["tell"]
pytestmark = pytest.mark.full
LAST_NUMBER, LAST_TIME = 10**10 - 1, 10**12 - 1


def test_a_stray_name_with_the_highest_number_hides_no_later_backup(tell):
    @tell
    async def story(ann):
        last = states_on(ann.usb)[-1]
        add_file(ann.usb, stray := StateName(last.prefix, LAST_NUMBER, last.time))
        await ann.put("new")
        assert (await work(ann, Task.UPDATE)).skipped == (str(stray),)
        assert [one.number for one in states_on(ann.usb)[-2:]] == [last.number + 1, LAST_NUMBER]
        await ann.check()


def test_a_stray_name_from_the_future_does_not_keep_removed_data(tell):
    @tell
    async def story(ann):
        add_file(ann.usb, StateName(prefix_of(ann, "ann"), 0, LAST_TIME))
        await remove_old(ann)
        await ann.outlast_bin()
        assert (await ann.update()).freed > LARGE / 2


def test_a_damaged_newest_state_is_followed_by_a_new_one_and_deleted_later(tell):
    @tell
    async def story(ann):
        ann.usb.objects[damaged := names_in(ann.usb, STATES)[-1]] = bytes(100)
        await ann.update()
        assert names_in(ann.usb, STATES)[-1] > damaged
        await ann.check()
        for path in ("second", "third"):
            await ann.put(path, size=100)
            await ann.outlast_bin()
        await ann.update()
        assert damaged not in ann.usb.objects


def test_an_update_reads_only_the_newest_state(tell):
    @tell
    async def story(ann):
        for path in "abc":
            await ann.put(path, size=100)
            await work(ann, Task.UPDATE)
        newest, read = str(states_on(ann.usb)[-1]), []
        ann.places.on_request = lambda method, name: read.append(name) if method == "get" else None
        await ann.put("new")
        await work(ann, Task.UPDATE)
        assert {name for name in read if name.startswith(STATES)} == {newest}


def test_no_store_is_opened_for_a_prefix_without_an_authentic_state(tell):
    @tell
    async def story(ann):
        add_file(ann.usb, stray := StateName("0" * 16, 1, 1))
        await ann.grid.cut_power("ann")
        await ann.recover("next", ann.usb)
        asked, places = [], ann.grid.places("next")
        places.on_request = lambda method, name: asked.append(name)
        done = await work(ann, Task.RECOVER, "next")
        assert (done.skipped, done.may_lack_newer) == ((str(stray),), True)
        assert asked and not [name for name in asked if name.startswith(stray.prefix)]


def test_a_replacement_keeps_its_prefix_when_all_states_are_damaged(tell):
    async def story(ann):
        await ann.grid.cut_power("ann")
        await ann.recover("next", ann.usb)
        await asyncio.sleep(1)
        await ann.at("next", replace_computer, "ann")
        await ann.update("next")
        ann.usb.objects |= dict.fromkeys(names_in(ann.usb, STATES), b"")
        await ann.update("next")
        assert not names_in(ann.usb, prefix_of(ann, "next"))
        await ann.check()

    tell(story, local_copy=False)


def test_only_names_that_capsa_writes_are_deleted(tell):
    @tell
    async def story(ann):
        prefix = prefix_of(ann, "ann")
        names = (f"{prefix}/reserve/thesis.txt", f"{prefix}/{OBJECTS}/film.part", f"{STATES}/{prefix}.part")
        strays = {add_file(ann.usb, name) for name in names}
        await ann.outlast_bin()
        await ann.update()
        ann.usb.quota = size_without_parity(ann.usb)
        await ann.put("new")
        deleted = []
        ann.places.on_request = lambda method, name: deleted.append(name) if method == "delete" else None
        await ann.sync()
        assert f"{prefix}/reserve/0" in deleted and strays <= ann.usb.objects.keys()
