"""Read only the new leaf pages of several catalogs, path by path, to update the search index incrementally."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from capsa.core.catalog.entries import StoredEntry
from capsa.core.catalog.pages import Inner, PageRef, Place, Steps, fetch_at
from capsa.core.catalog.scan import Cursor, PathRange
from capsa.core.catalog.view import UnionCursor


class UnreadLeaves(UnionCursor):
    """A cursor over the union of several catalog trees that skips the leaf pages which were read before."""

    def __init__(self, roots: Iterable[PageRef | None], known: Collection[bytes]) -> None:
        """Create a cursor that skips the subtrees whose page ids are in `known`."""
        self.leaves: set[bytes] = set()
        """The ids of the catalog trees' leaf pages encountered so far, including pages skipped as already known."""
        self.inner: set[bytes] = set()
        """The ids of the non-leaf pages of the catalog trees that this cursor has read."""
        self.known = known
        super().__init__(roots, PathRange(), lambda root, _: _UnreadCursor(root, self))


class _UnreadCursor(Cursor):
    """A cursor over one catalog tree that skips the leaf pages which were read before."""

    def __init__(self, root: PageRef | None, union: UnreadLeaves) -> None:
        super().__init__(root, PathRange())
        self._union = union

    def next_leaf(self) -> Steps[tuple[StoredEntry, ...]]:
        union = self._union
        while (place := self._next or self._take_child()) is not None:
            self._next = None
            page_id = place.child.page.id if isinstance(place, Place) else place.id
            if page_id in union.known or page_id in union.leaves:
                union.leaves.add(page_id)
            else:
                page, below = yield from fetch_at(place)
                if not isinstance(page, Inner):
                    union.leaves.add(page_id)
                    return page.items
                union.inner.add(page_id)
                self._descend(page, below)
        return ()
