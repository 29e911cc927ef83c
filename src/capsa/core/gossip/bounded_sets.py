"""Bounded sets that converge: all nodes end up with the same values, in whatever order they arrived.

If there is no room for all values, those with the lowest digests stay. So when two nodes compare their sets, either
these are the same, or one node gains a value with a lower digest than all that it loses: every exchange ends.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from msgspec import Struct


class Item(Struct, frozen=True):
    """A value by its digest, its size in bytes, and the account that the size counts for."""

    digest: bytes
    account: bytes
    size: int


def fitting(items: Iterable[Item], *, account_size_max: int, size_max: int) -> set[bytes]:
    """Return the digests of the values that stay, when no account and not all together may have more bytes."""
    taken: Counter[bytes] = Counter()
    together = 0
    stay: set[bytes] = set()
    for item in sorted(items, key=lambda item: item.digest):
        if taken[item.account] + item.size <= account_size_max and together + item.size <= size_max:
            taken[item.account] += item.size
            together += item.size
            stay.add(item.digest)
    return stay
