"""Remember millions of things by their hashes, in eight bytes each; a `set` of numbers takes ten times as much."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable
from typing import Final

_BUCKETS: Final = 16_384


class HashSet:
    """A set that keeps no members. Of a million, it mistakes a stranger for one once in 10¹² times or so."""

    def __init__(self) -> None:
        self._buckets = defaultdict[int, bytearray](bytearray)
        self._count = 0

    def add(self, member: Hashable) -> None:
        """Add a member, unless it is there."""
        bucket, mark = _place(member)
        if mark not in (marks := self._buckets[bucket]):
            marks += mark
            self._count += 1

    def __len__(self) -> int:
        return self._count

    def __contains__(self, member: Hashable) -> bool:
        bucket, mark = _place(member)
        return mark in self._buckets.get(bucket, b"")


def _place(member: Hashable) -> tuple[int, bytes]:
    number = hash(member)
    return number % _BUCKETS, number.to_bytes(8, "big", signed=True)
