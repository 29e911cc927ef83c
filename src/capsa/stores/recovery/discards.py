"""Apply the discards that recovery finds: last, and only to blocks that nothing keeps (see the module `recovery`).

Until they have counted, they lie behind the frontiers of their segments, so that a recovery that is interrupted meets
them again.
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
from capsa.stores.index import Applied, Index, SegmentState, value_of
from capsa.stores.log import segment_name
from capsa.stores.tables.queries import Place

_RECORDS_MAX: Final = 1_000_000
"""Discards that are remembered until the end; those beyond do not count."""


class _InSegment(Struct):
    header: SegmentHeader
    first: int
    offsets: list[int] = field(default_factory=list)
    state: SegmentState | None = None


class Discards(Struct):
    """Where the discards lie that were put off, by segment; not what they say."""

    _segments: dict[int, _InSegment] = field(default_factory=dict)
    _count: int = 0

    def add(self, segment: SegmentHeader, offset: int) -> None:
        """Put off the discard whose header is at `offset`."""
        here = self._segments.setdefault(segment.number, _InSegment(segment, offset))
        if self._count < _RECORDS_MAX:
            here.offsets.append(offset)
            self._count += 1

    def first(self, segment: int) -> int | None:
        """Where the first one of a segment lies."""
        here = self._segments.get(segment)
        return here.first if here is not None else None

    def close(self, state: SegmentState) -> None:
        """All of a segment was read; `state` is what the index is to know of it once its discards have counted."""
        if state.number in self._segments:
            self._segments[state.number].state = state

    def apply(self, disk: Disk, folder: str, index: Index) -> None:
        """Let them count, once everything else was taken in."""
        for number, here in self._segments.items():
            states = [here.state] if here.state is not None else []
            with suppress(OSError):  # what cannot be read any more does not count
                file = disk.open(segment_name(folder, number))
                try:
                    for offset in here.offsets:
                        if (record := _read(file, here.header, offset)) is not None:
                            _count(index, record)
                finally:
                    file.close()
            index.commit([], states)
        self._segments.clear()


def _read(file: DiskFile, segment: SegmentHeader, offset: int) -> Applied | None:
    header = decode_record_header(segment, offset, file.read(offset, RECORD_HEADER_SIZE))
    if header is None or header.kind is not RecordKind.DISCARD:
        return None
    payload = file.read(offset + RECORD_HEADER_SIZE, header.length)
    if blake3(payload).digest() != header.id:
        return None
    with suppress(IntegrityError):
        return header, Place(segment.number, offset + RECORD_HEADER_SIZE, header.length), value_of(header, payload)
    return None


def _count(index: Index, record: Applied) -> None:
    """Let a discard count for those blocks only that lie before it and that nothing keeps as of when it was judged."""
    header, place, value = record
    blocks: Sequence[BlockId] = value if isinstance(value, tuple) else ()
    kept = set(index.kept(blocks, header.came))
    forgotten = []
    for block in blocks:
        lies = index.place(block)
        if block not in kept and lies is not None and (lies.segment, lies.offset) < (place.segment, place.offset):
            forgotten.append(block)
    index.commit([(header, place, tuple(forgotten))], [])
