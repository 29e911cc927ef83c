"""Blocks go to a target as they are sealed, and a put never depends on that."""

from __future__ import annotations

import asyncio
import io

import pytest

from capsa.client.scan.jobs import Job, PutOptions
from capsa.client.scan.sources import StreamSource
from capsa.core.bucket.objects import OBJECTS
from capsa.core.control.commands import EmptyBin, Route
from capsa.node.targets.borrowed import BorrowedBlocks
from capsa.stores.log import SegmentLog
from capsa.testing.world.places import SimDrive
from tests.scenarios.household import BIN_DAYS, LARGE, USB, take_inventory
from tests.scenarios.targets import ROT, damage, names_in, tell
from tests.stores.targets.parity_files import size_without_parity
from tests.variants import few

__all__ = ["tell"]
pytestmark = pytest.mark.gate

SIZE = 5 * LARGE
"""Bytes of a file that is one block, and fills an object."""
WAYS = {"no local copy": {"local_copy": False}, "local copy": {"route": Route.HOME_AND_TARGETS}}


@pytest.fixture
def written(monkeypatch):
    """Return the ids of the large blocks that are written to a computer's own disk: to its store, or to a spool."""
    blocks, append = [], SegmentLog.append

    def noting(self, records):
        blocks.extend(header.id for header, _ in records if header.length >= SIZE)
        return append(self, records)

    monkeypatch.setattr(SegmentLog, "append", noting)
    return blocks


def size_of_objects(drive):
    return sum(len(drive.objects[name]) for name in names_in(drive, OBJECTS) if not name.endswith(".part"))


def at_object(ann, number, happen):
    """Let something happen when the drive is asked to write its object with this number, counted from now."""
    names = []

    def count(method, name):
        if method == "put" and OBJECTS in name:
            names.append(name)
            if len(names) == number:
                happen()

    ann.places.on_request = count
    return names


@pytest.mark.parametrize("drives", few([1, 2]))
def test_without_a_local_copy_content_never_touches_the_computers_disk(tell, written, drives):
    @tell
    async def story(ann):
        if drives == 2:
            await ann.add(SimDrive(), "/media/other")
        stored = await ann.put(*"abc", size=SIZE, local_copy=False)
        assert [one.local for one in stored] == [False] * 3
        assert (await ann.update()).copied > 3 * SIZE
        assert written == []
        for drive in list(ann.places.mounted.values()):
            await ann.check(drive)


def test_with_a_local_copy_full_objects_do_not_pass_through_the_spool(tell, written):
    @tell
    async def story(ann):
        await ann.put(*"abcd", size=SIZE, **WAYS["local copy"])
        await ann.update()
        assert len(written) == 4
        await ann.check()
        ann.places.pull(ann.usb)
        assert await ann.at("ann", take_inventory) == ann.now


@pytest.mark.full
@pytest.mark.parametrize("is_noticed", [False, True])
def test_blocks_wait_at_home_while_one_of_two_drives_is_away(tell, is_noticed):
    @tell
    async def story(ann):
        await ann.add(other := SimDrive(), "/media/other")
        await ann.update()
        ann.places.pull(other)
        if is_noticed:
            await ann.update()
        await ann.put(*"abc", size=SIZE, local_copy=False)
        await ann.update()
        ann.places.pull(ann.usb)
        ann.places.plug(other, "/media/other")
        await ann.update()
        await ann.check(other)


@pytest.mark.parametrize("way", few(WAYS))
@pytest.mark.parametrize("number", few([4, 1, 2, 3]))
@pytest.mark.parametrize("trouble", few(["pulled", "full", "killed"]))
def test_trouble_at_any_object_loses_nothing_that_was_confirmed(tell, way, number, trouble):
    @tell
    async def story(ann):
        finished, quota, used = ann.now, ann.usb.quota, size_without_parity(ann.usb)
        troubles = {
            "pulled": lambda: ann.places.pull(ann.usb),
            "full": lambda: setattr(ann.usb, "quota", size_without_parity(ann.usb)),
            "killed": lambda: ann.grid.power_off("ann"),
        }
        names, keys = at_object(ann, number, troubles[trouble]), "abcdef" if "route" in way else "abc"
        stored = await ann.put(*keys, size=SIZE, **way)
        assert len(names) >= number
        if trouble == "killed":
            await ann.restart()
            await ann.store({path: ann.now.files[path] for path in keys}, **way)
        else:
            assert [one.local for one in stored] == [True] * len(keys)
        assert await ann.at("ann", take_inventory) == ann.now
        await ann.check(since=finished)
        ann.usb.quota = quota
        ann.places.plug(ann.usb, USB)
        await ann.update()
        assert size_of_objects(ann.usb) < used + (len(keys) + 1) * SIZE, "written twice"
        await ann.check()


@pytest.mark.full
def test_a_block_that_a_killed_put_left_on_the_drive_is_checked_before_it_is_relied_on(tell):
    @tell
    async def story(ann):
        at_object(ann, 3, lambda: ann.grid.power_off("ann"))
        await ann.put(*"abc", size=SIZE, local_copy=False)
        damage(
            ann.usb, next(one for one in names_in(ann.usb, OBJECTS) if len(ann.usb.objects[one]) > SIZE), ROT["flipped"]
        )
        await ann.restart()
        await ann.store({path: ann.now.files[path] for path in "abc"}, local_copy=False)
        await ann.update()
        await ann.check()


@pytest.mark.full
def test_input_that_cannot_be_read_twice_survives_a_pulled_drive(tell):
    @tell
    async def story(ann):
        data = ann.world.rng.randbytes(SIZE)
        stream = io.BytesIO(data)
        job = Job("dump", lambda: StreamSource(stream), repeatable=False)
        at_object(ann, 1, lambda: ann.places.pull(ann.usb))
        await ann.at("ann", lambda home: home.files().put([job], PutOptions(local_copy=False)))
        assert (await ann.at("ann", take_inventory)).files["dump"] == data


@pytest.mark.full
@pytest.mark.parametrize("way", WAYS.values(), ids=WAYS)
def test_the_space_of_a_put_that_is_never_resumed_comes_back(tell, way, monkeypatch):
    @tell
    async def story(ann):
        async def die(*_):
            ann.grid.power_off("ann")
            await asyncio.sleep(1)

        with monkeypatch.context() as patch:
            patch.setattr(BorrowedBlocks, "keep_local_copies", die)  # right before the home stores the claim part
            await ann.put(*"abc", size=SIZE, **way)
        ann.history.pop()
        assert size_of_objects(ann.usb) > 2 * SIZE
        await ann.restart()
        ann.places.pull(ann.usb)
        for number in range(3):
            ann.pass_days(40)
            await ann.put(f"small {number}", size=100)
            await ann.at("ann", lambda home: home.link.ask(EmptyBin()))
        ann.places.plug(ann.usb, USB)
        for _ in range(2):  # a block without a claim part is pending for a week before it enters the bin
            await ann.outlast_bin()
        await ann.update()
        assert size_of_objects(ann.usb) < SIZE
        await ann.check()


@pytest.mark.full
def test_a_drive_that_copies_have_filled_recovers_once_their_files_are_removed(tell):
    @tell
    async def story(ann):
        ann.usb.quota = size_without_parity(ann.usb) + 3 * SIZE
        await ann.put(*"abcde", size=SIZE, **WAYS["local copy"])
        for path in "abcde":
            await ann.remove(path)
        await ann.put("wanted", size=2 * SIZE)
        for _ in range(3):
            await ann.sync()
            ann.pass_days(BIN_DAYS + 1)
        await ann.update()
        await ann.check()
