"""Read neighbouring records of a segment together: a read costs as much as its first pages.

Nothing is verified here. A caller that finds a wrong record reads it again alone (`SegmentReader.verified`), so that an
unreadable page costs only the records on it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, TypeAlias

from capsa.core.store.segments import RECORD_HEADER_SIZE
from capsa.stores.disk import OVERSTRAINED
from capsa.stores.queries import Place
from capsa.stores.reader import SegmentReader, is_possible

_STRETCH_SIZE: Final = 1024 * 1024
_GAP_MAX: Final = 16 * 1024
"""Bytes between two records that are rather read than skipped."""

Read: TypeAlias = tuple[bytes, bytes]
"""A record's header and payload as they were read, or a part of that; both empty where the disk refused."""


def read_records(reader: SegmentReader, places: Sequence[Place]) -> Iterator[Read]:
    """What lies at places of one segment, in the order given, which should be that of the disk.

    `OSError` if the machine is overstrained.
    """
    for run in _stretches(places):
        start = run[0].offset - RECORD_HEADER_SIZE
        data = _read(reader, run[0].segment, start, _end(run[-1]) - start) if _is_readable(run[0]) else b""
        for place in run:
            at = place.offset - start
            yield data[at - RECORD_HEADER_SIZE : at], data[at : at + place.length]


def _stretches(places: Iterable[Place]) -> Iterator[list[Place]]:
    """Runs of places that lie close together behind each other."""
    run: list[Place] = []
    for place in places:
        if run and not (
            0 <= place.offset - _end(run[-1]) <= _GAP_MAX
            and _end(place) - run[0].offset <= _STRETCH_SIZE
            and _is_readable(run[0])
            and _is_readable(place)
        ):
            yield run
            run = []
        run.append(place)
    if run:
        yield run


def _is_readable(place: Place) -> bool:
    return place.offset >= RECORD_HEADER_SIZE and is_possible(place)


def _end(place: Place) -> int:
    return place.offset + place.length


def _read(reader: SegmentReader, segment: int, start: int, size: int) -> bytes:
    try:
        return reader.file(segment).read(start, size)
    except OSError as error:
        if error.errno in OVERSTRAINED:
            raise
        return b""
