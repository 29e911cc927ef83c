"""List the paths that currently exist, skipping catalog pages that are known to contain only deleted paths.

A page is *spent* once all its paths were found removed or hidden. It stays spent, because pages never change, and a
path can reappear only through a new entry in a new page. So the set of spent page ids is never out of date. A spent
page may still remove versions in other pages: it only tells which paths need not be looked up.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Final

from capsa.core.catalog.pages import Inner, PageRef, Place, Steps, fetch_at
from capsa.core.catalog.scan import Cursor, PathRange
from capsa.core.catalog.view import PathView, UnionCursor
from capsa.core.files.names import SEPARATOR
from capsa.core.ids import BlockId

_SKIP_AFTER_DELETED: Final = 8
"""The number of consecutive deleted paths after which skipping whole pages is faster than reading on."""


class LiveCursor:
    """A cursor over the paths in a range that have a current version, in the union of several catalogs."""

    def __init__(
        self,
        roots: Iterable[PageRef | None],
        paths: PathRange,
        spent: set[BlockId] | None = None,
        *,
        recent: bool = False,
    ) -> None:
        """Create a cursor over the existing paths in a range, given the roots of the catalogs' trees.

        `spent` caches the ids of the tree pages with only deleted paths. The cursor skips these pages, and adds more.
        With `recent`, the views may leave out long histories (`PathView.summary`).
        """
        self._roots = tuple(roots)
        self._paths = paths
        self._spent = spent
        self._cursor = UnionCursor(self._roots, paths, recent=recent)
        self._scout: UnionCursor | None = None

    def skip_to(self, path: str) -> None:
        """Advance the cursor past all paths that sort before the given path."""
        self._cursor.skip_to(path)

    def next_path(self) -> Steps[PathView | None]:
        """Return the history of the next existing path; None at the end. Raises the errors of `Cursor.next_leaf`."""
        first, passed = "", 0
        while (view := (yield from self._cursor.next_path())) is not None and view.current is None:
            first, passed = first or view.path, passed + 1
            if self._spent is not None and not passed % _SKIP_AFTER_DELETED:
                yield from self._skip_spent(view.path, self._spent)
        if self._spent is not None and passed >= _SKIP_AFTER_DELETED:
            dead = PathRange(first, self._paths.high if view is None else view.path)
            for root in filter(None, self._roots):
                yield from _note_spent(root, dead, self._spent)
        return view

    def next_paths(self, count: int) -> Steps[list[PathView]]:
        """Return the histories of the next `count` existing paths, or fewer at the end."""
        views: list[PathView] = []
        while len(views) < count and (view := (yield from self.next_path())) is not None:
            views.append(view)
        return views

    def _skip_spent(self, after: str, spent: set[BlockId]) -> Steps[None]:
        self._scout = self._scout or UnionCursor(self._roots, self._paths, partial(Cursor, without=spent))
        self._scout.skip_to(after + "\0")
        if (found := (yield from self._scout.peek_path())) is None:
            self._cursor = UnionCursor((), self._paths)
        else:
            self._cursor.skip_to(found)


def _note_spent(root: PageRef, dead: PathRange, spent: set[BlockId]) -> Steps[None]:
    """Add to `spent` the catalog pages that are entirely within a range of deleted paths, so listings skip them.

    Pages of all levels are added, because a later commit may replace a parent but keep its children.
    """
    ahead: list[Place | PageRef] = [root]
    while ahead:
        page, below = yield from fetch_at(ahead.pop())
        for place in dead.places_in(page, below) if isinstance(page, Inner) else ():
            if place.height and place.child.page.id not in spent:
                ahead.append(place)
            if place.child.key in dead and (dead.high is None if place.below is None else place.below[0] in dead):
                spent.add(place.child.page.id)


class PathCompleter:
    """Lists the completions of a path prefix: the matching files, and each matching folder once.

    Folders are skipped, not read: the cost depends on the length of the answer, not on the catalog's.
    """

    def __init__(self, roots: Iterable[PageRef | None], prefix: str) -> None:
        self._prefix = prefix
        self._cursor = LiveCursor(roots, PathRange.under(prefix))

    def next_name(self) -> Steps[str | None]:
        """Return the next file's path, or a folder's path with a trailing slash; None at the end.

        Raises the errors of `Cursor.next_leaf`.
        """
        if (view := (yield from self._cursor.next_path())) is None:
            return None
        name, slash, _ = view.path[len(self._prefix) :].partition(SEPARATOR)
        found = self._prefix + name + slash
        if slash:
            self._cursor.skip_to(PathRange.under(found).high or "")
        return found
