"""Go through a catalog in the spans of keys that the leaves of an older listing stand for."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Final

from capsa.client.catalog.contents import Contents
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import Place
from capsa.core.catalog.scan import KeyRange
from capsa.core.catalog.view import KeyView, UnionCursor
from capsa.core.files.restore_paths import Selection
from capsa.core.snapshots.layers import ranges_of

TOGETHER: Final = 1024
"""More entries than a leaf holds."""


def spans_of(leaves: Sequence[Place]) -> list[tuple[KeyRange, Place | None]]:
    """Return which keys each leaf of an older listing stands for: together all."""
    if not leaves:
        return [(KeyRange(), None)]
    return [
        (KeyRange(leaf.child.key if place else "", None if leaf.below is None else leaf.below[0]), leaf)
        for place, leaf in enumerate(leaves)
    ]


async def current_in(contents: Contents, selection: Selection, span: KeyRange) -> AsyncIterator[list[VersionEntry]]:
    """Yield the current versions of the selected keys in a span, and the metadata of folders, in order.

    There are `TOGETHER` at least in each list but the last.
    """
    found: list[VersionEntry] = []
    for keys in ranges_of(selection.key):
        if (both := keys.common(span)) is None:
            continue
        cursor = UnionCursor(contents.roots.values(), both)
        while views := await contents.drive(cursor.next_keys(TOGETHER)):
            found += [entry for view in views for entry in _shown(view)]
            if len(found) >= TOGETHER:
                yield found
                found = []
    yield found


def _shown(view: KeyView) -> Sequence[VersionEntry]:
    if not view.metadata:
        return view.versions[:1]
    return sorted((*view.versions[:1], view.metadata[0]), key=lambda one: one.dot)
