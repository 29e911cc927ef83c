"""Records that nobody was told of, records out of order, and segments that are out for a while."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

import pytest
from blake3 import blake3

from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.ids import BlockId
from capsa.core.store.segments import (
    NO_CLAIM,
    RecordHeader,
    RecordKind,
    SegmentHeader,
    encode_record_header,
    encode_segment_header,
    padded_size,
)
from capsa.errors import CapsaError, DiskError
from capsa.stores.base import PENDING_SECONDS
from capsa.testing.store_cast import START, claim_id, claim_part, ids_of, make_blocks, release_of, running
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.faults import Faults, Operation
from tests.stores.contents import INDEX, contents, remove_index
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk
from tests.variants import few

LONG_AGO = int(START) - 2 * PENDING_SECONDS
BEFORE = int(START) - PENDING_SECONDS // 2
NOW = int(START)
B, OTHER = make_blocks(100, 200)
Record = tuple[RecordHeader, bytes]


def segment(number: int) -> str:
    return f"store/segments/{number:010}.segment"


def record(kind: RecordKind, payload: bytes, came: int, claim: bytes = NO_CLAIM) -> Record:
    return RecordHeader(kind, len(payload), blake3(payload).digest(), claim, came), payload


def block(came: int, claim: int = 1) -> Record:
    return record(RecordKind.BLOCK, B[1], came, claim_id(claim))


def hold(came: int, claim: int = 2) -> Record:
    return record(RecordKind.HOLD, B[0], came, claim_id(claim))


def discard(came: int = NOW) -> Record:
    return record(RecordKind.DISCARD, B[0], came)


def into_bin(came: int = NOW) -> Record:
    return record(RecordKind.BIN, B[0], came)


def signed(value: ClaimPart | ReleaseNote) -> Record:
    kind = RecordKind.CLAIM if isinstance(value, ClaimPart) else RecordKind.RELEASE
    return record(kind, value.signed, NOW)


CLAIM = signed(claim_part(claim_id(1), [B]))
RETAINED = signed(claim_part(claim_id(1), [B], retain_until=NOW + 1000))
RELEASE = signed(release_of(claim_id(1)))


def encoded(header: SegmentHeader, records: Sequence[Record], start: int) -> bytes:
    data = b""
    for fields, payload in records:
        padding = bytes(padded_size(len(payload)) - len(payload))
        data += encode_record_header(header, start + len(data), fields) + payload + padding
    return data


def write_segment(disk: SimDisk, number: int, records: Sequence[Record]) -> None:
    header = SegmentHeader(number, bytes([number]) * 32)
    disk.make_folder("store/segments")
    file = disk.open(segment(number), create=True)
    file.write(0, [encode_segment_header(header) + encoded(header, records, 64)])
    file.sync()
    for folder in ("store/segments", "store", ""):
        disk.sync_folder(folder)


REBUILT = {
    "forgotten": ([block(LONG_AGO), discard()], False),
    "released and forgotten": ([block(LONG_AGO), CLAIM, RELEASE, discard()], False),
    "claimed after it": ([block(LONG_AGO), discard(), CLAIM], True),
    "claimed before it": ([block(LONG_AGO), CLAIM, discard()], True),
    "retained": ([block(LONG_AGO), RETAINED, RELEASE, discard()], True),
    "retained after it": ([block(LONG_AGO), discard(), RETAINED, RELEASE], True),
    "held after it": ([block(LONG_AGO), discard(), hold(NOW)], True),
    "still pending": ([block(BEFORE), discard()], True),
    "put again": ([block(LONG_AGO), discard(), block(NOW, 2)], True),
    "put again with a clock that went back": ([block(LONG_AGO), discard(), block(LONG_AGO, 2)], True),
    "forgotten twice": ([block(LONG_AGO), discard(), block(LONG_AGO, 2), discard()], False),
}


@pytest.mark.parametrize("apart", few({"one segment": False, "a segment each": True}))
@pytest.mark.parametrize("known", range(2))
@pytest.mark.parametrize("case", REBUILT)
async def test_a_discard_never_beats_what_keeps_a_block(case: str, apart: bool, known: int) -> None:
    """Whether the index knew nothing before, or the first record."""
    records, here = REBUILT[case]
    disk = sim_disk()
    groups = [[one] for one in records] if apart else [records]
    if known:
        shown = groups[:known] if apart else [records[:known]]
        for number, group in enumerate(shown, 1):
            write_segment(disk, number, group)
        rig = SegmentRig(disk, InlineWorkers())
        rig.clock.time = 0.0  # so that the record's time counts, in spite of an index that is made from nothing
        async with running(rig.make()):
            pass
        for number in range(1, len(shown) + 1):
            disk.remove(segment(number))
    for number, group in enumerate(groups, 1):
        write_segment(disk, number, group)
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        assert (await store.missing([B[0]]) == []) is here
        if here:
            assert await store.get(B[0]) == B[1]
    async with running(SegmentRig(disk.crash(), InlineWorkers()).make()) as store:
        assert (await store.missing([B[0]]) == []) is here


BINNED = {
    "laid into it": ([block(LONG_AGO), into_bin()], True),
    "claimed after it": ([block(LONG_AGO), into_bin(), CLAIM], False),
    "claimed before it": ([block(LONG_AGO), CLAIM, into_bin()], False),
    "claimed after it, and released": ([block(LONG_AGO), into_bin(), CLAIM, RELEASE], False),
    "held after it": ([block(LONG_AGO), into_bin(), hold(NOW)], False),
    "pending": ([block(BEFORE), into_bin()], False),
}


@pytest.mark.parametrize("case", BINNED)
async def test_the_bin_never_beats_what_keeps_a_block(case: str) -> None:
    records, binned = BINNED[case]
    disk = sim_disk()
    for number, one in enumerate(records, 1):
        write_segment(disk, number, [one])
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        assert ((await store.stats()).binned == 1) is binned
        assert await store.get(B[0]) == B[1]


async def test_what_is_met_out_of_order_forgets_nothing() -> None:
    disk = sim_disk()
    write_segment(disk, 2, [block(LONG_AGO, 2)])
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        assert await store.missing([B[0]]) == []
    write_segment(disk, 1, [record(RecordKind.BLOCK, OTHER[1], LONG_AGO, claim_id(1)), discard(), into_bin()])
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        assert await store.missing(ids_of([B, OTHER])) == []
        assert (await store.stats()).binned == 0


async def test_nothing_is_read_behind_the_end_of_a_sealed_segment() -> None:
    disk = sim_disk()
    write_segment(disk, 1, [block(LONG_AGO)])
    write_segment(disk, 2, [record(RecordKind.BLOCK, OTHER[1], NOW, claim_id(1))])
    async with running(SegmentRig(disk, InlineWorkers()).make()):
        pass
    header, file = SegmentHeader(1, bytes([1]) * 32), disk.open(segment(1))
    file.write(file.size(), [encoded(header, [discard(), into_bin()], file.size())])
    file.sync()
    before = disk.content(segment(1))
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        assert await store.missing(ids_of([B, OTHER])) == []
        assert (await store.stats()).binned == 0
    assert disk.content(segment(1)) == before


@pytest.mark.full
async def test_a_power_failure_within_recovery_forgets_nothing_that_is_kept() -> None:
    records, _ = REBUILT["claimed after it"]
    for step in range(1, 40):
        disk = sim_disk(step)
        for number, one in enumerate(records, 1):
            write_segment(disk, number, [one])
        disk.power_fails_at = disk.steps + step
        with suppress(DiskError):
            async with running(SegmentRig(disk, InlineWorkers()).make()):
                pass
        async with running(SegmentRig(disk.crash(), InlineWorkers()).make()) as store:
            assert await store.claimed([B[0]]) == [B[0]]


async def out_and_back(disk: SimDisk) -> tuple[list[tuple[BlockId, bytes]], list[tuple[BlockId, bytes]]]:
    """A store of two segments, the first with a part over blocks of both; which blocks lie in which."""
    first, second = make_blocks(*[1000] * 14), make_blocks(*[1000] * 10, seed=1)
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        await store.claim(claim_part(claim_id(1), [*first, *second]))
        await store.put(claim_id(1), first)
        await store.put(claim_id(1), second)
    return first, second


async def test_a_segment_that_cannot_be_opened_is_out_and_comes_back_whole() -> None:
    disk = sim_disk()
    first, second = await out_and_back(disk)
    content = disk.content(segment(1))
    disk.faults.shut(segment(1))
    for _ in range(2):
        async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
            lost = await store.missing(ids_of([*first, *second]))
            assert lost and set(lost) <= set(ids_of(first))
            assert await store.damaged() == sorted(lost)
            held = [one for one in ids_of([*first, *second]) if one not in lost]
            assert await store.claimed(held) == held, "its claims hold on"
            assert await store.collectable(START + 10 * PENDING_SECONDS) == []
            assert await store.compact() == 0
        assert disk.content(segment(1)) == content
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        await store.put(claim_id(1), first[:1])  # fetched from another holder meanwhile
    disk.faults = Faults()
    for _ in range(2):
        async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
            assert await store.damaged() == []
            assert [await store.get(one) for one, _ in [*first, *second]] == [data for _, data in [*first, *second]]
            assert await store.claimed(ids_of(first)) == ids_of(first)
    assert disk.content(segment(1)) == content


async def test_what_was_discarded_while_its_segment_was_out_stays_so() -> None:
    disk = sim_disk()
    first, second = await out_and_back(disk)
    disk.faults.shut(segment(1))
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        await store.release(release_of(claim_id(1)))
        await store.discard(ids_of(second), START + 10 * PENDING_SECONDS)
    disk.faults = Faults()
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        assert await store.missing(ids_of(second)) == ids_of(second)
        assert await store.claimed(ids_of(first)) == []


async def test_a_page_that_cannot_be_read_costs_what_lies_in_it() -> None:
    disk = sim_disk()
    first, second = await out_and_back(disk)
    remove_index(disk)
    disk.faults.fail(Operation.READ, segment(1), after=1)  # once, and then clean
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        assert await store.missing(ids_of([*first, *second])) == []
    remove_index(disk)
    disk.faults.fail(Operation.READ, segment(1), after=1, count=2)  # the piece, and then its first page
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        lost = await store.missing(ids_of([*first, *second]))
        assert 0 < len(lost) <= 6
    remove_index(disk)
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        assert await store.missing(ids_of([*first, *second])) == []


@pytest.mark.parametrize("newest", [True, False])
async def test_a_segment_that_is_out_while_the_index_is_behind_comes_back_whole(newest: bool) -> None:
    """A power failure may take the index's newest transactions, just when their segment cannot be opened."""
    disk = sim_disk()
    first, second, third = make_blocks(3000, 3001, 3002)
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        await store.put(claim_id(1), [first])
    behind = disk.content(INDEX)
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        await store.claim(claim_part(claim_id(1), [first]))
        await store.put(claim_id(2), [second])
        await store.claim(claim_part(claim_id(2), [second]))
    index = disk.open(INDEX)
    index.truncate(0)
    index.write(0, [behind])
    disk.faults.shut(segment(1))
    for _ in range(2):
        async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
            assert await store.damaged() == [first[0]]
            if not newest:
                await store.put(claim_id(3), [third])
    disk.faults = Faults()
    for _ in range(2):
        async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
            assert await store.damaged() == []
            assert await store.claimed(ids_of([first, second])) == ids_of([first, second])
            assert await store.get(second[0]) == second[1]
    contents(disk)


@pytest.mark.full
@pytest.mark.parametrize("killed", [True, False])
async def test_a_rebuild_that_is_interrupted_anywhere_loses_nothing(killed: bool) -> None:
    """Where the index was written in between, its next reading begins there; by a kill or a power failure."""
    disk = sim_disk()
    blocks, others, unclaimed = make_blocks(500, 501), make_blocks(*[9000] * 3, seed=1), make_blocks(100, seed=2)
    rig = SegmentRig(disk, InlineWorkers())
    async with running(rig.make()) as store:
        await store.put(claim_id(8), unclaimed)
        await store.put(claim_id(1), blocks)
        await store.bin(ids_of(unclaimed), START + PENDING_SECONDS)
        await store.claim(claim_part(claim_id(1), blocks))
        await store.put(claim_id(2), others)
        await store.claim(claim_part(claim_id(2), others))
        pristine = disk.crash()
    remove_index(pristine)
    pristine.sync_folder("store")
    interrupted = 0
    for step in range(1, 1000, 7):
        disk = pristine.crash()
        disk.power_fails_at = disk.steps + step
        store = SegmentRig(disk, InlineWorkers()).make()
        with suppress(CapsaError):
            await store.open()
            break
        interrupted += 1
        found = disk.resumed(disk.disk_state) if killed else disk.crash()
        for _ in range(2):
            async with running(SegmentRig(found, InlineWorkers()).make()) as again:
                assert await again.claimed(ids_of([*blocks, *others])) == ids_of([*blocks, *others]), step
                assert await again.damaged() == []
    assert interrupted > 10


@pytest.mark.parametrize("size", [0, 10, 5000], ids=["empty", "shorter than a header", "room taken ahead"])
async def test_a_segment_that_was_only_begun_raises_no_doubt(size: int) -> None:
    """The power failed between a file's first byte and its header: what was released is so still."""
    disk = sim_disk()
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        await store.put(claim_id(1), [B])
        await store.claim(claim_part(claim_id(1), [B]))
        await store.release(release_of(claim_id(1)))
        assert await store.collectable(NOW) == [B[0]]
    disk.open(segment(2), create=True).allocate(size)
    async with running(SegmentRig(disk, InlineWorkers()).make()) as store:
        assert await store.collectable(NOW) == [B[0]]
        assert "0000000002.segment" not in " ".join(disk.names("store/segments"))
