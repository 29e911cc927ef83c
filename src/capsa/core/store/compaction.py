"""Choose the segment that is compacted next."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Sequence
from fractions import Fraction
from typing import Final, Protocol

from capsa.core.batches import batched

WORTH_SHARE: Final = Fraction(1, 2)
"""Segments are compacted when at most this share of them is live, which frees at least a byte for each copied."""
TIGHT_SHARE: Final = Fraction(9, 10)
"""The share that replaces `WORTH_SHARE` on a host that runs full, where space is worth more than the copying."""
CURRENT_SHARE: Final = Fraction(1, 64)
"""The dead data, as a fraction of a full segment, that justifies closing the open segment early to compact it."""
_STEP_OBJECTS: Final = 256
_SMALL_SHARE: Final = 16
"""A bucket object is small enough to be merged if it is this many times smaller than a full segment.

Each storage receipt that the node gives may leave such an object.
"""
_SMALL_MANY: Final = 64


class SegmentUsage(Protocol):
    """The interface of a segment for compaction: its total bytes, its live bytes, and whether it is closed."""

    @property
    def number(self) -> int: ...
    @property
    def size(self) -> int: ...
    @property
    def live(self) -> int: ...
    @property
    def sealed(self) -> bool: ...


def choose[L: SegmentUsage](
    segments: Sequence[L],
    *,
    segment_size: int,
    room: int,
    passed_over: Collection[int] = (),
    live_share: Fraction = WORTH_SHARE,
) -> L | None:
    """Return the segment to compact next; None if none is both worth compacting and fits the free space.

    `room` is the free space in bytes, which must hold the segment's live data. `passed_over` are numbers of segments to
    ignore. A segment is worth compacting if at most `live_share` of it is live.

    The emptiest closed segment comes first, since it needs the least space. If no closed segment is worth compacting,
    the open segment is chosen, and must be closed first, because a small disk may never fill a whole segment.
    """
    possible = [segment for segment in segments if segment.number not in passed_over and segment.live <= room]
    worth = [segment for segment in possible if _share(segment) <= live_share]
    sealed = [segment for segment in worth if segment.sealed]
    others = [
        segment
        for segment in worth
        if not segment.sealed and segment.size - segment.live >= CURRENT_SHARE * segment_size
    ]
    return min(sealed or others, key=lambda segment: (_share(segment), segment.number), default=None)


def _share(segment: SegmentUsage) -> Fraction:
    return Fraction(segment.live, segment.size) if segment.size else Fraction(0)


def choose_objects[L: SegmentUsage](
    objects: Iterable[L], *, segment_size: int, old: Container[int] | None = None
) -> tuple[list[L], bool]:
    """Choose the bucket objects to compact together next. Also return whether the aim is to merge small objects.

    The emptiest come first, and their live data together fills at most one new object.

    If the service bills a minimum storage duration, `old` has the numbers of the objects that are past it. A younger
    object is chosen only if it has no live data: it is billed anyway, and its replacement would be billed on top.
    """
    worth, small = list[L](), list[L]()
    for one in objects:
        if one.live and old is not None and one.number not in old:
            continue
        if one.live <= WORTH_SHARE * one.size:
            worth.append(one)
        elif one.size * _SMALL_SHARE < segment_size:
            small.append(one)
    merging = not worth and len(small) >= _SMALL_MANY
    chosen = small if merging else sorted(worth, key=_share)
    return next(batched(chosen, _STEP_OBJECTS, size_max=segment_size, size=lambda one: one.live), []), merging
