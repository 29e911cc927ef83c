"""Find what differs between two moments, and read no page that both have."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct

from capsa.core.catalog.entries import Order, StoredEntry, VersionEntry
from capsa.core.catalog.pages import Inner, Page, PageRef, Place, Steps, fetch, fetch_root, places_in
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView


class Difference(Struct, frozen=True):
    """A key that is not the same: its version `before` and `after`, of which one may be None."""

    path: str
    before: VersionEntry | None
    after: VersionEntry | None


def content_of(version: VersionEntry) -> object:
    """Return what tells the content of versions apart, whenever and wherever they were stored."""
    return version.kind, version.size, version.digest


class Differences:
    """The keys in a range that differ between two moments, each the union of some trees, in order.

    Where each is one tree, as the listings of two snapshots are, pages that both have are left out.
    """

    def __init__(
        self,
        before: Sequence[PageRef | None],
        after: Sequence[PageRef | None],
        paths: PathRange,
        *,
        look: Callable[[VersionEntry], object] = content_of,
    ) -> None:
        """Compare what `look` finds in the current version of each key."""
        self._look = look
        self._before = [_Tree(root, paths) for root in before]
        self._after = [_Tree(root, paths) for root in after]

    def next_one(self) -> Steps[Difference | None]:
        """Return the next difference; None at the end. Raises `IntegrityError` if a page is not what it should be."""
        trees = [*self._before, *self._after]
        for tree in trees:
            yield from tree.begin()
        while trees := [tree for tree in trees if tree.ahead]:
            if len(self._before) == len(self._after) == 1 and _skip_shared(trees):
                continue
            first = min(trees, key=_turn)
            if isinstance(item := first.ahead[-1], Place):
                yield from first.open_next()
                continue
            before = yield from _take_current(self._before, item.key)
            after = yield from _take_current(self._after, item.key)
            if (before and self._look(before)) != (after and self._look(after)):
                return Difference(item.key, before, after)
        return None


class _Tree:
    """What is still to be read of one tree: entries, and places of pages, the next one last."""

    def __init__(self, root: PageRef | None, paths: PathRange) -> None:
        self._paths = paths
        self._root = root
        self.ahead: list[Place | StoredEntry] = []

    def begin(self) -> Steps[None]:
        """Read the page at the top, once."""
        if self._root is not None:
            self._add((yield from fetch_root(self._root)), None)
            self._root = None

    def open_next(self) -> Steps[None]:
        """Put what a page has in its place."""
        place = self.ahead[-1]
        assert isinstance(place, Place)
        page = yield from fetch(place)
        self.ahead.pop()
        self._add(page, place.below)

    def _add(self, page: Page, below: Order | None) -> None:
        if isinstance(page, Inner):
            self.ahead += reversed([place for place in places_in(page, below) if self._paths.may_reach(place)])
        else:
            self.ahead += reversed([entry for entry in page.items if entry.key in self._paths])


def _take_current(trees: Sequence[_Tree], path: str) -> Steps[VersionEntry | None]:
    """Take the entries of a key from those trees in which it comes next; return its current version."""
    entries: list[StoredEntry] = []
    for tree in trees:
        while tree.ahead and _path_of(item := tree.ahead[-1]) == path:
            if isinstance(item, Place):
                yield from tree.open_next()
            else:
                entries.append(item)
                tree.ahead.pop()
    return PathView.of(path, entries).current if entries else None


def _skip_shared(trees: Sequence[_Tree]) -> bool:
    """Leave out the next page of two trees if it is the same; return whether it is."""
    pages = [item.child.page.id for tree in trees if isinstance(item := tree.ahead[-1], Place)]
    if shared := len(pages) == 2 and pages[0] == pages[1]:
        for tree in trees:
            tree.ahead.pop()
    return shared


def _path_of(item: Place | StoredEntry) -> str:
    return item.child.key if isinstance(item, Place) else item.key


def _turn(tree: _Tree) -> tuple[str, int]:
    """Sort trees by which goes on first: the one that is behind, and of pages that begin alike the higher one."""
    item = tree.ahead[-1]
    return _path_of(item), -1 - item.height if isinstance(item, Place) else 0
