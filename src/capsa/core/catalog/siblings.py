"""Complete a key that is being typed: list what can follow its beginning, up to the next slash."""

from __future__ import annotations

from collections.abc import Iterable

from capsa.core.catalog.pages import PageRef, Steps
from capsa.core.catalog.scan import KeyRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.files.names import SEPARATOR


class Siblings:
    """The keys that begin with `prefix`, in order; keys beyond a further slash are listed as their folder, once.

    Folders are skipped, not read: the cost depends on the length of the answer, not on the catalog's.
    """

    def __init__(self, roots: Iterable[PageRef | None], prefix: str) -> None:
        self._roots = tuple(roots)
        self._prefix = prefix
        self._high = KeyRange.under(prefix).high
        self._cursor = UnionCursor(self._roots, KeyRange.under(prefix))

    def next_name(self) -> Steps[str | None]:
        """Return the next key or, ending in a slash, folder; None at the end. Raises as `UnionCursor.next_key`."""
        while (view := (yield from self._cursor.next_key())) is not None:
            if not view.versions:
                continue
            name, slash, _ = view.key[len(self._prefix) :].partition(SEPARATOR)
            found = self._prefix + name + slash
            if slash:
                beyond = KeyRange.under(found).high
                assert beyond is not None  # characters above the slash exist
                self._cursor = UnionCursor(self._roots, KeyRange(beyond, self._high))
            return found
        return None
