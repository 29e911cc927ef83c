"""Compare two snapshots or catalog states, without reading the pages that they share."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct

from capsa.core.catalog.entries import Order, StoredEntry, VersionEntry
from capsa.core.catalog.pages import Inner, Page, PageRef, Place, Steps, fetch, fetch_root, places_in
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView


class Difference(Struct, frozen=True):
    """A path that differs between two states, with its old and new version. Either is None if it does not exist."""

    path: str
    before: VersionEntry | None
    after: VersionEntry | None


def content_of(version: VersionEntry) -> object:
    """Return a value that is equal for versions with the same content, whenever and wherever they were stored."""
    return version.kind, version.size, version.digest


class Differences:
    """A cursor over the paths that differ between two states, each of which is the union of some catalog trees.

    If each state is one tree, as with two snapshots, the pages that they share are skipped.
    """

    def __init__(
        self,
        before: Sequence[PageRef | None],
        after: Sequence[PageRef | None],
        paths: PathRange,
        *,
        look: Callable[[VersionEntry], object] = content_of,
    ) -> None:
        """Create the cursor. `look` extracts the value to compare from a version, by default its content."""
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
            first = min(trees, key=_advance_order)
            if isinstance(item := first.ahead[-1], Place):
                yield from first.open_next()
                continue
            before = yield from _take_current(self._before, item.key)
            after = yield from _take_current(self._after, item.key)
            if (before and self._look(before)) != (after and self._look(after)):
                return Difference(item.key, before, after)
        return None


class _Tree:
    """The unread remainder of one catalog tree, as a stack of entries and unopened pages."""

    def __init__(self, root: PageRef | None, paths: PathRange) -> None:
        self._paths = paths
        self._root = root
        self.ahead: list[Place | StoredEntry] = []

    def begin(self) -> Steps[None]:
        """Read the tree's root page, unless that was done before."""
        if self._root is not None:
            self._add((yield from fetch_root(self._root)), None)
            self._root = None

    def open_next(self) -> Steps[None]:
        """Read the page on top of the stack, and replace it with its children or entries."""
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
    """Advance the catalog trees past a path's entries, and return the file's current version, if any."""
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
    """Skip the next subtree of two compared Merkle trees if it is identical in both; return whether it was."""
    pages = [item.child.page.id for tree in trees if isinstance(item := tree.ahead[-1], Place)]
    if shared := len(pages) == 2 and pages[0] == pages[1]:
        for tree in trees:
            tree.ahead.pop()
    return shared


def _path_of(item: Place | StoredEntry) -> str:
    return item.child.key if isinstance(item, Place) else item.key


def _advance_order(tree: _Tree) -> tuple[str, int]:
    """Return a sort key for which tree to advance first: the lowest next path, and then the highest page."""
    item = tree.ahead[-1]
    return _path_of(item), -1 - item.height if isinstance(item, Place) else 0
