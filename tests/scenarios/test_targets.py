"""Whatever happens to a target, its last finished update stays recoverable (`household` has the oracle)."""

from __future__ import annotations

import asyncio
from itertools import count

import pytest

from capsa.api.copies.compaction import compact
from capsa.api.members.replacement import replace_computer
from capsa.api.members.revoke import revoke
from capsa.api.members.roster import ask_members
from capsa.api.targets.tasks import remove_target, run_task
from capsa.core.backup.settings import DAY
from capsa.core.bucket.objects import OBJECTS
from capsa.core.control.targets import Task
from capsa.core.targets.layout import DESCRIPTOR
from capsa.errors import CapsaError, DiskError, RefusedError
from capsa.testing.world.bucket import RequestFault
from capsa.testing.world.inspection import copy_disk
from capsa.testing.world.places import SimDrive, address_of
from tests.scenarios.household import BIN_DAYS, LARGE, USB, take_inventory
from tests.scenarios.targets import ROT, carry_to_ben, damage, names_in, prefix_of, remove_old, tell
from tests.stores.targets.parity_files import size_without_parity
from tests.variants import few

__all__ = ["tell"]
pytestmark = pytest.mark.gate
full, long = pytest.mark.full, pytest.mark.long
STRIDE = 12
"""Each variant of a test that interrupts at every request takes one in so many."""
LOCAL_COPY = few({"no local copy": False, "local copy": True})


def has(drive, blocks):
    """Whether a drive has all these bytes."""
    return all(any(block in data for data in drive.objects.values()) for block in blocks)


def sample(drive):
    """Bytes from the middle of the largest object."""
    data = max(drive.objects.values(), key=len)
    return data[len(data) // 2 :][:32]


# --- interruptions


class Interruption:
    """At one request to the drive: it is pulled, another takes its place, or the computer loses power."""

    def __init__(self, ann, how, request):
        self.ann, self.how, self.left, self.other = ann, how, request, SimDrive()
        ann.places.on_request = self.count

    def count(self, method, name):
        self.left -= 1
        if self.left == -1:
            if self.how == "killed":
                self.ann.grid.power_off("ann")
            elif self.how == "swapped":
                self.ann.places.plug(self.other, USB)
            else:
                self.ann.places.pull(self.ann.usb)

    async def end(self):
        """Make all as before; return whether the request came."""
        ann = self.ann
        ann.places.on_request = lambda method, name: None
        if self.left < 0 and self.how == "killed":
            await ann.restart()
        assert not self.other.objects
        ann.places.plug(ann.usb, USB)
        await asyncio.sleep(2)  # for so long, readers believe that it is absent
        return self.left < 0


def at_every_request(*ways, safety=None):
    """Parametrize a test by the ways to interrupt. One variant of the way that `safety` names is a safety test."""

    def mark(how, first):
        if how == safety and first == 1:
            return pytest.mark.safety
        return full if first % 4 == 1 else long

    return pytest.mark.parametrize(
        ("how", "first"),
        [pytest.param(how, first, marks=mark(how, first)) for how in ways for first in range(STRIDE)],
    )


def sweep(tell, story, first, **options):
    request = first
    while tell(lambda ann: story(ann, request), **options):  # noqa: B023
        request += STRIDE
    assert request > first


@pytest.mark.safety
def test_a_target_is_recoverable_before_each_write_of_an_update(tell):
    @tell
    async def story(ann):
        finished, copies = ann.now, []
        await remove_old(ann)
        await ann.put("new")
        ann.pass_days(1)
        ann.places.on_request = lambda method, name: method in {"put", "delete"} and copies.append(ann.usb.copy())
        await ann.update()
        assert copies
        for copy in copies:
            await ann.check(copy, since=finished)


@at_every_request("pulled", "killed", "swapped")
def test_an_update_is_interrupted(tell, how, first):
    async def story(ann, request):
        finished = ann.now
        await remove_old(ann)
        await ann.put("kept", "new")
        await ann.snapshot()
        ann.pass_days(1)
        interruption = Interruption(ann, how, request)
        done = await ann.sync()
        came = await interruption.end()
        await ann.check(since=ann.now if done and done[0].state == "current" else finished)
        await ann.update()
        await ann.check()
        return came

    sweep(tell, story, first)


@at_every_request("killed", "pulled", safety="killed")
def test_a_target_is_recoverable_after_its_garbage_collection_is_interrupted(tell, how, first):
    async def story(ann, request):
        for path in "abcd":
            await ann.put(path, size=25_000)
        await ann.update()
        await remove_old(ann)
        for path in "abc":
            await ann.remove(path)
        await ann.outlast_bin()
        before, interruption = size_without_parity(ann.usb), Interruption(ann, how, request)
        await ann.sync()
        came = await interruption.end()
        await ann.check()
        await ann.outlast_bin()  # an index that has lost its last changes begins the period again
        await ann.update()
        assert size_without_parity(ann.usb) < before - LARGE - 50_000
        assert not [name for name in ann.usb.objects if name.endswith(".part")]
        await ann.check()
        return came

    sweep(tell, story, first)


@at_every_request("pulled", "killed")
def test_a_backup_without_a_local_copy_is_interrupted(tell, how, first):
    async def story(ann, request):
        finished, interruption = ann.now, Interruption(ann, how, request)
        if await ann.put("new", "newer", local_copy=False):
            await ann.sync()
        came = await interruption.end()
        await ann.check(since=finished)
        # Blocks reach the drive before the catalog lists their files, so a put may be killed with nothing stored.
        possible = [ann.now] if ann.confirmed & {"new", "newer"} else [finished, ann.now]
        assert await ann.at("ann", take_inventory) in possible
        await ann.store({path: ann.now.files[path] for path in ("new", "newer")}, local_copy=False)
        await ann.update()
        assert (await ann.status()).size_bytes < LARGE
        await ann.check()
        return came

    sweep(tell, story, first, local_copy=False)


# --- bad targets


@pytest.mark.safety
@pytest.mark.parametrize("room", few([70_000, 0, 100, 135_000]))
@pytest.mark.parametrize("local_copy", LOCAL_COPY)
def test_a_full_target_keeps_its_last_finished_update(tell, room, local_copy):
    @tell
    async def story(ann):
        finished, ann.usb.quota = ann.now, size_without_parity(ann.usb) + room
        await ann.remove("old")
        await ann.put("a", "b", "c", local_copy=local_copy)
        for _ in range(3):
            [done] = await ann.sync()
            assert (done.state, done.failure) == ("failed", "usb is full.")
            ann.pass_days(BIN_DAYS + 1)
        assert await ann.recovered() == finished
        assert await ann.at("ann", take_inventory) == ann.now
        ann.usb.quota *= 10
        await ann.update()
        await ann.check()


@pytest.mark.parametrize("room", few([0, 2000]))
def test_a_full_target_gets_space_from_its_bin(tell, room):
    @tell
    async def story(ann):
        await ann.put("a", "b", "c", "d")
        await ann.update()
        for path in "abcd":
            await ann.remove(path)
        await ann.outlast_bin()
        ann.usb.quota = size_without_parity(ann.usb) + room
        await ann.put("new")
        await ann.update()
        await ann.check()


async def fill_up(ann, room=0):
    """Leave the drive with one file that is only in a forgotten snapshot, and without space for a new one."""
    await ann.put("large", size=6 * LARGE)
    await ann.snapshot()
    await ann.update()
    await ann.remove("large")
    await ann.update()
    ann.usb.quota = size_without_parity(ann.usb) + room
    await ann.put("new", size=3 * LARGE)
    await ann.forget_snapshots()


async def fail_to_update(ann, *days, **options):
    for passed in days:
        ann.pass_days(passed)
        assert [(one.state, one.failure) for one in await ann.sync(**options)] == [("failed", "usb is full.")]


@pytest.mark.safety
@pytest.mark.parametrize("room", few([0, 140_000]))
def test_a_full_target_deletes_forgotten_snapshots_only_after_the_bin_period(tell, room):
    @tell
    async def story(ann):
        await fill_up(ann, room)
        await fail_to_update(ann, 0, BIN_DAYS - 1, 2)
        assert await ann.recovered() == ann.history[-3]
        ann.pass_days(1)
        assert (await ann.update()).freed > 4 * LARGE
        await ann.check()


@pytest.mark.parametrize("drop_removed", [False, True])
@full
def test_a_full_target_keeps_the_last_versions_of_files_that_were_replaced_or_moved(tell, drop_removed):
    @tell
    async def story(ann):
        finished, ann.usb.quota = ann.now, size_without_parity(ann.usb)
        await remove_old(ann)
        await ann.store({"moved": finished.files["old"]})
        await ann.remove("kept")
        await ann.put("kept", size=6 * LARGE)
        await fail_to_update(ann, 0, *[BIN_DAYS + 1] * 3, drop_removed=drop_removed)
        assert await ann.recovered() == finished


@pytest.mark.full
@pytest.mark.parametrize("at_once", [True, False], ids=["changed at once", "changed later"])
def test_a_full_target_keeps_the_last_version_of_a_file_that_was_renamed_and_changed(tell, at_once):
    @tell
    async def story(ann):
        finished, ann.usb.quota = ann.now, size_without_parity(ann.usb)
        await remove_old(ann)
        await ann.put("large", size=6 * LARGE)
        if not at_once:
            await ann.store({"renamed": finished.files["old"]})
            await fail_to_update(ann, 0)
            await ann.remove("renamed")
        await ann.put("renamed", size=2 * LARGE)
        await fail_to_update(ann, 0, *[BIN_DAYS + 1] * 3)
        assert await ann.recovered() == finished


@full
def test_a_full_target_keeps_a_snapshot_whose_files_compaction_has_packed_again(tell):
    @tell
    async def story(ann):
        names = [f"small {number}" for number in range(20)]
        await ann.put(*names, size=10_000)
        for name in names[1:]:
            await ann.remove(name)
        await ann.snapshot()
        await ann.remove(names[0])
        await ann.update()
        finished, ann.usb.quota = ann.now, size_without_parity(ann.usb)
        assert await ann.at("ann", compact, puts=True) != await ann.at("ann", compact, puts=True)
        await ann.put("large", size=9 * LARGE)
        await fail_to_update(ann, 0, *[BIN_DAYS + 1] * 3)
        assert await ann.recovered() == finished


@pytest.mark.full
def test_removed_files_make_room_on_a_full_target_only_on_request(tell):
    @tell
    async def story(ann):
        await ann.put("large", size=6 * LARGE)
        await ann.update()
        finished, ann.usb.quota = ann.now, size_without_parity(ann.usb)
        await ann.remove("large")
        await ann.put("new", size=3 * LARGE)
        await fail_to_update(ann, 0, *[BIN_DAYS + 1] * 2)
        assert await ann.recovered() == finished
        [done] = await ann.sync(drop_removed=True)
        assert done.failure == "usb is full." and "'capsa du'" in done.advice
        await fail_to_update(ann, BIN_DAYS + 1)
        assert await ann.recovered() == finished
        ann.pass_days(1)
        assert (await ann.update()).freed > 4 * LARGE
        await ann.check()


@at_every_request("pulled", "killed")
def test_making_room_on_a_full_target_is_interrupted(tell, how, first):
    async def story(ann, request):
        await fill_up(ann)
        interruption = Interruption(ann, how, request)
        await ann.sync()
        came = await interruption.end()
        await fail_to_update(ann, 0, BIN_DAYS + 1)
        ann.pass_days(1)
        await ann.update()
        await ann.check()
        return came

    sweep(tell, story, first)


@full
def test_a_full_target_with_an_incomplete_update_keeps_its_last_complete_state(tell):
    @tell
    async def story(ann):
        complete = names_in(ann.usb, "states")[-1]
        ann.places.pull(ann.usb)
        await ann.add(other := SimDrive(), "/media/other")
        ann.grid.host("ann").disk.capacity = 10**9  # so little that blocks do not wait for the other drive
        await ann.put("elsewhere", local_copy=False)
        ann.places.pull(other)
        ann.places.plug(ann.usb, USB)
        for number in range(3):
            await ann.put(f"small {number}", size=100)
            await ann.sync()
        await ann.remove("elsewhere")
        await ann.put("new")
        ann.usb.quota = size_without_parity(ann.usb)
        for _ in range(3):
            ann.pass_days(BIN_DAYS + 1)
            assert "usb is full." in [one.failure for one in await ann.sync()]
        assert complete in ann.usb.objects


@full
def test_a_read_only_target_is_still_read(tell):
    async def story(ann):
        finished, ann.usb.is_read_only = ann.now, True
        await ann.put("new", local_copy=False)
        for _ in range(2):
            [done] = await ann.sync()
            assert (done.state, done.failure) == ("failed", "usb is read-only.")
            assert await ann.at("ann", take_inventory) == ann.now
            await ann.restart()
        assert await ann.recovered() == finished
        ann.usb.is_read_only = False
        await ann.update()
        await ann.check()

    tell(story, local_copy=False)


@pytest.mark.parametrize("rot", few(ROT))
@pytest.mark.parametrize("which", few([0, -1, 1]))
@full
def test_a_check_repairs_a_rotten_object(tell, rot, which):
    @tell
    async def story(ann):
        damage(ann.usb, names_in(ann.usb, OBJECTS)[which], rot)
        await ann.update(check=True)
        await ann.check()


@pytest.mark.parametrize("rot", few({name: ROT[name] for name in ("deleted", "truncated", "empty")}))
@pytest.mark.parametrize("which", few([-1, 0]))
@pytest.mark.parametrize("restart", few([True, False]))
@full
def test_any_update_repairs_an_object_of_the_wrong_size(tell, rot, which, restart):
    @tell
    async def story(ann):
        damage(ann.usb, names_in(ann.usb, OBJECTS)[which], rot)
        if restart:
            await ann.restart()
        await ann.update()
        await ann.check()


@pytest.mark.safety
@pytest.mark.parametrize("rot", few(ROT))
def test_recovery_uses_the_previous_state_of_a_target_if_the_newest_is_damaged(tell, rot):
    @tell
    async def story(ann):
        before = ann.now
        await remove_old(ann)
        await ann.put("new")
        ann.pass_days(1)
        earlier = names_in(ann.usb, "states")
        await ann.update()
        for name in set(names_in(ann.usb, "states")).difference(earlier):  # freeing space writes the state again
            damage(ann.usb, name, rot)
        assert await ann.recovered() == before
        await ann.update()
        await ann.check()


@pytest.mark.parametrize("rot", few(ROT))
def test_a_damaged_descriptor_is_repaired(tell, rot):
    @tell
    async def story(ann):
        for name in (DESCRIPTOR, f"{DESCRIPTOR}.copy"):
            damage(ann.usb, name, rot)
            await ann.check()
            await ann.put(name[-4:], size=100)
            await ann.update()
        await ann.check()


@full
def test_rot_in_the_only_copy_is_reported_until_the_file_is_stored_again(tell):
    async def story(ann):
        damage(ann.usb, max(ann.usb.objects, key=lambda name: len(ann.usb.objects[name])), ROT["flipped"])
        for check in (True, False):
            [done] = await ann.sync(check=check)
            assert (done.state, "lacks 1 block" in done.failure) == ("failed", True)
        assert (await ann.status()).damaged == 1
        old = ann.now.files["old"]
        await remove_old(ann)
        await ann.store({"old": old}, local_copy=False)
        await ann.update()
        await ann.check()

    tell(story, local_copy=False)


def test_nothing_is_written_to_the_target_of_somebody_else(tell):
    async def story(ann):
        await ann.add(bens := SimDrive(), at="ben")
        await ann.update("ben")
        before = dict(bens.objects)
        ann.places.plug(bens, USB)
        assert [one.state for one in await ann.sync()] == ["absent"]
        with pytest.raises(RefusedError, match="somebody else's"):
            await ann.add(bens)
        await asyncio.sleep(40)
        assert bens.objects == before

    tell(story, friends=["ben"])


@pytest.mark.parametrize("request_number", few([8, 0, 2, 4, 6, 10]))
@full
def test_a_node_serves_while_a_share_hangs(tell, request_number):
    async def story(ann):
        finished, requests = ann.now, count()
        await ann.put("new")
        ann.usb.choose_fault = lambda method, name: RequestFault.HANGS if next(requests) >= request_number else None
        async with asyncio.TaskGroup() as group:
            syncing = group.create_task(ann.sync())
            await asyncio.sleep(1)
            async with asyncio.timeout(3):
                [stored] = await ann.put("meanwhile", wait=True)
                assert stored.durable == 2
                assert await ann.at("ann", take_inventory) == ann.now
                assert (await ann.grid.put("ben", {"his": b"x" * 5000}))["his"].durable == 2
            async with asyncio.timeout(5):
                await ann.lines()
        assert [(one.state, one.failure) for one in syncing.result()] == [("failed", "usb does not answer in time.")]
        await ann.check(since=finished)
        ann.usb.choose_fault = lambda method, name: None
        await ann.update()
        await ann.check()

    tell(story, friends=["ben"])


# --- several computers, and several drives


@pytest.mark.safety
def test_two_computers_that_share_a_target_each_delete_only_their_own_data(tell):
    @tell
    async def story(ann):
        ann.add_computer("laptop", capacity=0)
        await ann.grid.wait_connected("ann", "laptop")
        await ann.add(ann.usb, at="laptop")
        changed = {"ann": [], "laptop": []}
        for name, names in changed.items():
            for number in (1, 2):
                await ann.put(f"{name} {number}", at=name, size=2 * LARGE)
            ann.grid.places(name).on_request = lambda *request, names=names: names.append(request)
        await asyncio.gather(ann.update("ann"), ann.update("laptop"))
        await ann.check()
        await remove_old(ann, "laptop")
        for name in changed:
            await ann.remove(f"{name} 1", name)
        await asyncio.sleep(30)
        before = size_without_parity(ann.usb)
        for days in (1, BIN_DAYS + 1, 1):
            ann.pass_days(days)
            await asyncio.gather(ann.update("ann"), ann.update("laptop"))
        assert size_without_parity(ann.usb) < before - 3 * LARGE
        for name, requests in changed.items():
            own = tuple(folder + prefix_of(ann, name) for folder in ("", "states/", "spare-states/"))
            assert all(path.startswith(own) for method, path in requests if method in {"put", "delete"})
        await ann.check()


async def remove_at_laptop(ann, *paths):
    """Remove files on a second computer, which does not use the drive."""
    ann.add_computer("laptop", capacity=0)
    await ann.grid.wait_connected("ann", "laptop")
    await asyncio.sleep(30)
    for path in paths:
        await ann.remove(path, "laptop")
    await asyncio.sleep(30)


def test_what_a_computer_without_the_target_removes_is_not_listed_after_a_recovery(tell):
    @tell
    async def story(ann):
        ann.places.pull(ann.usb)
        await ann.put("never copied")
        await ann.forget_snapshots()
        await remove_at_laptop(ann, "old", "never copied")
        ann.places.plug(ann.usb, USB)
        await ann.outlast_bin()
        assert (await ann.update()).freed > LARGE / 2
        await ann.check()
        assert await ann.at("laptop", take_inventory) == await ann.at("ann", take_inventory) == ann.now


@full
def test_a_node_without_keys_keeps_the_content_of_what_another_computer_has_removed(tell):
    @tell
    async def story(ann):
        ann.places.pull(ann.usb)
        await ann.put("never copied")
        listed = ann.now
        await remove_at_laptop(ann, "old", "never copied")
        ann.pass_days(1)
        ann.places.plug(ann.usb, USB)
        await asyncio.sleep(40)
        assert await ann.recovered() == listed
        await ann.forget_snapshots("laptop")
        await asyncio.sleep(30)
        await ann.update()
        await ann.check()


@pytest.mark.parametrize("local_copy", LOCAL_COPY)
@full
def test_a_replacement_goes_on_below_the_prefix_of_its_predecessor(tell, local_copy):
    async def story(ann):
        await ann.grid.cut_power("ann")
        await ann.recover("next", ann.usb)
        await asyncio.sleep(1)
        await ann.at("next", replace_computer, "ann")
        await ann.put("new", at="next", local_copy=local_copy)
        before = size_without_parity(ann.usb)
        await ann.update("next")
        assert size_without_parity(ann.usb) < before + 2 * LARGE
        assert not names_in(ann.usb, prefix_of(ann, "next"))
        await ann.check()
        await remove_old(ann, "next")
        await ann.outlast_bin("next")
        assert (await ann.update("next")).freed > LARGE / 2
        await ann.check()
        assert await ann.at("next", take_inventory) == ann.now

    tell(story, local_copy=local_copy)


@full
def test_a_computer_that_wrote_before_it_became_the_replacement_ends_with_one_prefix(tell):
    @tell
    async def story(ann):
        await ann.grid.cut_power("ann")
        await ann.recover("next", ann.usb)
        await ann.put("new", at="next", local_copy=False)
        await ann.update("next")
        await ann.check()
        await ann.at("next", replace_computer, "ann")
        await ann.outlast_bin("next")
        await ann.update("next")
        assert not names_in(ann.usb, prefix_of(ann, "next"))
        await ann.check()
        assert await ann.at("next", take_inventory) == ann.now


@pytest.mark.parametrize("local_copy", LOCAL_COPY)
@full
def test_two_drives_take_turns(tell, local_copy):
    async def story(ann):
        await ann.add(other := SimDrive(), "/media/other")
        await ann.update()
        ann.places.pull(other)
        await remove_old(ann)
        for number, drive in enumerate([ann.usb, other] * 2):
            ann.places.plug(drive, USB)
            ann.pass_days(BIN_DAYS + 1)
            await ann.put(f"week {number}", local_copy=local_copy)
            await ann.snapshot()
            await ann.update()
            await ann.check(drive)
        assert local_copy or (await ann.status()).size_bytes < 2 * LARGE

    tell(story, local_copy=local_copy)


def test_a_second_drive_says_what_it_lacks_until_both_are_plugged_in(tell):
    async def story(ann):
        ann.places.pull(ann.usb)
        await ann.add(other := SimDrive(), "/media/other")
        assert sorted(one.state for one in await ann.sync()) == ["absent", "failed"]
        with pytest.raises(DiskError, match="only on usb"):
            await ann.at("ann", take_inventory)
        ann.places.plug(ann.usb, USB)
        await asyncio.sleep(2)
        await ann.update()
        await ann.check(other)
        ann.places.pull(ann.usb)
        await ann.at("ann", remove_target, "usb")
        assert await ann.at("ann", take_inventory) == ann.now

    tell(story, local_copy=False)


@pytest.mark.parametrize("restart", few([False, True]))
@full
def test_an_old_copy_of_the_drive_is_brought_up_to_date(tell, restart):
    @tell
    async def story(ann):
        copy = ann.usb.copy()
        await remove_old(ann)
        await ann.put("new")
        await ann.outlast_bin()
        await ann.update()
        for number, drive in enumerate([copy, ann.usb, copy]):
            if restart:
                await ann.restart()
            ann.places.plug(drive, USB)
            await ann.put(f"later {number}")
            await ann.update()
            await ann.check(drive)


@full
def test_an_old_copy_of_the_drive_does_not_make_the_computer_forget_the_only_copy(tell):
    async def story(ann):
        copy = ann.usb.copy()
        await ann.put("new", local_copy=False)
        await ann.update()
        ann.places.plug(copy, USB)
        assert [one.state for one in await ann.sync()] == ["failed"]
        ann.places.plug(ann.usb, USB)
        await ann.update()
        await ann.check()
        assert await ann.at("ann", take_inventory) == ann.now

    tell(story, local_copy=False)


@pytest.mark.safety
@pytest.mark.parametrize("writes_first", few([True, False]))
@pytest.mark.parametrize("local_copy", LOCAL_COPY)
def test_a_computer_started_from_an_old_disk_image_deletes_no_newer_data_from_the_target(
    tell, writes_first, local_copy
):
    async def story(ann):
        host = ann.grid.host("ann")
        await host.stop()
        image = copy_disk(ann.world, host.disk)
        host.start()
        await ann.put("newer", local_copy=local_copy)
        await ann.put("newest", local_copy=local_copy)
        await ann.snapshot()
        await ann.update()
        await host.stop()
        host.disk, before = image, names_in(ann.usb, OBJECTS) + names_in(ann.usb, "states")
        ann.places.pull(ann.usb)
        ann.pass_days(30)
        host.start()
        if writes_first:
            await ann.put("forked", local_copy=local_copy)
        ann.places.plug(ann.usb, USB)
        await ann.update()
        assert set(before) <= ann.usb.objects.keys()
        await ann.check()
        await ann.put("joined", local_copy=local_copy)
        await ann.outlast_bin()
        await ann.update()
        await ann.check()
        assert await ann.at("ann", take_inventory) == ann.now

    tell(story, local_copy=local_copy)


# --- the bin


async def add_doomed(ann, **options):
    """Store and remove files that fill objects of their own, while the drive has them; return a sample."""
    before = set(ann.usb.objects)
    await ann.put("doomed", size=200_000, **options)
    await ann.update()
    added = SimDrive()
    added.objects = {name: data for name, data in ann.usb.objects.items() if name not in before}
    return sample(added)


@full
def test_the_period_of_the_bin_starts_when_the_target_learns_of_the_release(tell):
    @tell
    async def story(ann):
        doomed = await add_doomed(ann)
        ann.places.pull(ann.usb)
        await ann.remove("doomed")
        ann.pass_days(100)
        ann.places.plug(ann.usb, USB)
        for _ in range(BIN_DAYS):
            await ann.update()
            assert has(ann.usb, [doomed])
            ann.pass_days(1)
        for _ in range(3):
            await ann.update()
            ann.pass_days(1)
        assert not has(ann.usb, [doomed])
        await ann.check()


@pytest.mark.parametrize("days", few([(-400, 401, 1, 1), (0, 400, -399, 1, 1), (400, -399, 1, 1)]))
def test_a_clock_that_jumps_deletes_nothing_early(tell, days):
    @tell
    async def story(ann):
        doomed = await add_doomed(ann)
        await ann.remove("doomed")
        ann.pass_days(1)
        for step in days:
            ann.pass_days(step)
            await ann.update()
            assert has(ann.usb, [doomed])
        await ann.check()


@full
@pytest.mark.parametrize("friends", [[], ["ben"]])
def test_retained_data_stays_until_its_date_and_the_bin_period_have_passed(tell, friends):
    async def story(ann):
        until = int(ann.grid.host("ann").clock.now()) + 100 * DAY
        doomed = await add_doomed(ann, retain_until=until)
        with pytest.raises(CapsaError):
            await ann.remove("doomed")
        await ann.outlast_bin()
        await ann.update()
        assert has(ann.usb, [doomed])
        await ann.check()
        ann.pass_days(100)
        await ann.remove("doomed")
        await ann.outlast_bin()
        await ann.update()
        assert not has(ann.usb, [doomed])

    tell(story, friends=friends)


@pytest.mark.safety
def test_a_computer_that_lacks_data_deletes_nothing_from_the_target(tell):
    @tell
    async def story(ann):
        doomed = await add_doomed(ann)
        await ann.remove("doomed")
        await ann.outlast_bin()
        ann.places.pull(ann.usb)
        await ann.add(other := SimDrive(), "/media/other")
        ann.grid.host("ann").disk.capacity = 10**9  # so little that blocks do not wait for the other drive
        await ann.put("elsewhere", local_copy=False)
        ann.places.pull(other)
        ann.places.plug(ann.usb, USB)
        for _ in range(3):
            ann.pass_days(BIN_DAYS + 1)
            assert sorted(one.state for one in await ann.sync()) == ["absent", "failed"]
            [line] = [one for one in await ann.lines() if one.name == "usb"]
            await ann.at("ann", run_task, Task.COLLECT, line.id)
        assert has(ann.usb, [doomed])
        ann.places.plug(other, "/media/other")
        await asyncio.sleep(2)
        await ann.update()
        await ann.check()


@pytest.mark.parametrize("local_copy", LOCAL_COPY)
@pytest.mark.parametrize("days", few([0, 3]))
@full
def test_a_file_that_is_stored_again_leaves_the_bin(tell, local_copy, days):
    async def story(ann):
        old = ann.now.files["old"]
        await remove_old(ann)
        await ann.outlast_bin()
        for _ in range(days):
            await ann.update()
            ann.pass_days(1)
        await ann.store({"again": old}, local_copy=local_copy)
        await ann.outlast_bin()
        await ann.update()
        await ann.check()
        assert await ann.at("ann", take_inventory) == ann.now

    tell(story, local_copy=local_copy)


# --- a running node


@pytest.mark.parametrize("local_copy", LOCAL_COPY)
@pytest.mark.parametrize("pause", few([0.3, 0.05, 1.0]))
@full
def test_puts_and_removals_go_on_during_updates(tell, local_copy, pause):
    async def story(ann):
        old, copies = ann.now.files["old"], []
        await remove_old(ann)
        await ann.outlast_bin()
        finished = ann.now

        async def work():
            for number in range(4):
                await ann.store({"again": old, f"{number}": ann.world.rng.randbytes(LARGE)}, local_copy=local_copy)
                await asyncio.sleep(pause)
                await ann.remove("again" if number % 2 else f"{number}")
                await asyncio.sleep(pause)

        def keep_copy(method, name):
            if name.startswith("states/") and method == "put":
                copies.append(ann.usb.copy())

        ann.usb.latency_s, ann.places.on_request = 0.05, keep_copy
        async with asyncio.TaskGroup() as group:
            working = group.create_task(work())
            while not working.done():
                await ann.update()
        await ann.update()
        await ann.check()
        for copy in copies:
            await ann.check(copy, since=finished)

    tell(story, local_copy=local_copy)


@pytest.mark.parametrize("away_s", few([20, 0]))
def test_a_running_node_catches_up_when_the_drive_returns_elsewhere(tell, away_s):
    async def story(ann):
        async def is_current():
            [line] = await ann.lines()
            return line.is_current and not line.is_busy and line.address == address_of("/media/usb1")

        ann.places.plug(mount_point := SimDrive(), USB)
        await ann.put("new", local_copy=False)
        await asyncio.sleep(away_s)
        ann.places.plug(ann.usb, "/media/usb1")
        await ann.until(is_current, within=60 if away_s else 700)
        await ann.check()
        assert await ann.at("ann", take_inventory) == ann.now
        assert not mount_point.objects

    tell(story, local_copy=False)


# --- members


@full
def test_an_old_drive_loses_nothing_newer_and_undoes_no_revocation(tell):
    async def story(ann):
        old_drive, then = ann.usb.copy(), ann.now
        await ann.at("ann", revoke, "eve", now=True)
        await remove_old(ann)
        await ann.put("newer", wait=True)
        await ann.snapshot()
        await asyncio.sleep(30)
        await ann.grid.cut_power("ann")
        await ann.recover("next", old_drive)
        assert await ann.at("next", take_inventory) == then
        await ann.put("meanwhile", at="next")
        await ann.update("next")
        ann.world.network.heal()
        await ann.grid.wait_connected("next", "ben")
        await asyncio.sleep(45)
        for name in ("next", "ben"):
            assert sorted(one.name for one in await ann.at(name, ask_members)) == ["ann", "ben"]
        assert await ann.at("next", take_inventory) == ann.now
        await ann.at("next", replace_computer, "ann")
        await asyncio.sleep(45)
        await ann.update("next")
        await ann.check(old_drive)

    tell(story, friends=["ben", "eve"], wait=True)


async def has_all_copies(ann):
    async def is_done():
        return not (await ann.status()).underreplicated and (await ann.status("ben")).size_bytes > 2 * LARGE

    await ann.until(is_done, within=400)


async def check_without_drive(ann):
    await ann.grid.cut_power("ann")
    ann.add_computer("next", via="ben")
    await ann.grid.wait_connected("next", "ben")
    await asyncio.sleep(25)
    assert await ann.at("next", take_inventory) == ann.now


@pytest.mark.parametrize("away_s", few([30, 0]))
@full
def test_a_friend_who_is_invited_later_gets_what_is_only_on_the_target(tell, away_s):
    async def story(ann):
        ann.places.pull(ann.usb)
        await ann.invite("ben")
        await asyncio.sleep(away_s)
        assert (await ann.status()).damaged == 0
        ann.places.plug(ann.usb, USB)
        await has_all_copies(ann)
        await check_without_drive(ann)

    tell(story, local_copy=False)


def test_after_seeding_little_crosses_the_network(tell):
    @tell
    async def story(ann):
        done, sent = await carry_to_ben(ann), []
        assert (done.lacking, done.copied > 3_000_000) == (0, True)
        ann.world.network.tap = lambda source, target, data: sent.append(
            len(data) * ({source, target} == {"ann", "ben"})
        )
        ann.grid.start("ann")
        await has_all_copies(ann)
        assert 0 < sum(sent) < 0.02 * done.copied
        await check_without_drive(ann)


@full
def test_seeding_keeps_to_the_limit_for_the_owner(tell):
    @tell
    async def story(ann):
        done = await carry_to_ben(ann, owner_limit=1_000_000)
        assert done.lacking > 0
        assert 0 < (await ann.status("ben")).size_bytes <= 1_000_000
