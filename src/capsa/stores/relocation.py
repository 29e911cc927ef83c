"""Move the live records of a segment to the end of the log, so that its file can be removed.

This runs on the disk lane, so no other write can come between checking that a record is live and moving it. A block, a
claim part or a release is live if the index points to it. A hold record is live for the blocks that are still pending
for its claim, and is rewritten with their original times. Claim parts that protect nothing are dropped.

A moved record ends up after newer records, so a rebuild of the index replays them in a different order:

- Replaying a moved record would take its blocks out of the bin. So a new bin record follows it, with the original
  times, for the blocks that are in the bin now. Any record that takes them out later comes after that one.
- Deletion records are not moved. If an older copy of a deleted block still exists, a rebuilt index knows the block
  again, and garbage collection deletes it once more. If the block was put again, its new record is the live one.

The clock is not trusted: a claim part that ever had a retention period is dropped only by a confirmed time.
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
from capsa.stores.index import Index, SegmentState, decode_payload
from capsa.stores.log import SegmentLog, segment_name
from capsa.stores.reserve import Reserve
from capsa.stores.tables.queries import Place, Queries
from capsa.stores.tables.schema import ERRORS

_log = logging.getLogger(__name__)

INDEXED_KINDS: Final = frozenset({RecordKind.BLOCK, RecordKind.CLAIM, RecordKind.RELEASE})
"""Kinds of records that the index points to."""
ID_LIST_KINDS: Final = frozenset({RecordKind.HOLD, RecordKind.BIN})
"""The kinds of records that list block ids, and whose live entries compaction copies."""

DamagedRecord: TypeAlias = tuple[RecordKind, bytes, Place]
"""The kind, id and location of an indexed record whose payload is damaged."""


@dataclass(frozen=True, slots=True)
class IntactRecord:
    """A record whose payload was verified against its id, together with the payload's location."""

    header: RecordHeader
    payload: bytes = field(repr=False)
    place: Place


class RecordMover:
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
        """Return a segment's entry in the index; None if it has none."""
        return self._index.segment(number)

    def seal(self) -> None:
        """Close the active segment to further writes, and record that in the index."""
        with self._guarded_write():
            if states := self._log.seal():
                self._move([], states)

    def room(self) -> int:
        """Return the bytes available for copying records: the free disk space plus the reserve. Thread-safe."""
        return self._disk.space()[0] + self._reserve.held

    def relocate(self, records: Sequence[IntactRecord]) -> int:
        """Copy the live ones among a segment's records durably to the end of the log, and return the bytes written.

        After `NoSpaceError`, nothing has changed. Any other failure makes the store read-only, as a failed put does.
        """
        self._reserve.release_held_if_low()
        return self._reserve.retrying(self._relocate, records)

    def _relocate(self, records: Sequence[IntactRecord]) -> int:
        with self._guarded_write():
            moving = self._live_records(records)
            spent = set(self._index.spent_parts([r.header.id for r in moving if r.header.kind is RecordKind.CLAIM], 0))
            moving = [r for r in moving if r.header.kind is not RecordKind.CLAIM or r.header.id not in spent]
            fresh: list[tuple[RecordHeader, Buffer]] = [(record.header, record.payload) for record in moving]
            for record in records:
                if record.header.kind is RecordKind.HOLD:
                    fresh += _lists(RecordKind.HOLD, live_list_entries(self._index, record), record.header.claim)
            naming = [*moving, *(record for record in records if record.header.kind in ID_LIST_KINDS)]
            named = list(dict.fromkeys(block for record in naming for block in _ids(record)))
            fresh += _lists(RecordKind.BIN, self._index.in_bin(named))
            if fresh:
                places, states = self._log.append(fresh)
                moves = [(r.header.kind, r.header.id, r.place, new) for r, new in zip(moving, places, strict=False)]
                self._move(moves, states)
            if spent:
                self._index.drop_parts(list(spent))
            return sum(record_size(header.length) for header, _ in fresh)

    def drop_spent_parts(self, digests: Sequence[bytes], retention_time: float) -> None:
        """Remove those of the given claim parts from the index that protect nothing at a confirmed Unix time.

        Their records then count as dead, so that a segment which has little else is compacted.
        """
        with self._guarded_write():
            self._index.drop_parts(self._index.spent_parts(digests, retention_time))

    def persist(self) -> bool:
        """Checkpoint the index, so that it survives power loss. Returns False if this must be tried again later."""
        with self._guarded_write():
            return self._index.persist()

    def remove(self, number: int) -> bool:
        """Delete a sealed segment's file unless it still has live records, and return whether it was deleted.

        Call `persist` first. Otherwise, a power failure could roll the index back to a state that needs the file.
        """
        with self._guarded_write():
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

    def quarantine(self, damaged: Sequence[DamagedRecord]) -> list[BlockId]:
        """Mark records as damaged if the index still points to the given locations, and return the affected blocks.

        A damaged claim part or release stays in effect, and is written again when a caller next supplies it.
        """
        self._reserve.release_held_if_low()
        return self._reserve.retrying(self._quarantine, damaged)

    def _quarantine(self, damaged: Sequence[DamagedRecord]) -> list[BlockId]:
        with self._guarded_write():
            blocks = [(BlockId(identifier), place) for kind, identifier, place in damaged if kind is RecordKind.BLOCK]
            counting = [block for block, place in blocks if self._index.place(block) == place]
            if counting:
                self._index.quarantine(counting)
            if signed := [record for record in damaged if record[0] is not RecordKind.BLOCK]:
                self._index.lose(signed)
            return counting

    def _live_records(self, records: Sequence[IntactRecord]) -> list[IntactRecord]:
        pointed = [record for record in records if record.header.kind in INDEXED_KINDS]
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
    def _guarded_write(self) -> Iterator[None]:
        """Check that the store's files are in place, and convert the body's errors as `Committer.commit` does.

        A full disk raises `NoSpaceError`. Any other disk or database error makes the store read-only.
        """
        try:
            self._guard.check({})
            yield
        except apsw.FullError as error:
            raise NoSpaceError("The disk is full.", "Free some space on it.") from error
        except (OSError, *ERRORS) as error:
            raise self._log.fail(error) from error


def live_list_entries(index: Queries, record: IntactRecord) -> list[tuple[BlockId, int]]:
    """Return the entries of a log record's block list that still apply, and that compaction must therefore keep.

    The record lists blocks that await their claim (pin), or that are in the bin. Each entry is a block and the Unix
    time since which that is so.
    """
    if record.header.kind is RecordKind.HOLD:
        return index.held(ClaimId(record.header.claim), _ids(record))
    return index.in_bin(_ids(record))


def _ids(record: IntactRecord) -> Sequence[BlockId]:
    """Return the ids of the blocks that a record contains or refers to."""
    if record.header.kind is RecordKind.BLOCK:
        return (BlockId(record.header.id),)
    try:
        value = decode_payload(record.header, record.payload)
    except IntegrityError:
        # The payload matches its hash but cannot be parsed, so it refers to no blocks.
        return ()
    if isinstance(value, ClaimPart):
        return [block for block, _, _ in value.blocks]
    return value if isinstance(value, tuple) else ()


def _lists(
    kind: RecordKind, blocks: Sequence[tuple[BlockId, int]], claim: bytes = NO_CLAIM
) -> Iterator[tuple[RecordHeader, Buffer]]:
    """Yield the (header, payload) log records by which compaction preserves that blocks await a claim or are in the
    bin.

    `kind` says which of the two. Each block is paired with the Unix time since which that is so, and the records are
    grouped by that time.
    """
    for came, some in groupby(sorted(blocks, key=lambda pair: pair[1]), key=lambda pair: pair[1]):
        for identifier, packed, _ in id_lists([block for block, _ in some]):
            yield RecordHeader(kind, len(packed), identifier, claim, came), packed
