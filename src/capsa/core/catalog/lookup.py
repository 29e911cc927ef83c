"""Look up many paths in the catalogs in one pass, which reads each needed page only once."""

from __future__ import annotations

from collections.abc import Container, Iterable

from msgspec import Struct

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import default_retention
from capsa.core.catalog.pages import PageRef, Steps
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView, UnionCursor
from capsa.core.files.names import SEPARATOR, folders_of
from capsa.core.files.pages import Kind


class PathStatus(Struct, frozen=True):
    """A path's history, together with any stored paths that would conflict with storing something there."""

    view: PathView
    above: str | None = None
    """An ancestor of this path that is stored as a file or link rather than as a folder, if any."""
    below: str | None = None
    """Any stored path below this path. It is not searched for if this path is a file or link."""
    retention: int = 0
    """The default retention of the S3 bucket that contains this path, in seconds; 0 if there is none."""

    @property
    def current(self) -> VersionEntry | None:
        return self.view.current

    @property
    def metadata(self) -> tuple[VersionEntry, ...]:
        return self.view.metadata

    def clash(self, kind: Kind) -> str | None:
        """Return a stored path that conflicts with a new entry here, as a file cannot also be a folder; or None."""
        return self.above if self.above is not None or kind is Kind.FOLDER else self.below


def survey(
    roots: Iterable[PageRef | None], paths: Iterable[str], *, recent: bool = False
) -> Steps[dict[str, PathStatus]]:
    """Look up the history and the file-versus-folder conflicts of each path, in the union of several catalog trees.

    With `recent`, views may leave out long histories (`PathView.summary`). Raises the errors of `Cursor.next_leaf`.
    """
    asked = set(paths)
    folders = {folder for path in asked for folder in folders_of(path)}
    ahead = _LookaheadCursor(roots, asked | folders, recent=recent)
    currents: dict[str, VersionEntry] = {}
    views: dict[str, PathView] = {}
    below: dict[str, str] = {}
    # No stored path ends with a separator, so `path/` can stand for everything below that path. The lookups are sorted
    # because the cursor only moves forward.
    for place in sorted(asked | folders | {path + SEPARATOR for path in asked}):
        if ahead.is_beyond(place):
            continue
        if not place.endswith(SEPARATOR):
            if (view := (yield from ahead.first_in(PathRange.only(place)))) is not None:
                views[place] = view
                if view.current is not None:
                    currents[place] = view.current
        elif _may_hold_paths(currents.get(place[:-1])):
            view = yield from ahead.first_in(PathRange.under(place))
            if view is not None:
                below[place[:-1]] = view.path
    barring = {folder for folder in folders if not _may_hold_paths(currents.get(folder))}
    retentions = {folder: seconds for folder in folders if (seconds := default_retention(currents.get(folder)))}
    return {
        path: PathStatus(
            views.get(path) or PathView(path, (), (), 0),
            above=_first_of(path, barring),
            below=below.get(path),
            retention=retentions.get(path.partition(SEPARATOR)[0], 0) if retentions and SEPARATOR in path else 0,
        )
        for path in asked
    }


def _may_hold_paths(current: VersionEntry | None) -> bool:
    return current is None or current.kind is Kind.FOLDER


def _first_of(path: str, folders: set[str]) -> str | None:
    return next((folder for folder in folders_of(path) if folder in folders), None) if folders else None


class _LookaheadCursor:
    """A forward-only cursor over the union of the catalogs, with one path of lookahead."""

    def __init__(self, roots: Iterable[PageRef | None], wanted: Container[str], *, recent: bool) -> None:
        self._wanted = wanted
        self._cursor = UnionCursor(roots, PathRange(), recent=recent)
        self._path: str | None = ""
        """The path at the cursor's position; None at the end."""
        self._view: PathView | None = None
        """The history of that path, if it was needed."""
        self._passed: dict[str, PathView] = {}
        """The histories of requested paths that the cursor has already passed because they have no current version."""

    def is_beyond(self, place: str) -> bool:
        """Whether the cursor's position proves that nothing is stored at a path, as is usual in a first backup."""
        if place in self._passed:
            return False
        return self._path is None or self._path[: len(place)] > place

    def first_in(self, paths: PathRange) -> Steps[PathView | None]:
        """Advance to the first stored path in a range that currently exists, and return its version history, or None.

        The range's lower bound is returned even if it has only entries of removed versions. The range must not begin
        lower than in earlier calls. Nothing is read beyond the range, however many paths were removed.
        """
        if paths.low in self._passed:
            return self._passed.pop(paths.low)
        if self._path is not None and self._path < paths.low:
            self._cursor.skip_to(paths.low)
            yield from self._peek()
        while self._path and self._path in paths:
            view = self._view = self._view or (yield from self._cursor.next_path())
            assert view is not None
            if view.current is not None or view.path == paths.low:
                return view
            if view.path in self._wanted:
                self._passed[view.path] = view
            yield from self._peek()
        return None

    def _peek(self) -> Steps[None]:
        self._view = None
        self._path = yield from self._cursor.peek_path()
