"""A target on a cloud drive that shows changes late, denies having files for a moment, and keeps partial uploads."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from itertools import count

import pytest

from capsa.core.bucket.objects import OBJECTS
from capsa.core.bucket.writers import WRITERS
from capsa.core.control.targets import Condition
from capsa.core.targets.layout import DESCRIPTOR, DESCRIPTOR_COPY, RESERVE, STATES
from capsa.errors import CapsaError
from capsa.runtime import loop_time
from capsa.stores.bucket.lag import ABSENCE_SECONDS, LAG_SECONDS_MAX
from capsa.stores.targets.directory import OutOfReachError
from capsa.testing.world.bucket import CutEnd
from capsa.testing.world.world import simulate
from tests.scenarios.cloud_household import CloudHousehold
from tests.scenarios.household import LARGE, take_inventory
from tests.scenarios.targets import names_in, remove_old

pytestmark = pytest.mark.full


@pytest.fixture
def tell(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.node.control.targets._ANSWER_SECONDS", 5.0)  # fewer reports of progress save CPU time
    numbers = count()

    def run(story):
        async def main(world):
            ann = CloudHousehold(world, tmp_path / str(next(numbers)))
            ann.grid.start("ann")
            await story(ann)

        simulate(main, 0)

    return run


@pytest.mark.parametrize("part", [OBJECTS, STATES, WRITERS, RESERVE, DESCRIPTOR])
@pytest.mark.parametrize("lag", [{"listings": 45}, {"reads": 45}], ids=["listings", "reads"])
def test_a_finished_update_can_be_recovered_at_once_and_the_next_command_misses_nothing(tell, part, lag):
    async def story(ann):
        ann.delay(part, **lag)
        await ann.back_up()
        await ann.check()
        await ann.restart()
        await ann.put("new")
        await ann.update_without_alarm()
        await ann.check()

    tell(story)


@pytest.mark.safety
def test_a_very_late_listing_of_a_remote_target_fails_the_update_and_loses_no_data(tell):
    async def story(ann):
        ann.delay(OBJECTS, listings=1.5 * LAG_SECONDS_MAX)
        await ann.add_remote()
        await ann.put("photo", local_copy=False)
        [done] = await ann.sync()
        assert done.failure == "backups has accepted a change, but still does not show it after 5 minutes."
        assert not names_in(ann.usb, STATES)
        ann.delay()
        await ann.restart()
        assert await ann.at("ann", take_inventory) == ann.now
        await ann.update_without_alarm()
        assert (await ann.lines())[0].only_there
        await ann.check()

    tell(story)


@pytest.mark.parametrize("part", [f"/{OBJECTS}/", f"/{STATES}/", "-0"], ids=["objects", "states", "all with a number"])
def test_files_that_are_denied_for_a_moment_are_not_lost(tell, part):
    async def story(ann):
        def deny():
            ann.service.deny([name for name in ann.usb.objects if part in name], ABSENCE_SECONDS - 1)

        await ann.back_up(local_copy=False)
        before = names_in(ann.usb, OBJECTS)
        deny()
        assert await ann.at("ann", take_inventory) == ann.now
        await ann.restart()
        deny()
        await ann.update_without_alarm()
        assert names_in(ann.usb, OBJECTS) == before

    tell(story)


@pytest.mark.parametrize("folders", [[OBJECTS], [STATES], [OBJECTS, STATES, WRITERS]], ids=str)
def test_a_real_loss_is_reported_and_repaired(tell, folders):
    async def story(ann):
        await ann.back_up()
        for name in (name for folder in folders for name in names_in(ann.usb, folder)):
            del ann.usb.objects[name]
        await ann.restart()
        done = await ann.update()
        assert done.warnings or done.repaired
        await ann.check()

    tell(story)


def test_many_lost_objects_share_one_wait(tell):
    async def story(ann):
        await ann.add_remote()
        for path in "abcd":
            await ann.put(path, local_copy=False)
        await ann.update()
        lost = names_in(ann.usb, OBJECTS)
        ann.usb.objects = {name: data for name, data in ann.usb.objects.items() if name not in lost}
        began = loop_time()  # simulated time
        [done] = await ann.sync()
        assert len(lost) > 4 and loop_time() - began < 3 * ABSENCE_SECONDS
        assert done.state != "current"

    tell(story)


@pytest.mark.parametrize("part", [OBJECTS, STATES, WRITERS, RESERVE])
@pytest.mark.parametrize(
    ("lag", "cut_end"), [(0, CutEnd.READABLE), (5, CutEnd.READABLE), (0, CutEnd.UNDECRYPTABLE), (0, CutEnd.UNEXPLAINED)]
)
def test_an_interrupted_upload_keeps_the_last_update_and_does_not_hinder_the_next(tell, part, lag, cut_end):
    async def story(ann):
        ann.service.cut_end = cut_end
        await ann.back_up()
        finished = ann.now
        await ann.restart()
        ann.delay(reads=lag, listings=lag)
        ann.drop_connection_at("upload", part)
        await ann.put("new", "more", local_copy=False)
        assert (await ann.sync())[0].state != "current"
        await ann.check(ann.usb.copy(), since=finished)
        await ann.reconnect()
        assert not (await ann.update()).repaired
        done = await ann.update(check=True)
        assert (done.repaired, list(done.warnings)) == (0, [])
        await ann.check()

    tell(story)


@pytest.mark.parametrize("cut_end", CutEnd)
@pytest.mark.parametrize("size", [0, 20, 5000, 70_000])
def test_garbage_collection_deletes_what_an_interrupted_upload_has_left(tell, size, cut_end):
    async def story(ann):
        ann.service.cut_end = cut_end
        await ann.back_up()
        await ann.restart()
        ann.drop_connection_at("upload", OBJECTS)
        ann.service.rng.randrange = lambda length: size
        await ann.put("new", size=2 * LARGE, local_copy=False)
        del ann.service.rng.randrange
        [cut] = ann.service.unfinished
        await ann.reconnect()
        await ann.update_without_alarm()
        await ann.remove("new")
        await ann.outlast_bin()
        await ann.outlast_bin()
        await ann.update_without_alarm()
        assert cut not in ann.usb.objects
        await ann.check()

    tell(story)


def test_the_late_marker_of_an_ended_command_is_not_taken_for_a_second_writer(tell):
    async def story(ann):
        await ann.back_up()
        [marker] = names_in(ann.usb, WRITERS)
        ann.usb.objects[late := marker[:-16] + "0" * 16] = b"marker"
        await ann.restart()
        await ann.put("new")
        ann.service.hide(late, None, 10, 10)
        ann.delay(WRITERS, listings=20)
        await ann.update_without_alarm()
        assert late not in ann.usb.objects

    tell(story)


@pytest.mark.safety
def test_an_eventually_consistent_target_is_recoverable_at_each_step_of_garbage_collection(tell):
    async def story(ann):
        await ann.back_up()
        await remove_old(ann)
        await ann.outlast_bin()
        moments = []

        def note(method, name):
            if OBJECTS in name and (shown := ann.shown()).objects not in [one.objects for one in moments]:
                moments.append(shown)

        ann.delay(OBJECTS, listings=40)
        ann.remote.on_request = note
        assert (await ann.update()).freed
        await ann.reconnect()
        await ann.update_without_alarm()  # the deleted objects are still listed
        for drive in moments:
            await ann.check(drive)

    tell(story)


def test_a_full_remote_keeps_its_last_update_and_the_blocks_that_only_it_has(tell):
    async def story(ann):
        await ann.back_up()
        finished = ann.now
        ann.delay(OBJECTS, listings=100)
        await ann.put("fits", local_copy=False)
        ann.usb.quota = ann.usb.size + LARGE
        await ann.put("too large", size=4 * LARGE)
        assert "is full" in (await ann.sync())[0].failure
        assert await ann.at("ann", take_inventory) == ann.now
        assert (await ann.lines())[0].fault is not Condition.DAMAGED
        await ann.check(since=finished)
        ann.usb.quota = float("inf")
        await ann.update_without_alarm()
        await ann.check()

    tell(story)


@pytest.mark.parametrize("uploads", [1, 2, 3])
@pytest.mark.parametrize("cut_end", [CutEnd.READABLE, CutEnd.UNDECRYPTABLE])
def test_an_interrupted_creation_can_be_repeated(tell, uploads, cut_end):
    async def story(ann):
        ann.service.cut_end = cut_end
        methods = []

        def drop(method, name):
            methods.append(method)
            if methods.count("upload") >= uploads:
                raise OutOfReachError

        ann.remote.on_request = drop
        with pytest.raises(CapsaError):
            await ann.add_remote()
        await ann.reconnect()
        await ann.back_up()
        await ann.check()
        assert ann.usb.objects[DESCRIPTOR] == ann.usb.objects[DESCRIPTOR_COPY]

    tell(story)


@pytest.mark.parametrize("head_start", [0, 5, 15, 25, 40])
def test_two_computers_that_create_a_target_at_once_end_with_the_same_one(tell, head_start):
    async def story(ann):
        async def add(name, after):
            await asyncio.sleep(after)
            with suppress(CapsaError):  # the descriptor of the other computer may have replaced its own
                return await ann.add_remote(name)
            return await ann.add_remote(name)

        ann.add_computer("laptop", bootstrap=(), listen=(), serving=False)
        ann.connect("laptop")
        ann.delay(reads=10, listings=10)
        first, second = await asyncio.gather(add("ann", 0), add("laptop", head_start))
        assert first == second and first.encode() in ann.usb.objects[DESCRIPTOR]

    tell(story)


def test_concurrent_readers_find_the_target_and_its_states_only_once(tell):
    async def story(ann):
        await ann.back_up(local_copy=False)
        await ann.restart()
        asked = []
        ann.remote.on_request = lambda method, name: asked.append(name)
        assert await asyncio.gather(*(ann.at("ann", take_inventory) for _ in range(4))) == [ann.now] * 4
        assert (asked.count(DESCRIPTOR), sum(name.endswith(STATES) for name in asked)) == (1, 1)

    tell(story)
