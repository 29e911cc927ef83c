"""Copy entries from another tree, a limited share at a time."""

from __future__ import annotations

from bisect import bisect_left
from typing import Final

from msgspec import Struct

from capsa.core.catalog.entries import NewerEntry, Order, StoredEntry, order_of
from capsa.core.catalog.pages import Inner, PageRef, Place, Steps, fetch, fetch_at, fetch_root, places_in
from capsa.core.files.names import check_path
from capsa.errors import UsageError

LEAVES_AT_ONCE: Final = 128
"""Leaves of at most 64 KiB in a head that only copies entries: a catalog of a million files takes some forty heads."""


class EntryShare(Struct, frozen=True):
    """The next entries of another tree, and how many leaves it takes to read them and to write them."""

    entries: tuple[StoredEntry, ...]
    leaves: int


def next_share(into: PageRef | None, source: PageRef | None, taken: int, leaves_max: int) -> Steps[EntryShare]:
    """Return the entries behind the first `taken` of the tree at `source`, to be added to the one at `into`.

    Reads at most `leaves_max` leaves of `source`, and returns entries for as many of `into`. Raises as
    `Cursor.next_leaf`.
    """
    entries, read = yield from _read(source, taken, leaves_max)
    touched = end = 0
    while end < len(entries) and touched < leaves_max:
        below = None if into is None else (yield from _end_of_leaf(into, order_of(entries[end])))
        end = len(entries) if below is None else bisect_left(entries, below, lo=end, key=order_of)
        touched += 1
    return EntryShare(tuple(entries[:end]), max(read, touched))


def can_be_taken(entry: StoredEntry) -> bool:
    """Whether the first version of capsa reads an entry: in a page that is written anew, it would spoil the others."""
    try:
        return not isinstance(entry, NewerEntry) and check_path(entry.key) == entry.key
    except UsageError:  # it is too long in its normal form
        return False


def _read(root: PageRef | None, skip: int, leaves_max: int) -> Steps[tuple[list[StoredEntry], int]]:
    """Return the entries behind the first `skip` in the next leaves, and the number of leaves read."""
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
    """Return the first place behind the leaf in which an entry belongs; None if that is the last leaf."""
    page, below = (yield from fetch_root(root)), None
    while isinstance(page, Inner):
        places = places_in(page, below)
        place = next((place for place in reversed(places) if place.child.first <= order), places[0])
        below = place.below
        if not place.height:
            break
        page = yield from fetch(place)
    return below
