"""Compare the two trees of a forked catalog, and merge them without losing an entry of either.

Entries keep their ids (dots). Only if both branches gave the same dot to different entries of a path do both entries
get new dots. These are derived from the entries' content, so every computer that merges the branches gets the same
result.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from blake3 import blake3
from msgspec.structs import replace

from capsa.core.catalog.entries import (
    Dot,
    Entry,
    NewerEntry,
    StoredEntry,
    VersionEntry,
    encode_entry,
    order_of,
)
from capsa.core.catalog.notes import describe
from capsa.core.catalog.pages import Inner, Page, PageRef, Place, Steps, fetch_at, fetch_root, places_in
from capsa.core.catalog.removals import Marker, Tombstone, removed_by, tombstones_in
from capsa.core.catalog.scan import Cursor, PathRange
from capsa.core.ids import NodeId
from capsa.errors import IntegrityError

_CONTEXT: Final = b"capsa/1 fork"


def count_missing_entries(tree: PageRef | None, part: PageRef | None) -> Steps[int]:
    """Count the entries of one catalog tree (`part`) that are missing from another (`tree`).

    This reads all pages that the trees do not share, so the counted entries are known to be readable.
    """
    if part is None or (tree is not None and tree.id == part.id):
        return 0
    shared = yield from _leaf_ids(tree)
    missing = 0
    ahead: list[Place | PageRef] = [part]
    while ahead:
        place = ahead.pop()
        if isinstance(place, Place) and place.child.page.id in shared:
            continue
        page, below = yield from fetch_at(place)
        if isinstance(page, Inner):
            ahead += reversed(places_in(page, below))
        else:
            missing += len((yield from missing_from(tree, page.items)))
    return missing


def _leaf_ids(root: PageRef | None) -> Steps[set[bytes]]:
    """Return the ids of all leaf pages of a catalog tree. Only the inner pages are read."""
    found: set[bytes] = set()
    ahead: list[PageRef] = [] if root is None else [root]
    while ahead:
        page: Page = yield from fetch_root(ahead.pop())
        if isinstance(page, Inner) and page.height > 1:
            ahead += [child.page for child in page.items]
        elif isinstance(page, Inner):
            found |= {child.page.id for child in page.items}
    return found


def missing_from(tree: PageRef | None, entries: Sequence[StoredEntry]) -> Steps[list[StoredEntry]]:
    """Return those entries that the tree at `tree` does not have."""
    if not entries:
        return []
    wanted = {order_of(entry): entry for entry in entries}
    cursor = Cursor(tree, PathRange(min(wanted)[0], max(wanted)[0] + "\0"))
    while wanted and (found := (yield from cursor.next_leaf())):
        for entry in found:
            if wanted.get(order_of(entry)) == entry:
                del wanted[order_of(entry)]
    return list(wanted.values())


def reconcile(into: PageRef | None, source: PageRef | None, share: Iterable[StoredEntry]) -> Steps[list[StoredEntry]]:
    """Return the entries to insert in order to merge a batch of entries from a forked catalog tree into another.

    `share` is the batch, taken from the tree `source`. Where the trees use the same dot (entry id) for different
    entries, these get new dots. Raises `IntegrityError` if that affects an entry in a newer format, which cannot be
    rewritten.
    """
    entries = {order_of(entry): entry for entry in share}
    if not entries:
        return []
    clashing: set[str] = set()
    cursor = Cursor(into, PathRange(min(entries)[0], max(entries)[0] + "\0"))
    while found := (yield from cursor.next_leaf()):
        clashing |= {entry.key for entry in found if entries.get(order_of(entry), entry) != entry}
    result = [entry for entry in entries.values() if entry.key not in clashing]
    for path in sorted(clashing):
        ours, theirs = (yield from _entries_of(into, path)), (yield from _entries_of(source, path))
        result += separate(ours, theirs)
    return result


def _entries_of(root: PageRef | None, path: str) -> Steps[list[StoredEntry]]:
    entries: list[StoredEntry] = []
    cursor = Cursor(root, PathRange.only(path))
    while found := (yield from cursor.next_leaf()):
        entries += found
    return entries


def separate(ours: Iterable[StoredEntry], theirs: Iterable[StoredEntry]) -> list[StoredEntry]:
    """Merge the entries that two branches of a fork have for one path, and return what our branch must add.

    Different entries with the same dot (entry id) are added again under new dots, and the old dot is removed. A removal
    applies only to the version that its own branch had under that dot.
    """
    sides = [{entry.dot: entry for entry in side} for side in (ours, theirs)]
    shared = sorted(dot for dot in sides[0].keys() & sides[1].keys() if sides[0][dot] != sides[1][dot])
    added: dict[Dot, StoredEntry] = {dot: entry for dot, entry in sides[1].items() if dot not in sides[0]}
    removed_on_sides = [removed_by(tombstones_in(side.values())) for side in sides]
    for dot in shared:
        hiding = _removal_of_clashing_dot(sides[0][dot].key, dot)
        added[hiding.dot] = hiding
        for side, removed in zip(sides, removed_on_sides, strict=True):
            moved = _moved(side[dot])
            added[moved.dot] = moved
            # This branch was merged before. Its own removals were converted then, and it now has the other's too.
            if hiding.dot in side:
                continue
            if dot in removed:
                ended = _under_new_dot(Tombstone(moved.key, dot, moved.lamport, (moved.dot,)).as_entry())
                added[ended.dot] = ended
    return [entry for dot, entry in added.items() if dot not in sides[0]]


def writer_of(item: VersionEntry | Marker, removals: Sequence[Tombstone]) -> NodeId:
    """Return the device that originally stored a version or a delete marker, even if merging a fork changed its dot.

    `removals` are the tombstones of its path.
    """
    for clashing in sorted(removed_by(one for one in removals if not one.lamport)):
        original = replace(item, dot=clashing)
        entry = original.as_entry() if isinstance(original, Marker) else describe(original, b"")
        if _under_new_dot(entry).dot == item.dot:
            return writer_of(original, removals)
    return item.dot.device


def _removal_of_clashing_dot(path: str, dot: Dot) -> Entry:
    return _under_new_dot(Tombstone(path, dot, 0, (dot,)).as_entry())


def _moved(entry: StoredEntry) -> Entry:
    if isinstance(entry, NewerEntry):
        raise IntegrityError("An entry of a later capsa has the same name as another one.", "Update capsa.")
    return _under_new_dot(entry)


def _under_new_dot(entry: Entry) -> Entry:
    device = NodeId(blake3(_CONTEXT + encode_entry(entry)).digest())
    return replace(entry, dot=Dot(device, entry.dot.sequence, entry.dot.index))
