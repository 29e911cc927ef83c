"""Add entries to a tree: write a new root and the few pages that changed, and leave the old tree as it is."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from typing import Final, TypeVar

from msgspec import Struct

from capsa.core.catalog.entries import (
    Entry,
    NewerEntry,
    Order,
    StoredEntry,
    VersionEntry,
    check_new_entries,
    order_of,
)
from capsa.core.catalog.notes import as_entries
from capsa.core.catalog.pages import (
    COMPACT_SIZE,
    PAGE_SIZE_MAX,
    Child,
    Inner,
    Leaf,
    NewPage,
    Page,
    PageRef,
    Place,
    Steps,
    fetch,
    fetch_root,
    page_size,
    places_in,
    seal_page,
)
from capsa.core.compression import Compressor
from capsa.core.encoding import encode
from capsa.core.ids import ClaimId
from capsa.errors import IntegrityError

PAGE_SIZE_MIN: Final = 1024
"""Smaller pages could not hold two children with keys of moderate length."""

_INNER_ITEMS_MIN: Final = 2

Item = TypeVar("Item", bound=StoredEntry | Child)


class Update(Struct, frozen=True):
    """The result of an insertion.

    `pages` are to be stored, children before their parents; `replaced` are pages of the old tree that the new one does
    not need, whose claims may be released once the new pages are safe. `entries` counts the new tree's.
    `opened` are the new pages as they will be read.
    """

    root: PageRef | None
    entries: int
    pages: tuple[NewPage, ...]
    replaced: tuple[PageRef, ...]
    opened: tuple[Page, ...] = ()


def insert(
    root: PageRef | None,
    entries: Sequence[Entry],
    *,
    taken: Sequence[StoredEntry] = (),
    secret: bytes,
    new_claim: Callable[[], ClaimId],
    page_size_max: int = PAGE_SIZE_MAX,
    compact: bool = False,
) -> Steps[Update]:
    """Add entries, in any order, to the tree at `root` (None when empty); each page is asked for at most once.

    `taken` are entries of other trees, which are taken over as they are. Entries that are there already are left out,
    so a repeat changes nothing. `secret` is the owner's convergence key; `new_claim` gives each new page a claim id of
    its own; pages aim at `page_size_max` bytes, unless they are `compact`. Raises `IntegrityError` if a dot under the
    same key names something else already, or if a page is not what it should be; `FormatError` on an entry that no
    reader would take.
    """
    assert PAGE_SIZE_MIN <= page_size_max <= PAGE_SIZE_MAX
    writer = _Writer(secret, new_claim, COMPACT_SIZE if compact else page_size_max, Compressor() if compact else None)
    entries = [one for entry in entries for one in (as_entries(entry) if isinstance(entry, VersionEntry) else (entry,))]
    check_new_entries(entries)
    added = _merge(_merge((), taken), entries)
    if root is None:
        children = writer.write_leaves(added)
    else:
        top = yield from fetch_root(root)
        kept = Child(*top.first, root, top.entries)
        children = yield from writer.insert_into(top, kept, None, added)
        if children == [kept]:
            return Update(root, top.entries, (), ())
    return writer.finish(children, top.height if root else 0)


class _Writer:
    """One insertion: the pages that it wrote, and those that they replace."""

    def __init__(
        self, secret: bytes, new_claim: Callable[[], ClaimId], page_size_max: int, compressor: Compressor | None
    ) -> None:
        self._compressor = compressor
        self._secret = secret
        self._new_claim = new_claim
        self._page_size_max = page_size_max
        self._pages: list[NewPage] = []
        self._opened: list[Page] = []
        self._replaced: list[PageRef] = []

    def insert_into(
        self, page: Page, known_as: Child, below: Order | None, added: Sequence[StoredEntry]
    ) -> Steps[list[Child]]:
        """Return the page itself if nothing is new, else the one or more pages of its height that replace it."""
        if isinstance(page, Leaf):
            merged = _merge(page.items, added)
            if len(merged) == len(page.items):
                return [known_as]
            self._replaced.append(known_as.page)
            return self.write_leaves(merged)
        children: list[Child] = []
        places = places_in(page, below)
        for place, share in zip(places, _shares(places, added), strict=True):
            if share:
                child = yield from fetch(place)
                children += yield from self.insert_into(child, place.child, place.below, share)
            else:
                children.append(place.child)
        if children == list(page.items):
            return [known_as]
        self._replaced.append(known_as.page)
        return self._write_inner(children, page.height)

    def write_leaves(self, entries: Sequence[StoredEntry]) -> list[Child]:
        return [self._write(Leaf(tuple(group))) for group in _groups(entries, self._page_size_max, 1)]

    def finish(self, children: list[Child], height: int) -> Update:
        """Put levels on top of pages of `height` until one page is left: the root."""
        while len(children) > 1:
            height += 1
            children = self._write_inner(children, height)
        root = children[0].page if children else None
        entries = sum(child.entries for child in children)
        return Update(root, entries, tuple(self._pages), tuple(self._replaced), tuple(self._opened))

    def _write_inner(self, children: Sequence[Child], height: int) -> list[Child]:
        groups = _groups(children, self._page_size_max, _INNER_ITEMS_MIN)
        return [self._write(Inner(height, tuple(group))) for group in groups]

    def _write(self, page: Page) -> Child:
        child, new = seal_page(page, self._secret, self._new_claim(), self._compressor)
        self._pages.append(new)
        self._opened.append(page)
        return child


def _merge(present: Sequence[StoredEntry], added: Sequence[StoredEntry]) -> list[StoredEntry]:
    """Return both in order, without repeats; those that are `present` are in order."""
    merged, start = list[StoredEntry](), 0
    for entry in sorted(added, key=order_of):
        end = bisect_right(present, order := order_of(entry), lo=start, key=order_of)
        merged += present[start:end]
        start = end
        if not merged or order_of(merged[-1]) != order:
            merged.append(entry)
        elif merged[-1] != entry:
            raise IntegrityError("Two catalog entries have the same name.", "This device's catalog has forked.")
    return [*merged, *present[start:]]


def _shares(places: Sequence[Place], added: Sequence[StoredEntry]) -> Iterator[Sequence[StoredEntry]]:
    """Yield the entries that belong at each place; what lies before the first place belongs there too."""
    start = 0
    for place in places[1:]:
        end = bisect_left(added, place.child.first, lo=start, key=order_of)
        yield added[start:end]
        start = end
    yield added[start:]


def _groups(items: Sequence[Item], size_max: int, items_min: int) -> Iterator[Sequence[Item]]:
    """Cut items into pages: one if they fit, else even ones about three quarters full, with room for later entries.

    No item of this version needs more than a quarter of a page of full size. If a later version's does, a page ends
    before it, so that none exceeds full size. Pages with a smaller `size_max` may exceed that by one item, and by
    having `items_min`.
    """
    sizes = [len(item.written if isinstance(item, NewerEntry) else encode(item)) for item in items]
    if items and page_size(sum(sizes)) <= size_max:
        yield items
        return
    pages = -(-sum(sizes) // (size_max * 3 // 4))
    share = sum(sizes) / max(pages, 1)
    room = PAGE_SIZE_MAX - page_size(0)
    start, filled = 0, 0
    for index, size in enumerate(sizes):
        if (filled >= share or filled + size > room) and index - start >= items_min and len(items) - index >= items_min:
            yield items[start:index]
            start, filled = index, 0
        filled += size
    if items:
        yield items[start:]
