"""Run a file search against the search index: filter by name, type, date, size, and whether a file is deleted."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import StrEnum
from math import inf
from typing import Final

from msgspec import Struct

from capsa.core.catalog.scan import PathRange
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pages import Kind
from capsa.core.search.lines import HIDDEN, REMOVED, UNKNOWN, Part
from capsa.core.search.patterns import Pattern

KINDS: Final = {"file": Kind.FILE, "link": Kind.LINK, "folder": Kind.FOLDER}


class Scope(StrEnum):
    """Which versions of each path a search considers."""

    NEWEST = "newest"
    """Search the newest version of each path, whether or not it is removed."""
    CURRENT = "current"
    """Search only the current version of each existing path."""
    DELETED = "deleted"
    """Search only the newest version of each deleted path."""
    ALL = "all"


class Query(Struct, frozen=True):
    """The conditions of a file search, all of which a version must meet."""

    pattern: Pattern | None = None
    scope: Scope = Scope.NEWEST
    paths: PathRange = PathRange()
    type: str = ""
    """A kind (`file`, `link`, `folder`), a media type such as `image/jpeg`, or half of one: `image`, `pdf`."""
    newer: float | None = None
    """The earliest modification time to find, in Unix seconds; inclusive."""
    older: float | None = None
    """The Unix time before which a file must have been modified."""
    larger: int | None = None
    """The size in bytes that a file must exceed."""
    smaller: int | None = None
    """The size in bytes that a file must stay below."""

    @property
    def finds_folders(self) -> bool:
        """Whether folders are found that have files, but no entry of their own."""
        bounds = (self.newer, self.older, self.larger, self.smaller)
        return (
            self.pattern is not None
            and self.type in ("", "folder")
            and self.scope is not Scope.DELETED
            and bounds == (None,) * len(bounds)
        )


class Hit(Struct, frozen=True, gc=False):
    """A search result: a file version or, if its path ends with `/`, a folder that contains files."""

    path: str
    kind: int
    media_type: str = ""
    size: int = 0
    mtime_ns: int = 0
    removed: bool = False
    rank: int = 0
    """The version's index among its path's versions, with removed versions last, and otherwise newest first."""
    hidden: bool = False
    """Whether a delete marker hides the path."""


class Selector:
    """Runs a query against the parts of the search index, which must be passed in path order."""

    def __init__(self, query: Query) -> None:
        self._query = query
        only_folders = query.pattern is not None and query.pattern.only_folders
        self._kind = Kind.FOLDER if only_folders else KINDS.get(query.type, Kind.FILE if query.type else None)
        self._types: set[int] | None = None if not query.type or query.type in KINDS else set()
        self._types_known = 0
        self._sizes = (-1 if query.larger is None else query.larger, inf if query.smaller is None else query.smaller)
        self._times = (
            -inf if query.newer is None else round(query.newer * 1e6) * 1000,
            inf if query.older is None else round(query.older * 1e6) * 1000,
        )
        self._seen = ""
        """The last path whose parent folders were matched, which prevents reporting a folder twice."""

    def select(self, part: Part, types: Sequence[str]) -> list[Hit]:
        """Return the query's results in one section of the search index, whose rows refer to the media types in
        `types`.
        """
        if self._types is not None:
            wanted = self._query.type
            for place in range(self._types_known, len(types)):
                if wanted in (types[place], *types[place].split("/")):
                    self._types.add(place)
            self._types_known = len(types)
        pattern = self._query.pattern
        return self._by_facts(part, types) if pattern is None else self._by_name(part, types, pattern)

    def _by_facts(self, part: Part, types: Sequence[str]) -> list[Hit]:
        (above, below), (after, before) = self._sizes, self._times
        lines = [
            line
            for line, (_, kind, _, place, size, time) in enumerate(part.all_facts())
            if above < size < below
            and after <= time < before
            and self._kind in (None, kind)
            and (self._types is None or place in self._types)
        ]
        if not lines:
            return []
        paths, found = part.text.split("\n"), list[Hit]()
        for line in lines:
            first = line
            while not paths[first]:
                first -= 1
            if paths[first] in self._query.paths:
                found += self._hit(part, types, paths[first], line, line - first)
        return found

    def _by_name(self, part: Part, types: Sequence[str], pattern: Pattern) -> list[Hit]:
        text = pattern.fold(part.text) if pattern.capitals else part.plain
        # Folding keeps the offsets of ASCII text, so its paths can be sliced out. Other paths are found by line number.
        paths = None if part.text.isascii() else part.text.split("\n")
        with_folders, every = self._query.finds_folders, self._query.scope is Scope.ALL
        found = list[Hit]()
        for line, start, end, at in _candidates(text, pattern.literal):
            folded = text[start:end]
            fits = pattern.fits(folded)
            in_folder = with_folders and at < folded.rfind(SEPARATOR)
            if not fits and not in_folder:
                continue
            path = part.text[start:end] if paths is None else paths[line]
            if path not in self._query.paths:
                continue
            if in_folder and not part.facts(line)[0]:
                found += [Hit(folder, Kind.FOLDER) for folder in self._folders(path, pattern)]
            if fits:
                for place in range(line, line + 1 + (_repeats(text, end) if every else 0)):
                    found += self._hit(part, types, path, place, place - line)
        return found

    def _hit(self, part: Part, types: Sequence[str], path: str, line: int, rank: int) -> tuple[Hit, ...]:
        """Return the search result for one file version if it passes the query's filters; otherwise an empty tuple.

        `line` is the version's row in this section of the search index, and `rank` its position among its path's
        versions.
        """
        state, kind, _, place, size, time = part.facts(line)
        scope = self._query.scope
        if (
            state & UNKNOWN
            or (rank and scope is not Scope.ALL)
            or (state and scope is Scope.CURRENT)
            or (not state and scope is Scope.DELETED)
            or self._kind not in (None, kind)
            or (self._types is not None and place not in self._types)
            or not self._sizes[0] < size < self._sizes[1]
            or not self._times[0] <= time < self._times[1]
        ):
            return ()
        return (Hit(path, kind, types[place], size, time, state == REMOVED, rank, state == HIDDEN),)

    def _folders(self, path: str, pattern: Pattern) -> Iterator[str]:
        """Yield the parent folders of a path that match the pattern, except those that were already checked."""
        seen, self._seen = self._seen, path
        end = path.find(SEPARATOR)
        while end >= 0:
            folder = path[: end + 1]
            new = not seen.startswith(folder) and folder in self._query.paths
            if new and pattern.fits(pattern.fold(path[:end])):
                yield folder
            end = path.find(SEPARATOR, end + 1)


def _candidates(text: str, literal: str) -> Iterator[tuple[int, int, int, int]]:
    """Yield (line number, start, end, match offset) for each non-empty line that contains a substring.

    Looking for a plain text first takes a tenth of the time of an expression that begins with anything.
    """
    line = last = place = 0
    while (place := text.find(literal, place)) >= 0:
        start = text.rfind("\n", 0, place) + 1
        end = text.find("\n", place)
        end = len(text) if end < 0 else end
        if start < end:
            line += text.count("\n", last, start)
            last = start
            yield line, start, end, place - start
        place = end + 1


def _repeats(text: str, end: int) -> int:
    """Count the further versions of the path that ends at offset `end` in the search index's text.

    Each of them is an empty line after the path.
    """
    place = end
    while place < len(text) and text[place] == "\n":
        place += 1
    return place - end - (place < len(text))
