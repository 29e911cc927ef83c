"""Remember millions of things by their hashes, in eight bytes each; a `set` of numbers takes ten times as much."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable
from typing import Final

_BUCKETS: Final = 16_384
_NEWEST_MAX: Final = 16_384
"""The number of recent hashes that are kept in a plain set. It is faster than the buckets, and takes a megabyte."""


class HashSet:
    """A compact set that stores only 64-bit hashes. With a million items, about one lookup in 10¹² is falsely true."""

    def __init__(self) -> None:
        self._buckets = defaultdict[int, bytearray](bytearray)
        self._newest = set[int]()
        self._count = 0

    def add(self, member: Hashable) -> None:
        """Add a member, unless it is there."""
        if member in self:
            return
        self._newest.add(hash(member))
        self._count += 1
        if len(self._newest) == _NEWEST_MAX:
            for number in self._newest:
                self._buckets[number % _BUCKETS] += _mark(number)
            self._newest.clear()

    def __len__(self) -> int:
        return self._count

    def __contains__(self, member: Hashable) -> bool:
        if (number := hash(member)) in self._newest:
            return True
        marks = self._buckets.get(number % _BUCKETS)
        return marks is not None and _mark(number) in marks


def _mark(number: int) -> bytes:
    return number.to_bytes(8, "big", signed=True)
