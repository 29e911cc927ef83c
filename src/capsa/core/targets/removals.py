"""Find the removals of the owner's other computers that concern this computer's catalog.

A target gets only the catalog of the computer that writes to it and, from a server, those of the other servers. Without
these removals, those catalogs would list files whose claims are released. The removals are copied as they are, so the
union of all catalogs does not change.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from capsa.core.catalog.entries import Dot, RemovalEntry, StoredEntry
from capsa.core.catalog.entry_copy import is_mergeable_entry
from capsa.core.catalog.pages import PageRef, Steps
from capsa.core.catalog.removals import tombstones_in
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView, UnionCursor


def find_removals(own: Iterable[PageRef | None], others: Iterable[PageRef | None]) -> Steps[list[RemovalEntry]]:
    """Return the removals in other computers' catalogs that remove entries which our own catalog still lists."""
    ours, theirs = UnionCursor(own, PathRange()), UnionCursor(others, PathRange())
    found = list[RemovalEntry]()
    here = yield from ours.next_entries()
    while here is not None and (there := (yield from theirs.next_entries())) is not None:
        path, entries = there
        removals = [tombstone.as_entry() for tombstone in tombstones_in(entries)]
        if removals and here[0] < path:
            ours.skip_to(path)
            here = yield from ours.next_entries()
        if removals and here is not None and here[0] == path:
            listed, remaining = _listed(path, here[1]), _listed(path, [*here[1], *removals])
            # Without the entry that replaced a version, its removal may seem to end more than it does.
            if listed - remaining and (listed - remaining).isdisjoint(_listed(path, [*here[1], *entries])):
                found += filter(is_mergeable_entry, dict.fromkeys(removals))
    return found


def _listed(path: str, entries: Sequence[StoredEntry]) -> set[Dot]:
    view = PathView.of(path, entries)
    return {one.dot for one in (*view.versions, *view.metadata, *view.snapshots)}
