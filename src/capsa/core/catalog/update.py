"""Add entries to a tree: write a new root and the few pages that changed, and leave the old tree as it is."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter
from typing import Final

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
"""The lowest allowed limit for a catalog page's size. A smaller page could not list two children with usual paths."""

_ITEMS_AT_ONCE: Final = 256
"""The most items whose total size is measured at once. More items probably need several pages."""
_INNER_ITEMS_MIN: Final = 2


class Update(Struct, frozen=True):
    """The result of inserting entries into a catalog tree: the new root, and the pages that changed."""

    root: PageRef | None
    entries: int
    """The number of entries in the new tree."""
    pages: tuple[NewPage, ...]
    """The new encrypted pages to store, children before their parents."""
    replaced: tuple[PageRef, ...]
    """The old pages that the new tree does not use. Their claims may be released once the new pages are safe."""
    opened: tuple[Page, ...] = ()
    """The new pages in decrypted form, as a reader will get them."""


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
    """Insert entries, in any order, into a copy-on-write catalog tree. Each page is requested at most once.

    `root` is None for an empty tree. `taken` are entries from other trees, which are copied unchanged. Existing entries
    are skipped, so a repeat changes nothing. `secret` is the owner's convergence key, and `new_claim` generates a claim
    id for each new page. If `compact` is true, pages are small and compressed, and `page_size_max` is ignored.

    Raises `IntegrityError` if a different entry has the same path and dot, or if a page is invalid. Raises
    `FormatError` for an entry that readers would reject.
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
    """Carries out one insertion into a catalog tree, and collects the new pages and the replaced pages."""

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
        """Insert entries into the catalog's subtree at `page`, and return references to the pages that replace it.

        `known_as` is the parent's reference to the page, which is returned if nothing is new. `below` is the exclusive
        upper bound of the subtree's sort keys.
        """
        if isinstance(page, Leaf):
            merged = _merge(page.items, added)
            if len(merged) == len(page.items):
                return [known_as]
            self._replaced.append(known_as.page)
            is_appended = below is None and order_of(added[0]) > order_of(page.items[-1])
            return self.write_leaves(merged, appended=len(added) if is_appended else 0)
        children: list[Child] = []
        copied = 0
        for index, share in _entries_per_child(page.items, added):
            [place] = places_in(page, below, index, index + 1)
            child = yield from fetch(place)
            children += page.items[copied:index]
            children += yield from self.insert_into(child, place.child, place.below, share)
            copied = index + 1
        children += page.items[copied:]
        if children == list(page.items):
            return [known_as]
        self._replaced.append(known_as.page)
        is_appended = below is None and order_of(added[0]) > page.items[-1].first
        return self._write_inner(children, page.height, appended=len(children) - len(page.items) if is_appended else 0)

    def write_leaves(self, entries: Sequence[StoredEntry], *, appended: int = 0) -> list[Child]:
        groups = _split_after_append(entries, self._page_size_max, 1, appended)
        return [self._write(Leaf(tuple(group))) for group in groups]

    def finish(self, children: list[Child], height: int) -> Update:
        """Put levels on top of pages of `height` until one page is left: the root."""
        while len(children) > 1:
            height += 1
            children = self._write_inner(children, height)
        root = children[0].page if children else None
        entries = sum(child.entries for child in children)
        return Update(root, entries, tuple(self._pages), tuple(self._replaced), tuple(self._opened))

    def _write_inner(self, children: Sequence[Child], height: int, *, appended: int = 0) -> list[Child]:
        groups = _split_after_append(children, self._page_size_max, _INNER_ITEMS_MIN, appended)
        return [self._write(Inner(height, tuple(group))) for group in groups]

    def _write(self, page: Page) -> Child:
        child, new = seal_page(page, self._secret, self._new_claim(), self._compressor)
        self._pages.append(new)
        self._opened.append(page)
        return child


def _merge(present: Sequence[StoredEntry], added: Sequence[StoredEntry]) -> list[StoredEntry]:
    """Merge new entries into a sorted list, dropping duplicates. Raises `IntegrityError` if two entries clash."""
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


def _entries_per_child(
    children: Sequence[Child], added: Sequence[StoredEntry]
) -> Iterator[tuple[int, Sequence[StoredEntry]]]:
    """Distribute sorted entries among child pages, and yield the index and the entries of each child that gets any.

    The first child also gets all lower entries.
    """
    start = 0
    while start < len(added):
        following = bisect_right(children, order_of(added[start]), lo=1, key=attrgetter("first"))
        is_last = following == len(children)
        end = len(added) if is_last else bisect_left(added, children[following].first, lo=start, key=order_of)
        yield following - 1, added[start:end]
        start = end


def _split_after_append[Item: StoredEntry | Child](
    items: Sequence[Item], size_max: int, items_min: int, appended: int
) -> list[Sequence[Item]]:
    """Split items like `_split_into_pages`, but leave the tree's last page small if a few items were `appended` to it.

    Names that ascend, as those of logs do, change that page with every commit, and never change the one before it.
    """
    groups = list(_split_into_pages(items, size_max, items_min))
    # One old item moves too, so that the full page differs from the one that it replaces.
    start = len(items) - appended - 1
    if not appended or len(groups) != 2 or start <= len(groups[0]):
        return groups
    return [*_split_into_pages(items[:start], size_max, items_min), items[start:]]


def _split_into_pages[Item: StoredEntry | Child](
    items: Sequence[Item], size_max: int, items_min: int
) -> Iterator[Sequence[Item]]:
    """Split items into pages: one page if they fit, or else equal pages that are about three quarters full.

    No page exceeds `PAGE_SIZE_MAX`. Items of this format version take at most a quarter of that size, and a larger item
    of a later version begins a new page. A smaller `size_max` may be exceeded by one item, or to reach `items_min`.
    """
    # Most changed pages still fit. Encoding all items at once shows that quickly, and slightly overestimates the size.
    is_plain = 0 < len(items) <= _ITEMS_AT_ONCE and NewerEntry not in map(type, items)
    if is_plain and page_size(len(encode(tuple(items)))) <= size_max:
        yield items
        return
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
