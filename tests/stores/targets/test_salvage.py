"""A read error costs only the blocks in the unreadable bytes, and a failed request costs none."""

from __future__ import annotations

from contextlib import asynccontextmanager

import pytest

from capsa.core.bucket.objects import OBJECTS, ObjectName, parse_name
from capsa.core.ids import NodeId, OwnerId
from capsa.errors import NotFoundError
from capsa.stores.bucket.base import BucketError, UnreadableError
from capsa.stores.targets.store import TargetStore
from capsa.testing.store_cast import claim_id, claim_part, ids_of, make_blocks, running
from capsa.testing.world.bucket import RequestFault
from capsa.testing.world.places import SimDrive
from tests.stores.bucket.steps import check_has, compact_all, object_with, thin_out, virtual
from tests.stores.rigs import BucketRig, sim_disk

pytestmark = pytest.mark.full
SECTOR_SIZE, NODE = 4096, NodeId(bytes(32))


class FailingDrive(SimDrive):
    """`unreadable` has the names and offsets of its bad sectors."""

    def __init__(self):
        super().__init__()
        self.unreadable = set()

    def spoil(self, name, offset):
        self.unreadable.add((name, offset - offset % SECTOR_SIZE))

    def spoil_block(self, block):
        name = object_with(self, block)
        self.spoil(name, self.objects[name].index(block[1]) + len(block[1]) // 2)

    async def get(self, name, start, stop):
        found = await super().get(name, start, stop)
        if found and any(name == bad and start - SECTOR_SIZE < at < stop for bad, at in self.unreadable):
            raise UnreadableError
        return found


@pytest.fixture
def drive():
    return FailingDrive()


@asynccontextmanager
async def opened(drive, *, may_write=True):
    """The store on a drive, with a new index."""
    rig = BucketRig(drive)
    store = TargetStore(
        sim_disk(),
        drive,
        owner=OwnerId(bytes(32)),
        node=NODE,
        predecessors=() if may_write else None,
        workers=rig.workers,
        clock=rig.clock,
        entropy=rig.entropy,
        segment_size=1024 * 1024,
    )
    async with running(store):
        await store.compare()
        yield store


async def keep(store, number=1, sizes=(20_000,) * 10):
    blocks = make_blocks(*sizes, seed=number)
    await store.put(claim_id(number), blocks)
    await store.claim(claim_part(claim_id(number), blocks))
    await store.flush()
    return blocks


async def check(store):
    await store.scrub(0, 10**9)
    for name in await store.failing_objects():
        if error := await store.read_again(name):
            raise error


@pytest.mark.parametrize("found_again_by", ["read", "check"])
@pytest.mark.parametrize("found_by", ["read", "check"])
@virtual
async def test_a_bad_sector_costs_one_block_until_it_reads_well_again(drive, found_by, found_again_by):
    async with opened(drive) as store:
        blocks = await keep(store)
        drive.spoil_block(bad := blocks[3])
        if found_by == "read":
            with pytest.raises(NotFoundError):
                await store.get(bad[0])
        else:
            await check(store)
        assert await store.damaged() == await store.missing(ids_of(blocks)) == [bad[0]]
        await check_has(store, [block for block in blocks if block != bad])
        drive.unreadable.clear()
        await (store.get(bad[0]) if found_again_by == "read" else check(store))
        assert not await store.damaged()
        await check_has(store, blocks)


@virtual
async def test_a_check_finds_the_only_block_of_an_object_again(drive):
    async with opened(drive) as store:
        [block] = await keep(store, sizes=[20_000])
        drive.spoil_block(block)
        await check(store)
        drive.unreadable.clear()
        await check(store)
        assert not await store.damaged()


@virtual
async def test_a_repaired_block_is_found_with_a_new_index(drive):
    async with opened(drive) as store:
        drive.spoil_block((blocks := await keep(store))[3])
        await check(store)
        await store.put(claim_id(1), [blocks[3]])
        await store.flush()
    async with opened(drive, may_write=False) as store:
        await check_has(store, blocks)


@virtual
async def test_a_sector_with_the_end_of_the_segment_and_the_start_of_its_summary_spares_the_claim(drive):
    async with opened(drive) as store:
        blocks = await keep(store, sizes=[3000] * 60)
    name = object_with(drive, blocks[-1])
    drive.spoil(name, start := parse_name(name).segment_size)
    readable = drive.objects[name][: start - start % SECTOR_SIZE]
    lost = [block for block in blocks if block[1] not in readable]
    async with opened(drive, may_write=False) as store:
        assert await store.parts() and store.skipped_objects == {name}
        assert await store.damaged() == sorted(ids_of(lost))
        await check_has(store, [block for block in blocks if block not in lost])


@virtual
async def test_an_object_that_was_unreadable_as_a_whole_is_kept_and_taken_in_later(drive):
    async with opened(drive) as store:
        blocks = await keep(store, sizes=[100])
    drive.spoil(name := object_with(drive, blocks[0]), 0)
    async with opened(drive) as store:
        await store.hold()
        await compact_all(store)
        assert store.skipped_objects == {name}
        gets = drive.requests["get"]
        await store.compare()
        assert drive.requests["get"] - gets <= 1, "only the marker is read"
        drive.unreadable.clear()
        await check(store)
        await check_has(store, blocks)


def spoil_tail(drive, name):
    for offset in range(len(drive.objects[name]) // 2, len(drive.objects[name]) + SECTOR_SIZE, SECTOR_SIZE):
        drive.spoil(name, offset)


@virtual
async def test_records_that_a_read_error_has_hidden_are_kept_and_found_by_a_check(drive):
    async with opened(drive) as store:
        blocks = await keep(store)
    spoil_tail(drive, name := object_with(drive, blocks[0]))
    async with opened(drive) as store:
        assert blocks[-1][0] in await store.missing(ids_of(blocks))
        drive.unreadable.clear()
        await store.hold()
        await store.settle_pending()
        await store.discard(ids_of(blocks[:5]), 2.0**40)
        await store.flush()
        await compact_all(store)
        assert name in drive.objects
        await check(store)
        await check_has(store, blocks[5:])
        assert await store.part((await store.parts())[0]) and not await store.partial_objects()


@virtual
async def test_a_search_finds_hidden_records_between_bad_sectors(drive):
    async with opened(drive) as store:
        blocks = await keep(store)
    spoil_tail(drive, object_with(drive, blocks[0]))
    async with opened(drive, may_write=False) as store:
        drive.unreadable.clear()
        drive.spoil_block(blocks[-2])
        await store.search_partial_objects()
        assert await store.missing(ids_of(blocks)) == [blocks[-2][0]]
        assert await store.partial_objects()


@virtual
async def test_a_check_finds_the_rest_of_an_object_whose_copy_was_interrupted(drive):
    async with opened(drive) as store:
        blocks = await keep(store)
    whole = drive.objects[name := object_with(drive, blocks[0])]
    drive.objects[name] = whole[: len(whole) // 2]
    async with opened(drive, may_write=False) as store:
        drive.objects[name] = whole
        await store.compare()
        await check_has(store, blocks)


@pytest.mark.parametrize("fault", ["a stray marker", "an unreadable folder"])
@virtual
async def test_a_reader_ignores_the_markers(drive, fault):
    async with opened(drive) as store:
        blocks = await keep(store)
    if fault == "a stray marker":
        drive.objects["writers/v2-x"] = b""
    else:
        drive.choose_fault = lambda method, name: RequestFault.REFUSED if name.startswith("writers") else None
    async with opened(drive, may_write=False) as store:
        await check_has(store, blocks)


@virtual
async def test_a_bad_sector_in_the_marker_stops_nothing(drive):
    async with opened(drive) as store:
        blocks = await keep(store)
        drive.spoil(next(name for name in drive.objects if name.startswith("writers/")), 0)
        await store.hold()
        await check_has(store, blocks + await keep(store, 2))


@virtual
async def test_compaction_reads_around_a_bad_sector_in_deleted_data(drive):
    async with opened(drive) as store:
        blocks = await keep(store)
        name = object_with(drive, blocks[1])
        drive.spoil_block(blocks[1])
        kept = await thin_out(store, 1, blocks)
        await store.flush()
        await compact_all(store)
        assert name not in drive.objects
        await check_has(store, kept)


@pytest.mark.parametrize("trouble", [RequestFault.BUSY, RequestFault.REFUSED, RequestFault.HANGS])
@virtual
async def test_failed_requests_for_an_object_are_reported_and_are_no_loss(drive, trouble):
    async with opened(drive) as store:
        blocks = await keep(store)
        failing = object_with(drive, blocks[0])
        drive.choose_fault = lambda method, name: trouble if name == failing else None
        for read in (store.get(blocks[0][0]), check(store)):
            with pytest.raises(BucketError):
                await read
        await store.compare()
        assert not await store.damaged() and not await store.missing(ids_of(blocks))
    with pytest.raises(BucketError):
        async with opened(drive):
            pass
    async with opened(drive, may_write=False) as store:
        assert store.skipped_objects == {failing}
        with pytest.raises(BucketError):
            await store.get(blocks[0][0])


@virtual
async def test_a_stray_object_with_the_highest_number_hides_no_later_object(drive):
    drive.objects[str(ObjectName(999_999_999, NODE[:8].hex(), 100, 0, "0" * 32))] = bytes(100)
    drive.objects[f"{OBJECTS}/.DS_Store"] = b"from a Mac"
    async with opened(drive) as store:
        blocks = await keep(store)
    async with opened(drive, may_write=False) as store:
        await check_has(store, blocks)
