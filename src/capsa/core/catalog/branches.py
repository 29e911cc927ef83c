"""Compare the two trees that a forked catalog has, and bring them together without losing an entry of either.

Entries keep their names. Only where both sides gave one dot to different entries of a key, both get new dots, which
follow from the entries: whoever brings the same two together, writes the same.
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
    RemovalEntry,
    StoredEntry,
    VersionEntry,
    encode_entry,
    order_of,
)
from capsa.core.catalog.notes import describe
from capsa.core.catalog.pages import Inner, Page, PageRef, Place, Steps, fetch_at, fetch_root, places_in
from capsa.core.catalog.scan import Cursor, PathRange
from capsa.core.ids import NodeId
from capsa.errors import IntegrityError

_CONTEXT: Final = b"capsa/1 fork"


def lacks(tree: PageRef | None, part: PageRef | None) -> Steps[int]:
    """Return how many entries of the tree at `part` are not in the one at `tree`.

    Reads all pages of `part` that the other does not share, so what it counts can be read.
    """
    if part is None or (tree is not None and tree.id == part.id):
        return 0
    shared = yield from _leaves_of(tree)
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


def _leaves_of(root: PageRef | None) -> Steps[set[bytes]]:
    """Return the ids of all leaves, which their parents name: the leaves themselves are not read."""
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
    """Return entries that bring a `share` of the tree at `source` into the one at `into`, where either may contradict.

    Raises `IntegrityError` if an entry of a later capsa is contradicted: it cannot be written under another dot.
    """
    entries = {order_of(entry): entry for entry in share}
    if not entries:
        return []
    clashing: set[str] = set()
    cursor = Cursor(into, PathRange(min(entries)[0], max(entries)[0] + "\0"))
    while found := (yield from cursor.next_leaf()):
        clashing |= {entry.key for entry in found if entries.get(order_of(entry), entry) != entry}
    result = [entry for entry in entries.values() if entry.key not in clashing]
    for key in sorted(clashing):
        ours, theirs = (yield from _entries_of(into, key)), (yield from _entries_of(source, key))
        result += separate(ours, theirs)
    return result


def _entries_of(root: PageRef | None, key: str) -> Steps[list[StoredEntry]]:
    entries: list[StoredEntry] = []
    cursor = Cursor(root, PathRange.only(key))
    while found := (yield from cursor.next_leaf()):
        entries += found
    return entries


def separate(ours: Iterable[StoredEntry], theirs: Iterable[StoredEntry]) -> list[StoredEntry]:
    """Return what to add to `ours`, so that the key has all that either side has; both are all entries of one key.

    Entries that share a dot come again under new ones, and the old dot is removed. A removal counts only for the
    version that its own side had under that dot.
    """
    sides = [{entry.dot: entry for entry in side} for side in (ours, theirs)]
    shared = sorted(dot for dot in sides[0].keys() & sides[1].keys() if sides[0][dot] != sides[1][dot])
    added: dict[Dot, StoredEntry] = {dot: entry for dot, entry in sides[1].items() if dot not in sides[0]}
    for dot in shared:
        hiding = _hiding(sides[0][dot].key, dot)
        added[hiding.dot] = hiding
        for side in sides:
            moved = _moved(side[dot])
            added[moved.dot] = moved
            if hiding.dot in side:  # it has removals of others, too, and its own were brought over before
                continue
            if any(isinstance(one, RemovalEntry) and dot in one.removes for one in side.values()):
                ended = _under_new_dot(RemovalEntry(moved.key, dot, moved.lamport, (moved.dot,)))
                added[ended.dot] = ended
    return [entry for dot, entry in added.items() if dot not in sides[0]]


def writer_of(version: VersionEntry, removals: Sequence[RemovalEntry]) -> NodeId:
    """Return the device that stored a version, even if `separate` gave it a new dot, given its key's removals."""
    for hiding in (one for one in removals if not one.lamport):
        original = replace(describe(version, b""), dot=hiding.removes[0])
        if _under_new_dot(original).dot == version.dot:
            return writer_of(original, removals)
    return version.dot.device


def _hiding(key: str, dot: Dot) -> Entry:
    return _under_new_dot(RemovalEntry(key, dot, 0, (dot,)))


def _moved(entry: StoredEntry) -> Entry:
    if isinstance(entry, NewerEntry):
        raise IntegrityError("An entry of a later capsa has the same name as another one.", "Update capsa.")
    return _under_new_dot(entry)


def _under_new_dot(entry: Entry) -> Entry:
    device = NodeId(blake3(_CONTEXT + encode_entry(entry)).digest())
    return replace(entry, dot=Dot(device, entry.dot.sequence, entry.dot.index))
