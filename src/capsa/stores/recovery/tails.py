"""Add the records behind a segment's frontier to the index; the module `recovery` gives the reasons."""

from __future__ import annotations

import errno
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct, field

from capsa.core.ids import BlockId
from capsa.core.store.segments import RECORD_HEADER_SIZE, SEGMENT_HEADER_SIZE, RecordKind, SegmentHeader
from capsa.errors import IntegrityError
from capsa.stores.disk import DiskFile
from capsa.stores.index import Applied, Index, SegmentState, value_of
from capsa.stores.log import OpenSegment
from capsa.stores.recovery.discards import Discards
from capsa.stores.scan import FoundRecord, Unreadable, scan
from capsa.stores.tables.queries import Place

_log = logging.getLogger(__name__)
_RECORDS_MAX: Final = 4096
_SIZE_MAX: Final = 4 * 1024 * 1024
"""Bytes of signed values and of ids that are taken in at once: until then they are kept in memory."""
_TORN_MAX: Final = 65_536
_PIECE_SIZE: Final = 1024 * 1024
_NOT_OURS: Final = (errno.EACCES, errno.EPERM, errno.EROFS)


def place_of(segment: SegmentHeader, found: FoundRecord) -> Place:
    """Where a record's payload lies."""
    return Place(segment.number, found.offset + RECORD_HEADER_SIZE, found.header.length)


def applied_of(segment: SegmentHeader, found: FoundRecord) -> Applied:
    """A record as the index takes it; `IntegrityError` if it is nothing that we would have stored."""
    return found.header, place_of(segment, found), value_of(found.header, found.payload)


class Batch(Struct):
    """Records that wait to be taken into the index together."""

    index: Index
    records: list[Applied] = field(default_factory=list)
    size: int = 0

    def add(self, record: Applied, found: FoundRecord) -> None:
        """One more, which was found so."""
        self.records.append(record)
        if found.header.kind is not RecordKind.BLOCK:
            self.size += len(found.payload)

    @property
    def full(self) -> bool:
        """Whether more would take too much memory."""
        return len(self.records) >= _RECORDS_MAX or self.size >= _SIZE_MAX

    def commit(self, segments: Sequence[SegmentState]) -> None:
        """Take them in, with the frontiers behind them."""
        self.index.commit(self.records, segments)
        self.records.clear()
        self.size = 0


class Tail(Struct):
    """What lies behind the frontier of a segment that is not sealed.

    `newest` says that it is the last segment, `whole` that it was synced to its end once, so that what is damaged
    is rot; `late` that records of later segments are in the index already; `doubtful` that what the index does not
    know of it may be in the kernel alone.
    """

    segment: OpenSegment
    newest: bool
    whole: bool
    late: bool
    doubtful: bool
    torn: set[BlockId] = field(default_factory=set)
    """Blocks with a genuine header over wrong bytes: never acknowledged, or acknowledged and lost."""

    def take_in(self, index: Index, discards: Discards, progress: Callable[[int], None]) -> bool:
        """Index the intact records and move the frontier behind the last; whether all is as it should be.

        If so, the newest segment's file ends there, and any other is sealed. Else it is not to be written any more,
        and to be looked at again when the store is opened next.
        """
        segment = self.segment
        start, unreadable = segment.frontier, Unreadable()
        try:
            durable = self._make_durable(unreadable)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            return False
        batch = Batch(index)
        for found in scan(segment.file, segment.header, start, unreadable):
            if found.intact:
                self._take(found, batch, discards)
            elif self.whole and found.header.kind is RecordKind.BLOCK:
                batch.commit([self._state(discards)])
                index.rotten(BlockId(found.header.id), place_of(segment.header, found))
            else:
                self._note_torn(found)
                if not self.newest:
                    index.doubt()
            if batch.full:
                batch.commit([self._state(discards)])
                progress(segment.end - start)
                start = segment.end
        if self.torn:
            batch.commit([self._state(discards)])
            index.miss(self.torn)
        # Not before all of it was taken in: what is sealed is never read again.
        segment.sealed = durable and not self.newest and not unreadable.size
        batch.commit([self._state(discards)])
        progress(segment.end - start)
        if unreadable.size:
            index.doubt()
        segment.frontier = segment.end
        discards.close(segment.state(segment.end))
        return durable and not unreadable.size

    def _take(self, found: FoundRecord, batch: Batch, discards: Discards) -> None:
        """Take in one record, or put it off, or leave out what does not count."""
        segment = self.segment
        with suppress(IntegrityError):
            record = applied_of(segment.header, found)
            match found.header.kind, record[2]:
                case ((RecordKind.DISCARD | RecordKind.BIN), _) if self.late:
                    pass
                case RecordKind.DISCARD, tuple() as blocks:
                    batch.commit([self._state(discards)])
                    batch.index.lapse(blocks, found.header.came)
                    discards.add(segment.header, found.offset)
                case RecordKind.BIN, tuple() as blocks:
                    batch.commit([self._state(discards)])
                    kept = set(batch.index.kept(blocks, found.header.came))
                    unkept = tuple(block for block in blocks if block not in kept)
                    batch.add((record[0], record[1], unkept), found)
                case _:
                    batch.add(record, found)
        segment.end = found.end

    def _note_torn(self, found: FoundRecord) -> None:
        if found.header.kind is RecordKind.BLOCK and len(self.torn) < _TORN_MAX:
            self.torn.add(BlockId(found.header.id))

    def _state(self, discards: Discards) -> SegmentState:
        """What the index may know so far: a discard that has been put off lies behind the frontier."""
        segment = self.segment
        first = discards.first(segment.header.number)
        return SegmentState(
            segment.header.number,
            segment.header.secret,
            segment.end if first is None else first,
            segment.sealed and first is None,
        )

    def _make_durable(self, unreadable: Unreadable) -> bool:
        """Have on the disk what can be read here, and cut what follows the last intact record; False if it is not ours
        to write."""
        segment, file = self.segment, self.segment.file
        try:
            if self.doubtful:
                end = torn = segment.frontier
                for found in scan(file, segment.header, segment.frontier, unreadable):
                    torn = found.end
                    if found.intact:
                        end = found.end
                    else:
                        self._note_torn(found)
                is_known = segment.frontier > SEGMENT_HEADER_SIZE
                _write_again(file, segment.frontier if is_known else 0, end)
                if self.newest and not unreadable.size and segment.length != end:
                    file.truncate(end)  # longer, where only the last record's padding was lost
                    segment.length = end
                    if torn > end:
                        _log.info(
                            "segment %d: an incomplete tail of %d bytes was removed", segment.header.number, torn - end
                        )
            file.sync()  # A killed process may have left records in the kernel only; what is indexed must be durable.
        except OSError as error:
            if error.errno not in _NOT_OURS:
                raise
            return False
        return True


def _write_again(file: DiskFile, start: int, stop: int) -> None:
    """Let the disk have a file's bytes, whatever it is believed to have."""
    stop = min(stop, file.size())
    for offset in range(start, stop, _PIECE_SIZE):
        file.write(offset, [file.read(offset, min(_PIECE_SIZE, stop - offset))])
