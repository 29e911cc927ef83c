"""List a catalog in the byte order of exact object names (`capsa.core.files.exact_names`), as S3 requires.

This differs from the order of stored paths in two ways. The folder `a` is listed as `a/`, and so comes after `a.txt`.
And escaped path components are stored after all other components with the same ASCII prefix, so each such range is read
by its own cursor.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from heapq import heappop, heappush
from itertools import count
from typing import Final, Protocol, TypeAlias

from msgspec import Struct

from capsa.core.catalog.pages import Steps
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView
from capsa.core.files.exact_names import name_of_path, stored_form
from capsa.core.files.filenames import FIRST_ESCAPE
from capsa.core.files.names import SEPARATOR

_BEYOND_ASCII: Final = re.compile(r"[^\x00-\x7f][^/]*")
"""Matches the rest of a path component, from its first non-ASCII character."""


class PathCursor(Protocol):
    """The interface of a cursor that reads a range of stored paths in order."""

    def next_path(self) -> Steps[PathView | None]: ...

    def skip_to(self, path: str) -> None: ...


Endings: TypeAlias = Callable[[PathView], Iterable[str]]
"""A function that says how a stored path appears in an S3 listing, by returning the suffixes for its name.

The empty suffix lists the path as a file, and "/" lists it as a folder. Both may apply.
"""


class _Stream(Struct):
    """One input of the merge: a cursor whose paths, up to the bound `high`, are already in S3's listing order."""

    cursor: PathCursor
    high: str | None


class NameCursor:
    """A cursor over the S3 object names that begin with a prefix, in S3's listing order."""

    def __init__(self, open_cursor: Callable[[PathRange], PathCursor], endings: Endings, prefix: str, low: str) -> None:
        """Create a cursor over the S3 object names that begin with `prefix` and sort at or after `low`.

        `open_cursor` reads a range of stored paths. `endings` says whether a path is listed as a file or a folder.
        """
        self._open_cursor = open_cursor
        self._endings = endings
        self._prefix = prefix
        folder, slash, rest = prefix.rpartition(SEPARATOR)
        self._high = PathRange.under(stored_form(folder) + slash + _BEYOND_ASCII.sub("", rest)).high
        self._numbers = count()
        self._begin(max(low, prefix))

    def skip_to(self, low: str) -> None:
        """Advance the cursor past all names that sort before the given name."""
        if self._forks or not low.isascii() or _folders_behind(low):
            self._begin(low)
            return
        self._low = low
        for stream in (*self._unread, *(stream for *_, stream in self._heap if stream)):
            stream.cursor.skip_to(low)

    def next_name(self) -> Steps[tuple[str, PathView] | None]:
        """Return the next object name with its history; None at the end. Raises the errors of `Cursor.next_leaf`."""
        while True:
            while self._unread:
                yield from self._read(self._unread.pop())
            if not self._heap:
                return None
            name, _, view, stream = heappop(self._heap)
            if stream is not None:
                self._unread.append(stream)
            if view is not None and name >= self._low:
                return (name, view) if name.startswith(self._prefix) else None

    def _begin(self, low: str) -> None:
        self._low = low
        self._heap: list[tuple[str, int, PathView | None, _Stream | None]] = []
        self._forks: set[str] = set()
        ranges = [*self._ranges_from(low), *(PathRange.only(stored_form(name)) for name in _folders_behind(low))]
        self._unread = [_Stream(self._open_cursor(paths), paths.high) for paths in ranges]

    def _ranges_from(self, low: str) -> Iterator[PathRange]:
        """Yield the ranges of stored paths whose object names sort at or after `low`."""
        done, high = "", self._high
        *folders, last = low.split(SEPARATOR)
        for part, slash in (*((folder, SEPARATOR) for folder in folders), (last, "")):
            if not part.isascii():
                self._forks.add(fork := done + _BEYOND_ASCII.sub("", part) + FIRST_ESCAPE)
                spelt = _escape_bound(part)
                if slash and stored_form(part) == spelt:
                    yield PathRange(done + part + slash, fork if high is None else min(fork, high))
                    done += spelt + slash
                    continue
                yield PathRange(done + spelt + slash, high)
                high = fork if high is None else min(fork, high)
            done += part + slash
        yield PathRange(done, high)

    def _read(self, stream: _Stream) -> Steps[None]:
        """Push a stream's next path onto the merge heap. The stream is read again when that path is popped."""
        while (view := (yield from stream.cursor.next_path())) is not None:
            if stream.high is not None and view.path >= stream.high:
                return
            if (name := name_of_path(view.path)) is None:
                continue
            if not view.path.isascii():
                self._fork(stream, view.path)
            endings = tuple(self._endings(view))
            heappush(self._heap, (name, next(self._numbers), view if "" in endings else None, stream))
            if SEPARATOR in endings:
                heappush(self._heap, (name + SEPARATOR, next(self._numbers), view, None))
            return

    def _fork(self, stream: _Stream, path: str) -> None:
        """Split one input of the sorted merge where the catalog's order may differ from S3's listing order.

        Paths with escaped characters are stored after this non-ASCII path, but may have to be listed before it. Each
        range of such paths therefore gets its own cursor.
        """
        for found in _BEYOND_ASCII.finditer(path):
            fork = path[: found.start()] + FIRST_ESCAPE
            if path < fork and fork not in self._forks and (stream.high is None or fork < stream.high):
                self._forks.add(fork)
                self._unread.append(_Stream(self._open_cursor(PathRange(fork, stream.high)), stream.high))
                stream.high = fork


def _folders_behind(low: str) -> list[str]:
    """Return the possible folders that an S3 listing from `low` must include, although they are stored before it.

    For example, the folder `a` is stored before `a.txt`, but is listed after it, as `a/`.
    """
    return [low[:end] for end in range(1, len(low)) if low[end] < SEPARATOR or low[end:] == SEPARATOR]


def _escape_bound(part: str) -> str:
    """Escape the non-ASCII bytes of a path component for use as a range bound. Control characters are left alone."""
    return "".join(
        chr(byte if byte < 0x80 else ord(FIRST_ESCAPE) + byte) for byte in part.encode(errors="surrogatepass")
    )
