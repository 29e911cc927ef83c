"""Every byte of a small store flipped once: never a wrong block, never a crash, and what was not touched is there."""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from itertools import chain
from pathlib import Path

import pytest

from capsa.core.ids import BlockId
from capsa.core.store.segments import (
    RECORD_HEADER_SIZE,
    SEGMENT_HEADER_SIZE,
    RecordKind,
    decode_record_header,
    decode_segment_header,
    record_size,
)
from capsa.errors import CapsaError, IntegrityError, NotFoundError
from capsa.stores.base import BlockStore
from capsa.stores.disk import SystemDisk
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import BOB, START, claim_id, claim_part, ids_of, make_blocks, release_of, running
from capsa.testing.world.disk import SimDisk
from tests.stores.contents import INDEX, remove_index
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk
from tests.variants import few

SEGMENT = "store/segments/0000000001.segment"
NOW = START * 2

PAGE_SIZE = 4096
DATABASE_HEADER_SIZE = 100
TREE_HEADER_SIZES = {2: 12, 5: 12, 10: 8, 13: 8}
"""Of the pages of SQLite's trees, by their kind."""

KEPT = make_blocks(20, 33, 40)
HELD = make_blocks(25, seed=1)
BINNED = make_blocks(30, seed=2)
GONE = make_blocks(35, seed=3)
ELSEWHERE = make_blocks(15_000, seed=4)
HERE = [*KEPT, *HELD, *BINNED]
PART = claim_part(claim_id(1), KEPT)
OTHER_PART = claim_part(claim_id(3), BINNED, key=BOB)
NOTE = release_of(claim_id(3), key=BOB)


@dataclass(frozen=True)
class Record:
    """Where a record lies in the segment that is flipped, and whose it is."""

    kind: RecordKind
    id: bytes
    start: int
    payload_end: int
    end: int

    def holds(self, offset: int) -> bool:
        """Whether a byte is of its header or payload."""
        return self.start <= offset < self.payload_end


def store_on(disk: SimDisk) -> BlockStore:
    return VerifyingStore(SegmentRig(disk, InlineWorkers()).make())


async def live(store: BlockStore) -> None:
    """One record of each kind, and several of some; the last blocks go to a segment of their own."""
    await store.put(claim_id(1), KEPT)
    await store.claim(PART)
    await store.put(claim_id(2), [*HELD, KEPT[0]])
    await store.put(claim_id(3), [*BINNED, *GONE])
    await store.claim(OTHER_PART)
    await store.release(NOTE)
    await store.discard(ids_of(GONE), NOW)
    await store.bin(ids_of(BINNED), NOW)
    await store.put(claim_id(4), ELSEWHERE)


@pytest.fixture(scope="module", autouse=True)
def lived() -> None:
    """The disk is made before any loop runs that could not be left for another."""
    pristine()


@cache
def pristine() -> SimDisk:
    """A disk that holds all this."""

    async def make() -> SimDisk:
        disk = sim_disk()
        async with running(store_on(disk)) as store:
            await live(store)
        return disk

    return asyncio.run(make())


@cache
def records() -> list[Record]:
    """All records of the segment that is flipped."""
    content = pristine().content(SEGMENT)
    segment = decode_segment_header(content[:SEGMENT_HEADER_SIZE])
    found = []
    offset = SEGMENT_HEADER_SIZE
    while header := decode_record_header(segment, offset, content[offset : offset + RECORD_HEADER_SIZE]):
        end = offset + record_size(header.length)
        found.append(Record(header.kind, header.id, offset, offset + RECORD_HEADER_SIZE + header.length, end))
        offset = end
    return found


def touched_by(offset: int) -> Record | None:
    """The record that a byte of the segment is of, but for its padding."""
    return next((record for record in records() if record.holds(offset)), None)


def expected_to_be_lost(offset: int, *, index_lost: bool) -> list[BlockId]:
    """The blocks that cannot be served any more once this byte is another one."""
    if offset < SEGMENT_HEADER_SIZE:  # its secret, which is in the index, too
        return ids_of(HERE) if index_lost else []
    record = touched_by(offset)
    if record is None or record.kind is not RecordKind.BLOCK or record.id not in ids_of(HERE):
        return []
    return [BlockId(record.id)] if index_lost or offset >= record.start + RECORD_HEADER_SIZE else []


async def check_after_a_flip(disk: SimDisk, offset: int, *, index_lost: bool) -> None:
    lost = expected_to_be_lost(offset, index_lost=index_lost)
    record = touched_by(offset)
    readable = not index_lost or offset >= SEGMENT_HEADER_SIZE
    async with running(store_on(disk)) as store:
        await check_blocks(store, lost)
        assert await store.get(ELSEWHERE[0][0]) == ELSEWHERE[0][1]
        if readable and (record is None or not index_lost or offset >= record.start + RECORD_HEADER_SIZE):
            told = set(await store.damaged())
            # A header that is lost with the index says no more under which claim a block was pending.
            kept = ids_of(KEPT) if index_lost else ids_of([*KEPT, *HELD])
            assert {*lost}.intersection(kept) <= told <= {*lost}, "what cannot be served, and is kept, is told"
        for part in (PART, OTHER_PART):
            if readable and (record is None or record.id != part.digest):
                assert await store.part(part.digest) == part.signed
            else:
                with suppress(IntegrityError, NotFoundError):
                    assert await store.part(part.digest) == part.signed
        if readable and not (index_lost and record is not None and record.kind is not RecordKind.BLOCK):
            assert await store.claimed(ids_of(KEPT)) == [block for block in ids_of(KEPT) if block not in lost]
            assert await store.claimed(ids_of(BINNED)) == []
            assert await store.missing(ids_of(GONE)) == ids_of(GONE)
            assert await store.binned(NOW) == [block for block in ids_of(BINNED) if block not in lost]


async def check_blocks(store: BlockStore, lost: Sequence[BlockId]) -> None:
    """What is not lost is served as it was put; what is, is known to be missing once it was asked for."""
    for block, data in HERE:
        if block in lost:
            with pytest.raises((IntegrityError, NotFoundError)):
                await store.get(block)
        else:
            assert await store.get(block) == data
    for block, data in GONE:
        with suppress(NotFoundError):
            assert await store.get(block) == data
    assert await store.missing(ids_of(HERE)) == list(lost)


async def check_it_heals(disk: SimDisk) -> None:
    """Everything put again is there again, and stays."""
    async with running(store_on(disk)) as store:
        await live(store)
    async with running(store_on(disk.crash())) as store:
        await check_blocks(store, [])
        assert await store.damaged() == []
        assert await store.claimed(ids_of(KEPT)) == ids_of(KEPT)


async def flip_and_check(offset: int, mask: int, *, index_lost: bool, heal: bool) -> None:
    disk = pristine().crash()
    disk.rot(SEGMENT, offset, mask)
    if index_lost:
        remove_index(disk)
    await check_after_a_flip(disk, offset, index_lost=index_lost)
    if heal:
        await check_it_heals(disk)


def test_there_is_a_record_of_each_kind() -> None:
    assert {record.kind for record in records()} == set(RecordKind)
    assert records()[-1].end == len(pristine().content(SEGMENT))


@pytest.mark.full
@pytest.mark.parametrize("share", range(4))
async def test_every_byte_of_a_segment(share: int) -> None:
    for offset in range(share, records()[-1].end, 4):
        await flip_and_check(offset, 1 << offset % 8, index_lost=False, heal=offset % 32 == share)


@pytest.mark.full
@pytest.mark.parametrize("share", range(4))
async def test_some_bytes_of_a_segment_whose_index_is_lost(share: int) -> None:
    for offset in range(share, records()[-1].end, 16):
        await flip_and_check(offset, 1 << offset % 8, index_lost=True, heal=offset % 64 == share)


@pytest.mark.long
async def test_every_byte_of_a_segment_whose_index_is_lost() -> None:
    for offset in range(records()[-1].end):
        await flip_and_check(offset, 1 << offset % 8, index_lost=True, heal=True)


@pytest.mark.long
@pytest.mark.parametrize("index_lost", [False, True], ids=["with its index", "without"])
async def test_every_bit_of_all_headers(index_lost: bool) -> None:
    headers = [range(SEGMENT_HEADER_SIZE), *(range(r.start, r.start + RECORD_HEADER_SIZE) for r in records())]
    for offset in chain(*headers):
        for bit in range(8):
            await flip_and_check(offset, 1 << bit, index_lost=index_lost, heal=bit == 0)


async def check_after_a_flip_of_the_index(offset: int, mask: int) -> None:
    """A damaged index may cost what it points to, but says so; without it all is there."""
    disk = pristine().crash()
    disk.rot(INDEX, offset, mask)
    with suppress(CapsaError):
        async with running(store_on(disk)) as store:
            for block, data in [*HERE, *GONE, *ELSEWHERE]:
                with suppress(CapsaError):
                    assert await store.get(block) == data
            for part in (PART, OTHER_PART):
                with suppress(CapsaError):
                    assert await store.part(part.digest) == part.signed
            with suppress(CapsaError):
                await live(store)
    remove_index(disk)
    async with running(store_on(disk)) as store:
        await check_blocks(store, [])


def live_bytes_of_the_index() -> list[int]:
    """Offsets of all that is not zero, which is most of what means anything."""
    return [offset for offset, byte in enumerate(pristine().content(INDEX)) if byte]


@pytest.mark.full
async def test_some_bytes_of_an_index() -> None:
    for offset in live_bytes_of_the_index()[::16]:
        await check_after_a_flip_of_the_index(offset, 1 << offset % 8)


@pytest.mark.parametrize(
    ("column", "value"), [("length", 2**45), ("length", -1), ("offset", 2**63 - 1), ("segment", -1)]
)
async def test_an_impossible_place_in_an_index_takes_no_memory(tmp_path: Path, column: str, value: int) -> None:
    rig = SegmentRig(SystemDisk(tmp_path), InlineWorkers())
    block, data = KEPT[0]
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [(block, data)])
    connection = rig.disk.database(INDEX, durable=False)
    connection.execute(f"UPDATE blocks SET {column} = ?", (value,))
    connection.close()
    async with running(VerifyingStore(rig.make())) as store:
        with pytest.raises(IntegrityError):
            await store.get(block)
        await store.put(claim_id(1), [(block, data)])
        assert await store.get(block) == data


def read_bytes_of_the_index() -> list[int]:
    """Offsets of all bytes of the index that are ever read.

    Nobody reads what lies in a page between the pointers to its cells and the cells: there the first byte stands for
    all (https://sqlite.org/fileformat2.html, "B-tree Pages"). The index has no other pages than those of its trees.
    """
    content, read = pristine().content(INDEX), list[int]()
    for page in range(0, len(content), PAGE_SIZE):
        header = page + (DATABASE_HEADER_SIZE if page == 0 else 0)
        kind, _, cells, cells_start = struct.unpack_from(">BHHH", content, header)
        pointers_end = header + TREE_HEADER_SIZES[kind] + 2 * cells
        read += [*range(page, pointers_end + 1), *range(page + cells_start, page + PAGE_SIZE)]
    return read


@pytest.mark.long
@pytest.mark.parametrize("share", few(range(8), 0, rest="long"))
async def test_every_byte_of_an_index(share: int) -> None:
    for offset in read_bytes_of_the_index()[share::8]:
        await check_after_a_flip_of_the_index(offset, 1 << offset % 8)
