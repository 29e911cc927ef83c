"""Tell which keys of a catalog may have changed since an earlier snapshot, without reading its leaves.

Entries are only ever added to a catalog, so what an unchanged leaf holds did not change. Which leaves there were is
noted in a file beside the home that can be thrown away: without it all is compared.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable
from typing import Final, Protocol

from capsa.client.catalog.contents import Contents
from capsa.core.catalog.scan import KeyRange
from capsa.core.snapshots.listing import pages_of

_NAME_SIZE: Final = 8
"""Bytes of a leaf's id that are noted: two of a million leaves have the same once in thirty million catalogs."""


class Notes(Protocol):
    """What a home noted for its next snapshot, each under a name."""

    def read(self, name: str) -> bytes:
        """Return what was noted last; nothing if that is lost."""
        ...

    def write(self, name: str, data: bytes) -> None:
        """Note something; if that fails, it is lost."""
        ...


class ChangedKeys:
    """The ranges of keys in which a catalog may have changed."""

    def __init__(self, ranges: Iterable[KeyRange]) -> None:
        self._ranges: list[KeyRange] = []
        for keys in sorted(ranges, key=lambda one: one.low):
            if self._ranges and _reaches(self._ranges[-1], keys.low):
                last = self._ranges.pop()
                self._ranges.append(KeyRange(last.low, _later(last.high, keys.high)))
            else:
                self._ranges.append(keys)

    def within(self, keys: KeyRange) -> bool:
        """Whether any lie in this range."""
        place = len(self._ranges) if keys.high is None else bisect_left(self._ranges, keys.high, key=lambda r: r.low)
        return place > 0 and _reaches(self._ranges[place - 1], keys.low, equal=False)


def _reaches(keys: KeyRange, key: str, *, equal: bool = True) -> bool:
    return keys.high is None or keys.high > key or (equal and keys.high == key)


def _later(one: str | None, other: str | None) -> str | None:
    return None if one is None or other is None else max(one, other)


async def find_changed(contents: Contents, seen: bytes) -> tuple[ChangedKeys, bytes]:
    """Return where a catalog may differ from the one whose leaves were `seen`, and what to note of this one."""
    before = {seen[place : place + _NAME_SIZE] for place in range(0, len(seen), _NAME_SIZE)}
    ranges: list[KeyRange] = []
    names: list[bytes] = []
    for root in contents.roots.values():
        leaves, _ = await contents.drive(pages_of(root))
        for place, leaf in enumerate(leaves):
            name = leaf.child.page.id[:_NAME_SIZE]
            names.append(name)
            if name not in before:
                high = None if leaf.below is None else leaf.below[0] + "\0"  # the key there may lie in both
                ranges.append(KeyRange(leaf.child.key if place else "", high))
    return ChangedKeys(ranges), b"".join(names)
