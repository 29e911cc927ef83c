"""Compaction: free the disk space of deleted records, one segment at a time.

A segment's live records are read in batches on the care lane. They are appended to the log on the disk lane, between
other writes. Then the segment's file is removed.

A crash at any point loses nothing. The copies are durable before the index points to them, and the index is durable
before the old file is removed.
"""

from __future__ import annotations

import asyncio
import logging
import math
from array import array
from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from itertools import islice
from operator import gt
from typing import Final

from blake3 import blake3
from msgspec import Struct, field

from capsa.core.ids import ID_SIZE, format_block_id
from capsa.core.store.compaction import WORTH_SHARE, choose
from capsa.core.store.segments import (
    RECORD_HEADER_SIZE,
    SEGMENT_HEADER_SIZE,
    RecordHeader,
    RecordKind,
    SegmentHeader,
    decode_record_header,
    record_size,
)
from capsa.errors import NoSpaceError
from capsa.runtime import Lane, Workers, start_task, wait_uncancelled
from capsa.stores.index import SegmentState
from capsa.stores.reader import SegmentReader, is_plausible_place, read_records
from capsa.stores.relocation import (
    ID_LIST_KINDS,
    INDEXED_KINDS,
    DamagedRecord,
    IntactRecord,
    RecordMover,
    live_list_entries,
)
from capsa.stores.scan import headers
from capsa.stores.tables.queries import Place, SegmentUsage

COMPACTION_RATE: Final = 32 * 1024 * 1024
"""The default limit on the bytes per second that compaction copies."""
PIECE_SIZE: Final = 8 * 1024 * 1024
"""The number of payload bytes that compaction copies in one batch."""
PIECE_RECORDS: Final = 4096
"""The maximum number of records that compaction copies in one batch, during which other writes have to wait."""
_CLAIMS_SIZE: Final = 512 * 1024
"""The number of bytes of claim parts that compaction handles in one batch.

The obsolete parts of a batch are dropped together with the index rows of up to about fifteen thousand blocks. That many
rows share database pages, whereas the rows of a single part are each on a different page.
"""
_SORTED_BLOCKS: Final = 16 * 1024
"""The number of blocks that compaction sorts by their offset at a time.

The index returns blocks in the order of their first arrival, which is nearly their order on the disk.
"""
_SURVEYED_SIZE: Final = 16 * 1024 * 1024
"""The maximum number of bytes of a segment whose record headers one job scans."""
_SURVEYED_RECORDS: Final = 16 * 1024
"""The maximum number of record headers that one job scans."""
_RETRY_SECONDS: Final = 24 * 3600
"""How long compaction skips a damaged segment, and remembers the size of a segment's lists of block ids."""
_WEIGHT_MARGIN: Final = 2
"""How many times a segment's lists of block ids count towards its live bytes, once a scan has measured them.

Counting them more than once keeps a segment that is almost worth compacting from being scanned after each deletion.
"""
_PERSIST_ATTEMPTS: Final = 60
"""How often a checkpoint of the index is tried, once a second. It fails while a reader uses an older snapshot."""

_log = logging.getLogger(__name__)


class Compaction:
    """Compacts segments, one step at a time."""

    def __init__(
        self,
        readers: Mapping[Lane, SegmentReader],
        mover: RecordMover,
        workers: Workers,
        *,
        segment_size: int,
        rate: int,
    ) -> None:
        """Set up the compaction of the block store's segment files, at no more than `rate` bytes per second.

        `readers` must include the reader of every worker thread that may have a segment open. The reader for background
        work (`Lane.CARE`) reads the records.
        """
        self._readers = readers
        self._reader = readers[Lane.CARE]
        self._mover = mover
        self._workers = workers
        self._segment_size = segment_size
        self._rate = rate
        self._lock = asyncio.Lock()
        self._weights: dict[int, tuple[float, float]] = {}
        """The segments that are passed over for now, by their numbers.

        Each has the bytes of its lists of block ids (`SegmentSurvey.weight`), and the time when that figure expires.
        A segment that cannot be compacted has an infinite weight.
        """

    async def step(self, live_share: Fraction = WORTH_SHARE) -> int:
        """Compact the emptiest segment of which at most `live_share` is live, and return the number of bytes freed.

        Returns 0 if no segment is worth it, or if the disk has no space for the copy. Raises `DiskError` if the store
        is read-only. After a cancellation, the next call continues with the records that were not copied yet.
        """
        async with self._lock:
            loads, room = await self._workers.run(Lane.CARE, self._loads)
            now = asyncio.get_running_loop().time()
            self._weights = {number: known for number, known in self._weights.items() if known[1] > now}
            ignored = {load.number for load in loads if self._is_too_heavy(load, live_share)}
            load = choose(loads, segment_size=self._segment_size, room=room, passed_over=ignored, live_share=live_share)
            if load is None:
                return 0
            try:
                return await self._compact(load, live_share)
            except NoSpaceError as error:
                _log.debug("segment %d is not compacted: %s", load.number, error)
            except OSError as error:
                _log.warning("segment %d cannot be compacted: %s", load.number, error)
                self._pass_over(load.number)
            return 0

    async def seal_above(self, size: int) -> None:
        """Close the active segment to further writes if it has more than `size` live bytes.

        Short-lived blocks then go into a new segment, which is cheap to compact once they are deleted.
        """
        async with self._lock:
            loads, _ = await self._workers.run(Lane.CARE, self._loads)
            if any(not load.sealed and load.live > size for load in loads):
                await self._workers.run(Lane.DISK, self._mover.seal)

    def _loads(self) -> tuple[list[SegmentUsage], int]:
        return self._reader.index.loads(), self._mover.room()

    def _is_too_heavy(self, load: SegmentUsage, live_share: Fraction) -> bool:
        weight, _ = self._weights.get(load.number, (0, 0.0))
        return load.live + _WEIGHT_MARGIN * weight > live_share * load.size

    async def _compact(self, load: SegmentUsage, live_share: Fraction) -> int:
        state = await self._workers.run(Lane.DISK, self._mover.state, load.number)
        if state is None:
            return 0
        survey = SegmentSurvey()
        await self._survey(survey, state)
        if load.live + survey.weight > live_share * state.frontier:
            self._pass_over(load.number, survey.weight)
            return 0
        if not state.sealed:
            await self._workers.run(Lane.DISK, self._mover.seal)
            state = await self._workers.run(Lane.DISK, self._mover.state, load.number)
            # A segment that is still unsealed is not the active one, but one whose end could not be read.
            if state is None or not state.sealed:
                self._pass_over(load.number)
                return 0
            await self._survey(survey, state)
        carried = 0
        number: int | None = 0
        while number is not None:
            blocks, number = await self._workers.run(Lane.CARE, next_live_blocks, self._reader, state, number)
            carried += await self._move_all(state, blocks, PIECE_SIZE)
        carried += await self._move_all(state, survey.others, PIECE_SIZE)
        carried += await self._move_all(state, survey.claims, _CLAIMS_SIZE)
        return await self._remove(state, carried)

    async def _survey(self, survey: SegmentSurvey, state: SegmentState) -> None:
        while survey.position < state.frontier:
            await self._workers.run(Lane.CARE, extend_survey, self._reader, state, survey)

    async def _move_all(self, state: SegmentState, locations: RecordLocations, size: int) -> int:
        return sum([await self._move_batch(state, places) for places in locations.pieces(state.number, size)])

    async def _move_batch(self, state: SegmentState, places: Sequence[Place]) -> int:
        piece = await self._workers.run(Lane.CARE, read_record_batch, self._reader, state, places)
        carried = 0
        if piece.damaged:
            lost = await self._workers.run(Lane.DISK, self._mover.quarantine, piece.damaged)
            for block in lost:
                _log.warning("block %s is damaged", format_block_id(block))
        if piece.records:
            carried = await self._workers.run(Lane.DISK, self._mover.relocate, piece.records)
        await asyncio.sleep(piece.size / self._rate)
        return carried

    async def _remove(self, state: SegmentState, carried: int) -> int:
        for _ in range(_PERSIST_ATTEMPTS):
            if await self._workers.run(Lane.DISK, self._mover.persist):
                break
            await asyncio.sleep(1)
        else:
            # A long read blocks the checkpoint. The next step continues here.
            return 0
        removing = start_task(self._workers.run(Lane.DISK, self._mover.remove, state.number))
        try:
            await wait_uncancelled(removing)
        finally:
            for lane, reader in self._readers.items():
                await self._workers.run(lane, reader.close_segment, state.number)
        if not removing.result():
            _log.warning("segment %d is kept: part of it cannot be read, or its file cannot be removed", state.number)
            self._pass_over(state.number)
            return 0
        return state.frontier - carried

    def _pass_over(self, number: int, weight: float = math.inf) -> None:
        self._weights[number] = weight, asyncio.get_running_loop().time() + _RETRY_SECONDS


class RecordLocations:
    """A compact list of record locations in one segment. Each takes twelve bytes, as there may be many thousands."""

    def __init__(self) -> None:
        self._offsets = array("q")
        self._lengths = array("I")

    def add(self, offset: int, length: int) -> None:
        """Append the offset and length of a record's payload."""
        self._offsets.append(offset)
        self._lengths.append(length)

    def sort(self) -> None:
        """Sort the locations by their offset in the segment."""
        offsets, lengths = self._offsets, self._lengths
        if any(map(gt, offsets, islice(offsets, 1, None), strict=False)):
            order = sorted(range(len(offsets)), key=offsets.__getitem__)
            self._offsets = array("q", map(offsets.__getitem__, order))
            self._lengths = array("I", map(lengths.__getitem__, order))

    def pieces(self, segment: int, size: int) -> Iterator[list[Place]]:
        """Yield the records' locations in order, in batches for compaction to copy.

        A batch has about `size` bytes, and at most `PIECE_RECORDS` records.
        """
        piece: list[Place] = []
        rest = size
        for offset, length in zip(self._offsets, self._lengths, strict=True):
            piece.append(Place(segment, offset, length))
            rest -= length
            if rest <= 0 or len(piece) == PIECE_RECORDS:
                yield piece
                piece, rest = [], size
        if piece:
            yield piece


class SegmentSurvey(Struct):
    """The live records other than blocks that a scan of a segment has found so far.

    Dead records are left out, because they never become live again.
    """

    position: int = SEGMENT_HEADER_SIZE
    """The offset up to which the segment has been scanned."""
    weight: int = 0
    """The extra bytes that compacting this segment file would write for its records that list block ids.

    The segment's count of live bytes (`SegmentUsage.live`) does not include them.
    """
    claims: RecordLocations = field(default_factory=RecordLocations)
    """Where the segment file has live claim parts (signed lists of blocks to keep), which compaction must copy."""
    others: RecordLocations = field(default_factory=RecordLocations)
    """Where the segment file has other live metadata that compaction must copy: releases, and lists of block ids."""


class RecordBatch(Struct, frozen=True):
    """One batch of records that compaction has read, divided into intact and damaged ones."""

    records: list[IntactRecord]
    damaged: list[DamagedRecord]

    @property
    def size(self) -> int:
        """Return the total size of the intact payloads in bytes."""
        return sum(len(record.payload) for record in self.records)


def extend_survey(reader: SegmentReader, segment: SegmentState, survey: SegmentSurvey) -> None:
    """Scan further through a segment file, and add to `survey` the live metadata records that compaction must copy.

    Runs in the thread for background reads. Raises `OSError` if the record headers cannot be read.
    """
    signed: list[tuple[RecordKind, bytes, Place]] = []
    try:
        file = reader.file(segment.number)
    except FileNotFoundError:
        survey.position = segment.frontier
        return
    start = survey.position
    found = headers(file, SegmentHeader(segment.number, segment.secret), start, segment.frontier)
    for offset, record in islice(found, _SURVEYED_RECORDS):
        survey.position = offset + record_size(record.length)
        if record.kind is not RecordKind.BLOCK:
            place = Place(segment.number, offset + RECORD_HEADER_SIZE, record.length)
            if record.kind in INDEXED_KINDS:
                signed.append((record.kind, record.id, place))
            elif record.kind in ID_LIST_KINDS and (weight := _live_list_size(reader, record, place)):
                survey.weight += weight
                survey.others.add(place.offset, place.length)
        if survey.position - start >= _SURVEYED_SIZE:
            break
    else:
        if next(found, None) is None:
            survey.position = segment.frontier
    live = reader.index.live(segment.number, [(kind, identifier, place.offset) for kind, identifier, place in signed])
    for (kind, _, place), counts in zip(signed, live, strict=True):
        if counts:
            (survey.claims if kind is RecordKind.CLAIM else survey.others).add(place.offset, place.length)


def _live_list_size(reader: SegmentReader, header: RecordHeader, place: Place) -> int:
    """Return the size that a stored list of block ids will have once compaction has dropped its obsolete entries.

    Returns 0 if no entry remains, or if the record is damaged.
    """
    payload = reader.verified(place, header.id)
    counting = live_list_entries(reader.index, IntactRecord(header, payload, place)) if payload is not None else ()
    return record_size(ID_SIZE * len(counting)) if counting else 0


def next_live_blocks(reader: SegmentReader, segment: SegmentState, behind: int) -> tuple[RecordLocations, int | None]:
    """Return the locations of the next batch of a segment file's live blocks, sorted by offset, and a cursor.

    Pass 0 as `behind` for the first batch, and then the returned cursor, which is None at the end. Runs in the thread
    for background reads.
    """
    locations = RecordLocations()
    rows = reader.index.blocks_in_segment(segment.number, behind, _SORTED_BLOCKS)
    for _, offset, length in rows:
        if is_plausible_place(Place(segment.number, offset, length)):
            locations.add(offset, length)
    locations.sort()
    return locations, rows[-1][0] if len(rows) == _SORTED_BLOCKS else None


def read_record_batch(reader: SegmentReader, segment: SegmentState, places: Sequence[Place]) -> RecordBatch:
    """Read and verify the records that compaction copies out of a segment file, in the thread for background reads.

    A record with an invalid header is skipped, so the segment stays until a scrub has rewritten that record. Raises
    `OSError` if a header cannot be read.
    """
    piece = RecordBatch([], [])
    for place, (head, payload) in zip(places, read_records(reader, places), strict=True):
        if (record := _header(reader, segment, place, head)) is None:
            continue
        if place.length == record.length and blake3(payload).digest() == record.id:
            piece.records.append(IntactRecord(record, payload, place))
            continue
        there = Place(segment.number, place.offset, record.length)
        if (again := reader.verified(there, record.id)) is not None:
            piece.records.append(IntactRecord(record, again, there))
        elif record.kind in INDEXED_KINDS:
            piece.damaged.append((record.kind, record.id, there))
    return piece


def _header(reader: SegmentReader, segment: SegmentState, place: Place, read: bytes) -> RecordHeader | None:
    """Decode a record's header from the bytes in `read`. If they are invalid, read it once more from the file."""
    header, offset = SegmentHeader(segment.number, segment.secret), place.offset - RECORD_HEADER_SIZE
    if (record := decode_record_header(header, offset, read)) is not None or offset < 0:
        return record
    return decode_record_header(header, offset, reader.file(segment.number).read(offset, RECORD_HEADER_SIZE))
