"""Room that is taken ahead, and what the log does when the disk fails under it."""

from __future__ import annotations

import errno
from pathlib import Path

import pytest

from capsa.errors import DiskError, NoSpaceError, OverstrainedError
from capsa.stores.disk import Disk, SystemDisk
from capsa.stores.segments import SegmentStore
from capsa.testing.store_cast import START, TestClock, claim_id, claim_part, ids_of, make_blocks, running
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.faults import FOREVER, Faults, Operation
from capsa.testing.world.sources import SeededEntropy
from tests.stores.contents import INDEX, remove_index
from tests.stores.rigs import InlineWorkers, sim_disk

KIB = 1024
SEGMENT_SIZE = 64 * KIB
STEP = 16 * KIB


def make(disk: Disk, *, preallocation: int = STEP) -> SegmentStore:
    return SegmentStore(
        disk,
        workers=InlineWorkers(),
        clock=TestClock(),
        entropy=SeededEntropy(0, "store"),
        segment_size=SEGMENT_SIZE,
        preallocation=preallocation,
    )


def segment(number: int) -> str:
    return f"store/segments/{number:010}.segment"


def length(disk: Disk, number: int) -> int:
    file = disk.open(segment(number))
    try:
        return file.size()
    finally:
        file.close()


@pytest.mark.gate
@pytest.mark.parametrize("real", [False, True])
async def test_a_segment_grows_in_steps_and_gives_back_what_it_did_not_need(real: bool, tmp_path: Path) -> None:
    disk: Disk = SystemDisk(tmp_path) if real else sim_disk()
    blocks = make_blocks(*[1000] * 100)
    lengths = []
    async with running(make(disk)) as store:
        assert isinstance(store, SegmentStore)
        for block in blocks[:50]:
            await store.put(claim_id(1), [block])
            lengths.append(length(disk, 1))
            assert lengths[-1] == 64 + len(lengths) * 1088 + store.spare
        assert len(set(lengths)) <= 5, "most batches leave the file as long as it was"
        assert lengths[-1] <= SEGMENT_SIZE
        for block in blocks[50:]:
            await store.put(claim_id(1), [block])
        assert length(disk, 1) == 64 + 60 * 1088, "a sealed segment ends with its last record"
        assert length(disk, 2) > 64 + 40 * 1088
    assert length(disk, 2) == 64 + 40 * 1088, "so does one of a store that was closed"
    async with running(make(disk)) as store:
        assert await store.missing(ids_of(blocks)) == []


async def test_a_step_takes_an_eighth_of_what_is_free_at_most() -> None:
    disk = sim_disk()
    async with running(make(disk, preallocation=SEGMENT_SIZE)) as store:
        assert isinstance(store, SegmentStore)
        disk.capacity = disk.capacity - disk.space()[0] + 240 * KIB
        await store.put(claim_id(1), make_blocks(100))
        assert 0 < store.spare <= 30 * KIB


@pytest.mark.parametrize("error", [errno.EOPNOTSUPP, errno.EINVAL, errno.ENOSPC])
async def test_a_file_system_that_gives_no_room_ahead(error: int) -> None:
    disk = sim_disk()
    disk.faults.fail(Operation.WRITE, "*.segment", error=error)
    async with running(make(disk)) as store:
        assert isinstance(store, SegmentStore)
        await store.put(claim_id(1), make_blocks(100))
        assert (store.spare > 0) is (error == errno.ENOSPC), "what is not supported is not asked for again"
        assert store.failure is None
        assert await store.missing(ids_of(make_blocks(100))) == []


async def test_no_room_is_taken_ahead_where_that_is_set_to_nothing() -> None:
    disk = sim_disk()
    async with running(make(disk, preallocation=0)) as store:
        await store.put(claim_id(1), make_blocks(1000))
        assert length(disk, 1) == 64 + 1088


@pytest.mark.parametrize("index_lost", [False, True])
@pytest.mark.parametrize("behind", [b"", b"\x00", b"\xff", b"cRec\x01\x00\x00\x00", b"cRec"])
async def test_what_lies_behind_the_records_is_never_one_and_hides_none(index_lost: bool, behind: bytes) -> None:
    """The process is killed, and behind what it wrote lie zeros, garbage, or stale bytes that look like headers."""
    disk = sim_disk()
    blocks = make_blocks(100, 3000, 500)
    async with running(make(disk)) as store:
        await store.put(claim_id(1), blocks)
        found = disk.crash()
    end = len(found.content(segment(1)).rstrip(b"\0"))
    if behind:
        found.open(segment(1)).write(-(-end // 8) * 8, [behind * (20_000 // len(behind))])
    if index_lost:
        remove_index(found)
    async with running(make(found)) as store:
        assert [await store.get(block) for block, _ in blocks] == [data for _, data in blocks]
        assert await store.damaged() == []
        await store.put(claim_id(1), make_blocks(2000, seed=1))
    remove_index(found)
    async with running(make(found)) as store:
        assert await store.missing(ids_of([*blocks, *make_blocks(2000, seed=1)])) == []


@pytest.mark.full
async def test_what_was_undone_is_never_found_again() -> None:
    """The index had no room for a discard; whatever the power failure keeps, the block stays."""
    for seed in range(20):
        disk = sim_disk(seed)
        blocks = make_blocks(100, 200)
        async with running(make(disk)) as store:
            await store.put(claim_id(1), blocks)
            disk.faults.fail(Operation.WRITE, f"{INDEX}*", error=errno.ENOSPC, count=3)
            with pytest.raises(NoSpaceError):
                await store.discard(ids_of(blocks), START * 2)
            found = disk.crash()
        remove_index(found)
        async with running(make(found)) as store:
            assert await store.missing(ids_of(blocks)) == []


@pytest.mark.parametrize(("operation", "error"), [(Operation.SYNC, errno.EIO), (Operation.WRITE, errno.EIO)])
async def test_after_two_failures_the_store_is_read_only_and_says_so(operation: Operation, error: int) -> None:
    disk = sim_disk()
    before, during = make_blocks(100, 200)
    async with running(make(disk, preallocation=0)) as store:
        assert isinstance(store, SegmentStore)
        await store.put(claim_id(1), [before])
        disk.faults.fail(operation, "*.segment", error=error)
        await store.put(claim_id(1), make_blocks(300))
        assert (store.failure is None) is True
        old = disk.content(segment(1))
        disk.faults.fail(operation, "*.segment", error=error, count=FOREVER)
        with pytest.raises(DiskError, match="read-only"):
            await store.put(claim_id(1), [during])
        assert isinstance(store.failure, DiskError)
        assert disk.content(segment(1)) == old
        assert await store.get(before[0]) == before[1]


@pytest.mark.parametrize("error", [errno.EMFILE, errno.ENFILE])
@pytest.mark.parametrize("after", [0, 1])
async def test_a_machine_short_of_open_files_does_not_turn_the_store_read_only(error: int, after: int) -> None:
    """Peers' connections may take them all. The segment's file cannot be made (0), or its folder not be synced (1)."""
    disk = sim_disk()
    first, second, third = make_blocks(60_000, 4000, 60_001)
    async with running(make(disk)) as store:
        assert isinstance(store, SegmentStore)
        await store.put(claim_id(1), [first])
        disk.faults.fail(Operation.FOLDER, "store/segments*", error=error, after=after, count=3)
        with pytest.raises(OverstrainedError, match="No new segment can be created"):
            await store.put(claim_id(1), [third])
        disk.faults = Faults()
        assert store.failure is None
        assert await store.missing(ids_of([first, third])) == [third[0]]
        await store.put(claim_id(1), [second, third])
        found = disk.crash()
    for index_lost in (False, True):
        if index_lost:
            remove_index(found)
        async with running(make(found)) as store:
            assert await store.missing(ids_of([first, second, third])) == []
            assert await store.damaged() == []


@pytest.mark.gate
@pytest.mark.parametrize("operation", [Operation.WRITE, Operation.SYNC])
async def test_an_index_that_fails_turns_the_store_read_only(operation: Operation) -> None:
    for seed in range(10):
        disk = sim_disk(seed)
        before, during = make_blocks(100, 200)
        async with running(make(disk)) as store:
            assert isinstance(store, SegmentStore)
            await store.put(claim_id(1), [before])
            disk.faults.fail(operation, f"{INDEX}*", count=FOREVER)
            with pytest.raises(DiskError, match="read-only"):
                await store.put(claim_id(1), [during])
            assert store.failure is not None
            assert await store.get(before[0]) == before[1]
        async with running(make(disk.crash())) as store:
            assert await store.get(before[0]) == before[1]
            await store.put(claim_id(1), [during])
            await store.claim(claim_part(claim_id(1), [before, during]))


async def test_a_disk_that_turns_read_only_still_serves() -> None:
    disk: SimDisk = sim_disk()
    blocks = make_blocks(100, 200)
    async with running(make(disk)) as store:
        await store.put(claim_id(1), blocks)
        disk.faults.read_only = True
        with pytest.raises(DiskError, match="read-only"):
            await store.put(claim_id(1), make_blocks(300))
        assert [await store.get(block) for block, _ in blocks] == [data for _, data in blocks]


async def test_an_index_that_cannot_be_read_has_none_of_several_blocks(tmp_path: Path) -> None:
    disk = SystemDisk(tmp_path)
    async with running(make(disk)) as store:
        [block] = make_blocks(1000)
        await store.put(claim_id(1), [block])
        disk.database(INDEX, durable=False).execute("ALTER TABLE blocks RENAME TO lost")
        with pytest.raises(DiskError):
            await store.get(block[0])
        assert await store.get_several([block[0]], 1000) == {}
