"""Index the records that follow a segment's last commit. `capsa.stores.recovery.startup` explains the rules."""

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
from capsa.stores.index import DecodedRecord, Index, SegmentState, decode_payload
from capsa.stores.log import OpenSegment
from capsa.stores.recovery.discards import DeferredDiscards
from capsa.stores.scan import FoundRecord, UnreadableBytes, scan
from capsa.stores.tables.queries import Place

_log = logging.getLogger(__name__)
_RECORDS_MAX: Final = 4096
_SIZE_MAX: Final = 4 * 1024 * 1024
"""The maximum bytes of metadata records that crash recovery buffers before it writes them to the index.

These records are claim parts, releases and id lists.
"""
_TORN_MAX: Final = 65_536
_PIECE_SIZE: Final = 1024 * 1024
_READ_ONLY_ERRORS: Final = (errno.EACCES, errno.EPERM, errno.EROFS)


def place_of(segment: SegmentHeader, found: FoundRecord) -> Place:
    """Return the location of a scanned record's payload."""
    return Place(segment.number, found.offset + RECORD_HEADER_SIZE, found.header.length)


def decode_found_record(segment: SegmentHeader, found: FoundRecord) -> DecodedRecord:
    """Decode a scanned record into the form that `Index.commit` takes. Raises `IntegrityError` if it is invalid."""
    return found.header, place_of(segment, found), decode_payload(found.header, found.payload)


class Batch(Struct):
    """Records that wait to be taken into the index together."""

    index: Index
    records: list[DecodedRecord] = field(default_factory=list)
    size: int = 0

    def add(self, record: DecodedRecord, found: FoundRecord) -> None:
        """Add a decoded record to the batch. `found` is the same record as the scan returned it."""
        self.records.append(record)
        if found.header.kind is not RecordKind.BLOCK:
            self.size += len(found.payload)

    @property
    def full(self) -> bool:
        """Whether the batch has reached its memory limit, and should be committed."""
        return len(self.records) >= _RECORDS_MAX or self.size >= _SIZE_MAX

    def commit(self, segments: Sequence[SegmentState]) -> None:
        """Write the collected records and the given segment states to the index, and empty the batch."""
        self.index.commit(self.records, segments)
        self.records.clear()
        self.size = 0


class Tail(Struct):
    """The part of an unsealed segment that follows its last commit, and that recovery must index."""

    segment: OpenSegment
    newest: bool
    """Whether this is the last segment of the log."""
    whole: bool
    """Whether the segment was once synced to its end, so that any damage is bit rot and not a torn write."""
    late: bool
    """Whether records of later segments are already in the index."""
    doubtful: bool
    """Whether the segment file's last records may exist only in the kernel's cache, and so must be written again."""
    torn: set[BlockId] = field(default_factory=set)
    """The blocks with a valid header but a wrong payload. They were either never acknowledged, or are damaged."""

    def index_records(self, index: Index, discards: DeferredDiscards, progress: Callable[[int], None]) -> bool:
        """Recover the intact records at the end of a segment file that the block index lacks, and index them.

        Returns whether all of that end was readable and is now durable. If so, the newest segment is truncated after
        its last record, and any other segment is sealed. Otherwise, the segment must not be written to, and is examined
        again when the store is next opened. Deletion records are collected in `discards`, to be applied later.
        """
        segment = self.segment
        start, unreadable = segment.frontier, UnreadableBytes()
        try:
            durable = self._make_durable(unreadable)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            return False
        batch = Batch(index)
        for found in scan(segment.file, segment.header, start, unreadable):
            if found.intact:
                self._index_record(found, batch, discards)
            elif self.whole and found.header.kind is RecordKind.BLOCK:
                batch.commit([self._state(discards)])
                index.mark_damaged_at(BlockId(found.header.id), place_of(segment.header, found))
            else:
                self._note_torn(found)
                if not self.newest:
                    index.suspect_lost_claims()
            if batch.full:
                batch.commit([self._state(discards)])
                progress(segment.end - start)
                start = segment.end
        if self.torn:
            batch.commit([self._state(discards)])
            index.mark_missing(self.torn)
        # The segment is only sealed once all its records are indexed, because a sealed tail is never read again.
        segment.sealed = durable and not self.newest and not unreadable.size
        batch.commit([self._state(discards)])
        progress(segment.end - start)
        if unreadable.size:
            index.suspect_lost_claims()
        segment.frontier = segment.end
        discards.close(segment.state(segment.end))
        return durable and not unreadable.size

    def _index_record(self, found: FoundRecord, batch: Batch, discards: DeferredDiscards) -> None:
        """Add one intact record to the batch. Deletions are deferred, and invalid or outdated records are skipped."""
        segment = self.segment
        with suppress(IntegrityError):
            record = decode_found_record(segment.header, found)
            match found.header.kind, record[2]:
                case ((RecordKind.DISCARD | RecordKind.BIN), _) if self.late:
                    pass
                case RecordKind.DISCARD, tuple() as blocks:
                    batch.commit([self._state(discards)])
                    batch.index.expire(blocks, found.header.came)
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

    def _state(self, discards: DeferredDiscards) -> SegmentState:
        """Return the recovery progress to save in the index: up to which offset this segment file is indexed.

        The offset stops at the first deletion record that has not been applied yet (`discards`).
        """
        segment = self.segment
        first = discards.first(segment.header.number)
        return SegmentState(
            segment.header.number,
            segment.header.secret,
            segment.end if first is None else first,
            segment.sealed and first is None,
        )

    def _make_durable(self, unreadable: UnreadableBytes) -> bool:
        """Rewrite and sync the unindexed end of a segment file after a crash, and cut off a partly written record.

        Returns False if the file is not writable.
        """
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
                    # This extends the file if only the last record's padding was lost.
                    file.truncate(end)
                    segment.length = end
                    if torn > end:
                        _log.info(
                            "segment %d: an incomplete tail of %d bytes was removed", segment.header.number, torn - end
                        )
            file.sync()  # A killed process may have left records in the kernel only; what is indexed must be durable.
        except OSError as error:
            if error.errno not in _READ_ONLY_ERRORS:
                raise
            return False
        return True


def _write_again(file: DiskFile, start: int, stop: int) -> None:
    """Rewrite a byte range in place, so that the next sync writes it even if the kernel considers it clean."""
    stop = min(stop, file.size())
    for offset in range(start, stop, _PIECE_SIZE):
        file.write(offset, [file.read(offset, min(_PIECE_SIZE, stop - offset))])
