"""Copy the entries of one catalog tree into another, in batches of limited size."""

from __future__ import annotations

from bisect import bisect_left
from typing import Final

from msgspec import Struct

from capsa.core.catalog.entries import NewerEntry, Order, StoredEntry, order_of
from capsa.core.catalog.pages import Inner, PageRef, Place, Steps, fetch, fetch_at, fetch_root, places_in
from capsa.core.files.names import check_path
from capsa.errors import UsageError

LEAVES_AT_ONCE: Final = 128
"""The maximum number of leaf pages in a catalog commit that only copies entries from another catalog.

A leaf has at most 64 KiB. Copying a catalog of a million files takes about forty commits.
"""


class EntryBatch(Struct, frozen=True):
    """A batch of entries to copy from another catalog tree, and its cost in leaf pages read or rewritten."""

    entries: tuple[StoredEntry, ...]
    leaves: int


def next_entry_batch(into: PageRef | None, source: PageRef | None, taken: int, leaves_max: int) -> Steps[EntryBatch]:
    """Return the next batch of entries to copy from one catalog tree (`source`) to another (`into`).

    `taken` is the number of entries that were copied already. The batch touches at most `leaves_max` leaf pages of each
    tree. Raises the errors of `Cursor.next_leaf`.
    """
    entries, read = yield from _read(source, taken, leaves_max)
    touched = end = 0
    while end < len(entries) and touched < leaves_max:
        below = None if into is None else (yield from _end_of_leaf(into, order_of(entries[end])))
        end = len(entries) if below is None else bisect_left(entries, below, lo=end, key=order_of)
        touched += 1
    return EntryBatch(tuple(entries[:end]), max(read, touched))


def is_mergeable_entry(entry: StoredEntry) -> bool:
    """Whether an entry can be copied into another catalog, which requires that capsa 0.1.0 can read it.

    Any other entry would make its whole page unreadable for that release.
    """
    try:
        return not isinstance(entry, NewerEntry) and check_path(entry.key) == entry.key
    # The path has become too long through Unicode normalization.
    except UsageError:
        return False


def _read(root: PageRef | None, skip: int, leaves_max: int) -> Steps[tuple[list[StoredEntry], int]]:
    """Read up to `leaves_max` leaf pages, skipping the tree's first entries. Return the entries and the leaf count."""
    found: list[StoredEntry] = []
    leaves = 0
    ahead: list[Place | PageRef] = [] if root is None else [root]
    while ahead and leaves < leaves_max:
        place = ahead.pop()
        if isinstance(place, Place) and skip >= place.child.entries:
            skip -= place.child.entries
            continue
        page, below = yield from fetch_at(place)
        if isinstance(page, Inner):
            ahead += reversed(places_in(page, below))
            continue
        found += page.items[skip:]
        leaves, skip = leaves + 1, 0
    return found, leaves


def _end_of_leaf(root: PageRef, order: Order) -> Steps[Order | None]:
    """Return the exclusive upper bound of the leaf page in which a sort key belongs; None for the last leaf."""
    page, below = (yield from fetch_root(root)), None
    while isinstance(page, Inner):
        places = places_in(page, below)
        place = next((place for place in reversed(places) if place.child.first <= order), places[0])
        below = place.below
        if not place.height:
            break
        page = yield from fetch(place)
    return below
