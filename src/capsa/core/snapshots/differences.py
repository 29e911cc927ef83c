"""Find what differs between two moments, and read no page that both have."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct

from capsa.core.catalog.entries import Order, StoredEntry, VersionEntry, order_of
from capsa.core.catalog.pages import Inner, Page, PageRef, Place, Steps, fetch, fetch_root, places_in
from capsa.core.catalog.scan import KeyRange
from capsa.core.catalog.view import KeyView, UnionCursor


class Difference(Struct, frozen=True):
    """A key that is not the same: its version `before` and `after`, of which one may be None."""

    key: str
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
        keys: KeyRange,
        *,
        look: Callable[[VersionEntry], object] = content_of,
    ) -> None:
        """Compare what `look` finds in the current version of each key."""
        self._look = look
        if len(before) == len(after) == 1:
            self._sides: _Sides = _Trees(_Tree(before[0], keys), _Tree(after[0], keys))
        else:
            self._sides = _Unions(UnionCursor(before, keys), UnionCursor(after, keys))

    def next_one(self) -> Steps[Difference | None]:
        """Return the next difference; None at the end. Raises `IntegrityError` if a page is not what it should be."""
        while (pair := (yield from self._sides.next_pair())) is not None:
            before, after = (None if view is None else view.current for view in pair)
            if (before and self._look(before)) != (after and self._look(after)):
                key = next(view.key for view in pair if view is not None)
                return Difference(key, before, after)
        return None


class _Sides:
    """Two moments that are read side by side."""

    def next_pair(self) -> Steps[tuple[KeyView | None, KeyView | None] | None]:
        """Return what both say of the next key, which may be the same; None at the end."""
        raise NotImplementedError


class _Unions(_Sides):
    def __init__(self, before: UnionCursor, after: UnionCursor) -> None:
        self._cursors = before, after
        self._ahead: list[KeyView | None] = [None, None]

    def next_pair(self) -> Steps[tuple[KeyView | None, KeyView | None] | None]:
        for side, cursor in enumerate(self._cursors):
            if self._ahead[side] is None:
                self._ahead[side] = yield from cursor.next_key()
        if not (keys := [view.key for view in self._ahead if view is not None]):
            return None
        key = min(keys)
        before, after = (view if view is not None and view.key == key else None for view in self._ahead)
        self._ahead = [None if view is not None and view.key == key else view for view in self._ahead]
        return before, after


class _Tree:
    """What is still to be read of one tree: entries, and places of pages, the next one last."""

    def __init__(self, root: PageRef | None, keys: KeyRange) -> None:
        self._keys = keys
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
            self.ahead += reversed([place for place in places_in(page, below) if self._may_hold(place)])
        else:
            self.ahead += reversed([entry for entry in page.items if entry.key in self._keys])

    def _may_hold(self, place: Place) -> bool:
        starts_in_time = self._keys.high is None or place.child.key < self._keys.high
        return starts_in_time and (place.below is None or place.below[0] >= self._keys.low)

    def take(self, key: str) -> Steps[KeyView | None]:
        """Return what it says of a key, if that comes next."""
        entries: list[StoredEntry] = []
        while self.ahead and _order(self.ahead[-1])[0] == key:
            if isinstance(item := self.ahead[-1], Place):
                yield from self.open_next()
            else:
                entries.append(item)
                self.ahead.pop()
        return KeyView.of(key, entries) if entries else None


class _Trees(_Sides):
    def __init__(self, before: _Tree, after: _Tree) -> None:
        self._trees = before, after

    def next_pair(self) -> Steps[tuple[KeyView | None, KeyView | None] | None]:
        before, after = self._trees
        for tree in self._trees:
            yield from tree.begin()
        while before.ahead or after.ahead:
            tops = [tree.ahead[-1] for tree in self._trees if tree.ahead]
            places = [top for top in tops if isinstance(top, Place)]
            if len(places) == 2 and places[0].child.page.id == places[1].child.page.id:
                before.ahead.pop()
                after.ahead.pop()
                continue
            first = min(self._trees, key=lambda tree: _turn(tree.ahead))
            if isinstance(first.ahead[-1], Place):
                yield from first.open_next()
                continue
            key = _order(first.ahead[-1])[0]
            return (yield from before.take(key)), (yield from after.take(key))
        return None


def _order(item: Place | StoredEntry) -> Order:
    return item.child.first if isinstance(item, Place) else order_of(item)


def _turn(ahead: Sequence[Place | StoredEntry]) -> tuple[bool, str, int]:
    """Return which of two trees goes on: the one that is behind, and of pages that begin alike the higher one."""
    if not ahead:
        return True, "", 0
    item = ahead[-1]
    return False, _order(item)[0], -1 - item.height if isinstance(item, Place) else 0
