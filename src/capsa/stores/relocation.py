"""Move the live records of a segment to the end of the log, so that its file can be removed.

Runs on the disk lane, where nothing else writes: what counts is judged by what is committed, and moved, within one
job. A block, a claim part or a release counts where the index points to it. A hold counts for the blocks that are
still pending under its claim, and is written again with when they came under it. Claim parts that keep nothing are
dropped. What is moved comes to lie behind younger records, which an index that is rebuilt meets first; so

* whatever the carried records name and lies in the bin is laid into it again behind them, since when it was. Those
  that were taken out of it are not in it when that is judged, and records that take them out are behind by then.
* that blocks were forgotten is not carried over. If an older record of such a block is still there, a rebuilt index
  knows the block again; nothing keeps it, and it is collected anew. If the block came again, its new record counts.

No clock is trusted: a claim part that ever had retention is never dropped, whatever time it seems to be.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import groupby
from typing import Final, TypeAlias

import apsw

from capsa.core.claims import ClaimPart
from capsa.core.ids import BlockId, Buffer, ClaimId
from capsa.core.store.segments import NO_CLAIM, RecordHeader, RecordKind, record_size
from capsa.errors import IntegrityError, NoSpaceError
from capsa.stores.commit import id_lists
from capsa.stores.disk import Disk
from capsa.stores.guard import FileGuard
from capsa.stores.index import Index, SegmentState, value_of
from capsa.stores.log import SegmentLog, segment_name
from capsa.stores.reserve import Reserve
from capsa.stores.tables.queries import Place, Queries
from capsa.stores.tables.schema import ERRORS

_log = logging.getLogger(__name__)

POINTED: Final = frozenset({RecordKind.BLOCK, RecordKind.CLAIM, RecordKind.RELEASE})
"""Kinds of records that the index points to."""
LISTS: Final = frozenset({RecordKind.HOLD, RecordKind.BIN})
"""Kinds of lists of block ids that are carried over as far as they still count."""

Damaged: TypeAlias = tuple[RecordKind, bytes, Place]
"""Kind and id of a record to which the index points, and where its payload turned out wrong."""


@dataclass(frozen=True, slots=True)
class IntactRecord:
    """An intact record of a segment: header, payload, and where the payload lies."""

    header: RecordHeader
    payload: bytes = field(repr=False)
    place: Place


class Carrier:
    """Moves records to the end of the log, and removes what is left of their segments."""

    def __init__(
        self, disk: Disk, folder: str, log: SegmentLog, index: Index, reserve: Reserve, guard: FileGuard
    ) -> None:
        self._guard = guard
        self._disk = disk
        self._folder = folder
        self._log = log
        self._index = index
        self._reserve = reserve

    def state(self, number: int) -> SegmentState | None:
        """A segment as the index knows it."""
        return self._index.segment(number)

    def seal(self) -> None:
        """Append no more to the segment that is written to."""
        with self._failing():
            if states := self._log.seal():
                self._move([], states)

    def room(self) -> int:
        """Bytes that can be carried over: what is free, and what the reserve holds. From any lane."""
        return self._disk.space()[0] + self._reserve.held

    def carry(self, records: Sequence[IntactRecord]) -> int:
        """Append again, durably, what still counts of one segment's records; the bytes that it takes there.

        `NoSpaceError`, and everything is as it was; other failures turn the store read-only, as those of a put do.
        """
        self._reserve.ease()
        return self._reserve.retrying(self._carry, records)

    def _carry(self, records: Sequence[IntactRecord]) -> int:
        with self._failing():
            moving = self._counting(records)
            spent = set(self._index.spent_parts([r.header.id for r in moving if r.header.kind is RecordKind.CLAIM], 0))
            moving = [r for r in moving if r.header.kind is not RecordKind.CLAIM or r.header.id not in spent]
            fresh: list[tuple[RecordHeader, Buffer]] = [(record.header, record.payload) for record in moving]
            for record in records:
                if record.header.kind is RecordKind.HOLD:
                    fresh += _lists(RecordKind.HOLD, counting_list(self._index, record), record.header.claim)
            naming = [*moving, *(record for record in records if record.header.kind in LISTS)]
            named = list(dict.fromkeys(block for record in naming for block in _ids(record)))
            fresh += _lists(RecordKind.BIN, self._index.in_bin(named))
            if fresh:
                places, states = self._log.append(fresh)
                moves = [(r.header.kind, r.header.id, r.place, new) for r, new in zip(moving, places, strict=False)]
                self._move(moves, states)
            if spent:
                self._index.drop_parts(list(spent))
            return sum(record_size(header.length) for header, _ in fresh)

    def persist(self) -> bool:
        """Have the index survive power loss as it is; False where that has to be tried again."""
        with self._failing():
            return self._index.persist()

    def remove(self, number: int) -> bool:
        """Remove a segment's file; False, and nothing is done, if anything in it still counts.

        The index must have persisted since nothing does: else it could fall back, and miss the file.
        """
        with self._failing():
            load = next((load for load in self._index.loads() if load.number == number), None)
            if load is None or load.live or not load.sealed:
                return False
            try:
                with suppress(FileNotFoundError):
                    self._disk.remove(segment_name(self._folder, number))
                self._disk.sync_folder(self._folder)
            except OSError as error:
                _log.warning("segment %d cannot be removed: %s", number, error)
                return False
            return self._index.drop_segment(number)

    def quarantine(self, damaged: Sequence[Damaged]) -> list[BlockId]:
        """Take out of service what is wrong at a place, where that place still counts; which blocks that were.

        A damaged claim part or release still holds, and is written again when a caller brings it again.
        """
        self._reserve.ease()
        return self._reserve.retrying(self._quarantine, damaged)

    def _quarantine(self, damaged: Sequence[Damaged]) -> list[BlockId]:
        with self._failing():
            blocks = [(BlockId(identifier), place) for kind, identifier, place in damaged if kind is RecordKind.BLOCK]
            counting = [block for block, place in blocks if self._index.place(block) == place]
            if counting:
                self._index.quarantine(counting)
            if signed := [record for record in damaged if record[0] is not RecordKind.BLOCK]:
                self._index.lose(signed)
            return counting

    def _counting(self, records: Sequence[IntactRecord]) -> list[IntactRecord]:
        pointed = [record for record in records if record.header.kind in POINTED]
        if not pointed:
            return []
        asked = [(record.header.kind, record.header.id, record.place.offset) for record in pointed]
        live = self._index.live(pointed[0].place.segment, asked)
        return [record for record, counts in zip(pointed, live, strict=True) if counts]

    def _move(self, moves: Sequence[tuple[RecordKind, bytes, Place, Place]], states: Sequence[SegmentState]) -> None:
        try:
            self._index.move(moves, states)
        except apsw.FullError:
            self._log.undo()
            raise
        self._log.commit()

    @contextmanager
    def _failing(self) -> Iterator[None]:
        """Say what a failure means, as `Committer.commit` does. In a store that was replaced, nothing is touched."""
        try:
            self._guard.check({})
            yield
        except apsw.FullError as error:
            raise NoSpaceError("The disk is full.", "Free some space on it.") from error
        except (OSError, *ERRORS) as error:
            raise self._log.fail(error) from error


def counting_list(index: Queries, record: IntactRecord) -> list[tuple[BlockId, int]]:
    """What still counts of a list of block ids, and since when (Unix seconds)."""
    if record.header.kind is RecordKind.HOLD:
        return index.held(ClaimId(record.header.claim), _ids(record))
    return index.in_bin(_ids(record))


def _ids(record: IntactRecord) -> Sequence[BlockId]:
    """The blocks that a record names."""
    if record.header.kind is RecordKind.BLOCK:
        return (BlockId(record.header.id),)
    try:
        value = value_of(record.header, record.payload)
    except IntegrityError:
        return ()  # intact, but nothing that we would have stored
    if isinstance(value, ClaimPart):
        return [block for block, _, _ in value.blocks]
    return value if isinstance(value, tuple) else ()


def _lists(
    kind: RecordKind, blocks: Sequence[tuple[BlockId, int]], claim: bytes = NO_CLAIM
) -> Iterator[tuple[RecordHeader, Buffer]]:
    """Records that list blocks, each with the Unix time that the record is to say."""
    for came, some in groupby(sorted(blocks, key=lambda pair: pair[1]), key=lambda pair: pair[1]):
        for identifier, packed, _ in id_lists([block for block, _ in some]):
            yield RecordHeader(kind, len(packed), identifier, claim, came), packed
