"""Defer the deletion records that a store's recovery finds in its log until all other records are indexed.

They then only delete blocks that nothing protects; `capsa.stores.recovery.startup` gives the reasons. The offset up to
which a segment counts as indexed does not advance past a deferred record, so an interrupted recovery finds that record
again.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from blake3 import blake3
from msgspec import Struct, field

from capsa.core.ids import BlockId
from capsa.core.store.segments import RECORD_HEADER_SIZE, RecordKind, SegmentHeader, decode_record_header
from capsa.errors import IntegrityError
from capsa.stores.disk import Disk, DiskFile
from capsa.stores.index import DecodedRecord, Index, SegmentState, decode_payload
from capsa.stores.log import segment_name
from capsa.stores.tables.queries import Place

_RECORDS_MAX: Final = 1_000_000
"""The maximum number of deletion records that one recovery defers. Any further ones are ignored."""


class _SegmentDiscards(Struct):
    header: SegmentHeader
    first: int
    offsets: list[int] = field(default_factory=list)
    state: SegmentState | None = None


class DeferredDiscards(Struct):
    """The locations of the deletion records that recovery has deferred. Their content is read again at the end."""

    _segments: dict[int, _SegmentDiscards] = field(default_factory=dict)
    _count: int = 0

    def add(self, segment: SegmentHeader, offset: int) -> None:
        """Defer the deletion record whose header is at `offset` in a segment."""
        here = self._segments.setdefault(segment.number, _SegmentDiscards(segment, offset))
        if self._count < _RECORDS_MAX:
            here.offsets.append(offset)
            self._count += 1

    def first(self, segment: int) -> int | None:
        """Return the offset of a segment's first deferred deletion record; None if it has none."""
        here = self._segments.get(segment)
        return here.first if here is not None else None

    def close(self, state: SegmentState) -> None:
        """Remember the final state of a fully scanned segment, to be stored once its deletions are applied."""
        if state.number in self._segments:
            self._segments[state.number].state = state

    def apply(self, disk: Disk, folder: str, index: Index) -> None:
        """Apply the deferred deletion records to the index. Call this after all other records are indexed."""
        for number, here in self._segments.items():
            states = [here.state] if here.state is not None else []
            # Deletion records that have become unreadable are skipped. At worst, their blocks are collected again.
            with suppress(OSError):
                file = disk.open(segment_name(folder, number))
                try:
                    for offset in here.offsets:
                        if (record := _read(file, here.header, offset)) is not None:
                            _apply_discard(index, record)
                finally:
                    file.close()
            index.commit([], states)
        self._segments.clear()


def _read(file: DiskFile, segment: SegmentHeader, offset: int) -> DecodedRecord | None:
    header = decode_record_header(segment, offset, file.read(offset, RECORD_HEADER_SIZE))
    if header is None or header.kind is not RecordKind.DISCARD:
        return None
    payload = file.read(offset + RECORD_HEADER_SIZE, header.length)
    if blake3(payload).digest() != header.id:
        return None
    with suppress(IntegrityError):
        return (
            header,
            Place(segment.number, offset + RECORD_HEADER_SIZE, header.length),
            decode_payload(header, payload),
        )
    return None


def _apply_discard(index: Index, record: DecodedRecord) -> None:
    """Apply a deletion record, but only to blocks that precede it in the log and were unprotected at its timestamp."""
    header, place, value = record
    blocks: Sequence[BlockId] = value if isinstance(value, tuple) else ()
    kept = set(index.kept(blocks, header.came))
    forgotten = []
    for block in blocks:
        lies = index.place(block)
        if block not in kept and lies is not None and (lies.segment, lies.offset) < (place.segment, place.offset):
            forgotten.append(block)
    index.commit([(header, place, tuple(forgotten))], [])
