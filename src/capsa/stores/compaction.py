"""Compaction: free the disk space of deleted records, one segment after the other.

What still counts in a segment is read piece by piece on the care lane, and carried over on the disk lane, between the
batches of puts and claims; then its file is removed. A crash at any point leaves a store that opens with the same
content: what was carried is durable before the index points there, and the index before the file goes.
"""

from __future__ import annotations

import asyncio
import logging
from array import array
from collections.abc import Iterator, Mapping, Sequence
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
from capsa.runtime import Lane, Workers, wait_uncancelled
from capsa.stores.index import SegmentState
from capsa.stores.reader import SegmentReader, is_possible, read_records
from capsa.stores.relocation import LISTS, POINTED, Carrier, Damaged, IntactRecord, counting_list
from capsa.stores.scan import headers
from capsa.stores.tables.queries import Place, SegmentLoad

CARE_RATE: Final = 32 * 1024 * 1024
"""Bytes a second that compaction reads and writes, unless told otherwise."""
PIECE_SIZE: Final = 8 * 1024 * 1024
"""Bytes of payloads that are read, and carried over, at a time."""
PIECE_RECORDS: Final = 4096
"""Records that are at most, as others who write wait so long."""
_CLAIMS_SIZE: Final = 512 * 1024
"""Bytes of claim parts that are judged at a time. Those that keep nothing are dropped together, and with them the rows
of some fifteen thousand blocks, which share pages of the index then; one part's lie on pages of their own each."""
_SORTED_BLOCKS: Final = 16 * 1024
"""Blocks that are put into the order of the disk at a time. They are found in the order in which they came first, which
is nearly the same."""
_SURVEYED_SIZE: Final = 16 * 1024 * 1024
_SURVEYED_RECORDS: Final = 16 * 1024
"""Bytes, and records, that are looked through at a time."""
_AGAIN_SECONDS: Final = 24 * 3600
"""When a segment is looked at again that turned out not to be worth it, or that holds something damaged."""
_PERSIST_ATTEMPTS: Final = 60
"""How often, once a second, the index is asked to persist, which it cannot while a reader uses an older state."""

_log = logging.getLogger(__name__)


class Compaction:
    """Compacts segments, one step at a time."""

    def __init__(
        self,
        readers: Mapping[Lane, SegmentReader],
        carrier: Carrier,
        workers: Workers,
        *,
        segment_size: int,
        rate: int,
    ) -> None:
        """`readers` are all that may have a segment open; the one of the care lane reads what is carried over."""
        self._readers = readers
        self._reader = readers[Lane.CARE]
        self._carrier = carrier
        self._workers = workers
        self._segment_size = segment_size
        self._rate = rate
        self._turn = asyncio.Lock()
        self._passed_over: dict[int, float] = {}

    async def step(self) -> int:
        """Compact the segment that is most worth it; the bytes given back, 0 if there was none or no room for it.

        `DiskError` if the store is read-only. If cancelled, what was carried over stays so; a repeat goes on.
        """
        async with self._turn:
            loads, room = await self._workers.run(Lane.CARE, self._loads)
            now = asyncio.get_running_loop().time()
            self._passed_over = {number: again for number, again in self._passed_over.items() if again > now}
            load = choose(loads, segment_size=self._segment_size, room=room, passed_over=self._passed_over)
            if load is None:
                return 0
            try:
                return await self._compact(load)
            except NoSpaceError as error:
                _log.debug("segment %d is not compacted: %s", load.number, error)
            except OSError as error:
                _log.warning("segment %d cannot be compacted: %s", load.number, error)
                self._pass_over(load.number)
            return 0

    async def seal_above(self, size: int) -> None:
        """Seal the current segment if over `size` bytes of it are live: with them it would not be worth compacting."""
        async with self._turn:
            loads, _ = await self._workers.run(Lane.CARE, self._loads)
            if any(not load.sealed and load.live > size for load in loads):
                await self._workers.run(Lane.DISK, self._carrier.seal)

    def _loads(self) -> tuple[list[SegmentLoad], int]:
        return self._reader.index.loads(), self._carrier.room()

    async def _compact(self, load: SegmentLoad) -> int:
        state = await self._workers.run(Lane.DISK, self._carrier.state, load.number)
        if state is None:
            return 0
        survey = Survey()
        await self._survey(survey, state)
        if load.live + survey.weight > WORTH_SHARE * state.frontier:
            self._pass_over(load.number)
            return 0
        if not state.sealed:
            await self._workers.run(Lane.DISK, self._carrier.seal)
            state = await self._workers.run(Lane.DISK, self._carrier.state, load.number)
            if state is None or not state.sealed:  # not the one that is written to: its end could not be read
                self._pass_over(load.number)
                return 0
            await self._survey(survey, state)
        carried = 0
        number: int | None = 0
        while number is not None:
            blocks, number = await self._workers.run(Lane.CARE, blocks_of, self._reader, state, number)
            carried += await self._carry_all(state, blocks, PIECE_SIZE)
        carried += await self._carry_all(state, survey.others, PIECE_SIZE)
        carried += await self._carry_all(state, survey.claims, _CLAIMS_SIZE)
        return await self._remove(state, carried)

    async def _survey(self, survey: Survey, state: SegmentState) -> None:
        while survey.position < state.frontier:
            await self._workers.run(Lane.CARE, look_through, self._reader, state, survey)

    async def _carry_all(self, state: SegmentState, spots: Spots, size: int) -> int:
        return sum([await self._carry(state, places) for places in spots.pieces(state.number, size)])

    async def _carry(self, state: SegmentState, places: Sequence[Place]) -> int:
        piece = await self._workers.run(Lane.CARE, read_piece, self._reader, state, places)
        carried = 0
        if piece.damaged:
            lost = await self._workers.run(Lane.DISK, self._carrier.quarantine, piece.damaged)
            for block in lost:
                _log.warning("block %s is damaged", format_block_id(block))
        if piece.records:
            carried = await self._workers.run(Lane.DISK, self._carrier.carry, piece.records)
        await asyncio.sleep(piece.size / self._rate)
        return carried

    async def _remove(self, state: SegmentState, carried: int) -> int:
        for _ in range(_PERSIST_ATTEMPTS):
            if await self._workers.run(Lane.DISK, self._carrier.persist):
                break
            await asyncio.sleep(1)
        else:
            return 0  # a reader does not end; a repeat continues here
        removing = asyncio.ensure_future(self._workers.run(Lane.DISK, self._carrier.remove, state.number))
        try:
            await wait_uncancelled(removing)
        finally:
            for lane, reader in self._readers.items():
                await self._workers.run(lane, reader.let_go, state.number)
        if not removing.result():
            _log.warning("segment %d is kept: part of it cannot be read, or its file cannot be removed", state.number)
            self._pass_over(state.number)
            return 0
        return state.frontier - carried

    def _pass_over(self, number: int) -> None:
        self._passed_over[number] = asyncio.get_running_loop().time() + _AGAIN_SECONDS


class Spots:
    """Where records lie in a segment: twelve bytes each, as there may be many thousands."""

    def __init__(self) -> None:
        self._offsets = array("q")
        self._lengths = array("I")

    def add(self, offset: int, length: int) -> None:
        """A record with its payload at `offset`."""
        self._offsets.append(offset)
        self._lengths.append(length)

    def sort(self) -> None:
        """Put them into the order of the disk."""
        offsets, lengths = self._offsets, self._lengths
        if any(map(gt, offsets, islice(offsets, 1, None))):
            order = sorted(range(len(offsets)), key=offsets.__getitem__)
            self._offsets = array("q", map(offsets.__getitem__, order))
            self._lengths = array("I", map(lengths.__getitem__, order))

    def pieces(self, segment: int, size: int) -> Iterator[list[Place]]:
        """Their places, in order, about `size` bytes and at most `PIECE_RECORDS` at a time."""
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


class Survey(Struct):
    """What was found in a segment up to `position` besides blocks: claim parts, and releases and lists of block ids.

    Those that do not count are left out; they will never count again. `weight` are the bytes that the lists come to
    if they are carried over, which are not among the segment's load.
    """

    position: int = SEGMENT_HEADER_SIZE
    weight: int = 0
    claims: Spots = field(default_factory=Spots)
    others: Spots = field(default_factory=Spots)


class Piece(Struct, frozen=True):
    """Some of a segment's records: those that are intact, and those that are damaged."""

    records: list[IntactRecord]
    damaged: list[Damaged]

    @property
    def size(self) -> int:
        """Bytes that were read of payloads."""
        return sum(len(record.payload) for record in self.records)


def look_through(reader: SegmentReader, segment: SegmentState, survey: Survey) -> None:
    """Go on with a survey for a while; `OSError` if the segment's headers cannot be read. Runs on the care lane."""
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
            if record.kind in POINTED:
                signed.append((record.kind, record.id, place))
            elif record.kind in LISTS and (weight := _weight(reader, record, place)):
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


def _weight(reader: SegmentReader, header: RecordHeader, place: Place) -> int:
    """The bytes of what counts in a list of block ids; 0 if nothing does, or it is damaged."""
    payload = reader.verified(place, header.id)
    counting = counting_list(reader.index, IntactRecord(header, payload, place)) if payload is not None else ()
    return record_size(ID_SIZE * len(counting)) if counting else 0


def blocks_of(reader: SegmentReader, segment: SegmentState, behind: int) -> tuple[Spots, int | None]:
    """Blocks that count in a segment, of those numbered above `behind`, in the order of the disk; and the number to go
    on behind, if there may be more. Runs on the care lane."""
    spots = Spots()
    rows = reader.index.lying(segment.number, behind, _SORTED_BLOCKS)
    for _, offset, length in rows:
        if is_possible(Place(segment.number, offset, length)):
            spots.add(offset, length)
    spots.sort()
    return spots, rows[-1][0] if len(rows) == _SORTED_BLOCKS else None


def read_piece(reader: SegmentReader, segment: SegmentState, places: Sequence[Place]) -> Piece:
    """Read the records with their payloads at these places of a segment; `OSError` if a header cannot be read.

    Runs on the care lane. Where there is no genuine header, nothing is read: the segment stays until scrubbing has
    written the block again.
    """
    piece = Piece([], [])
    for place, (head, payload) in zip(places, read_records(reader, places), strict=True):
        if (record := _header(reader, segment, place, head)) is None:
            continue
        if place.length == record.length and blake3(payload).digest() == record.id:
            piece.records.append(IntactRecord(record, payload, place))
            continue
        there = Place(segment.number, place.offset, record.length)
        if (again := reader.verified(there, record.id)) is not None:
            piece.records.append(IntactRecord(record, again, there))
        elif record.kind in POINTED:
            piece.damaged.append((record.kind, record.id, there))
    return piece


def _header(reader: SegmentReader, segment: SegmentState, place: Place, read: bytes) -> RecordHeader | None:
    """The header in front of a payload, from what was read of it or else what is read once more."""
    header, offset = SegmentHeader(segment.number, segment.secret), place.offset - RECORD_HEADER_SIZE
    if (record := decode_record_header(header, offset, read)) is not None or offset < 0:
        return record
    return decode_record_header(header, offset, reader.file(segment.number).read(offset, RECORD_HEADER_SIZE))
