"""Choose the segment that is compacted next."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Sequence
from fractions import Fraction
from typing import Final, Protocol, TypeVar

from capsa.core.batches import batched

WORTH_SHARE: Final = Fraction(1, 2)
"""Segments are compacted when at most this share of them is live, which frees at least a byte for each copied."""
CURRENT_SHARE: Final = Fraction(1, 64)
"""The current segment is ended early only if at least this share of a full one is dead."""
_STEP_OBJECTS: Final = 256
_SMALL_SHARE: Final = 16
"""An object is small below this part of a segment. Each receipt may leave one."""
_SMALL_MANY: Final = 64


class SegmentUsage(Protocol):
    """The use of a segment, in bytes: `size` in all, `live` of them in records that still count."""

    @property
    def number(self) -> int: ...
    @property
    def size(self) -> int: ...
    @property
    def live(self) -> int: ...
    @property
    def sealed(self) -> bool: ...


L = TypeVar("L", bound=SegmentUsage)


def choose(segments: Sequence[L], *, segment_size: int, room: int, passed_over: Collection[int] = ()) -> L | None:
    """Return the segment to compact next; None if none is worth it and its live part fits into `room` bytes.

    `passed_over` are numbers of segments to ignore.

    The emptiest sealed segment comes first, since it needs least room: on a full disk, those without live records go
    first. If no sealed one is worth it, the current segment is chosen, to be sealed first: a small disk may never see a
    full one of `segment_size` bytes.
    """
    possible = [segment for segment in segments if segment.number not in passed_over and segment.live <= room]
    worth = [segment for segment in possible if _share(segment) <= WORTH_SHARE]
    sealed = [segment for segment in worth if segment.sealed]
    others = [
        segment
        for segment in worth
        if not segment.sealed and segment.size - segment.live >= CURRENT_SHARE * segment_size
    ]
    return min(sealed or others, key=lambda segment: (_share(segment), segment.number), default=None)


def _share(segment: SegmentUsage) -> Fraction:
    return Fraction(segment.live, segment.size) if segment.size else Fraction(0)


def choose_objects(
    objects: Iterable[L], *, segment_size: int, old: Container[int] | None = None
) -> tuple[list[L], bool]:
    """Return the objects of a bucket to compact together next, and whether that is for being many small ones.

    The emptiest come first. What counts in all of them fills one new object at most.

    If the service bills a minimum storage duration, `old` has the numbers of the objects that are past it. A younger
    object is chosen only if nothing in it counts: it is billed anyway, and its replacement would be billed on top.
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
