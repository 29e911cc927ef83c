"""Track a file version that is recorded again under a new entry id, after repacking or with more copies.

A removal lists entry ids (dots), and an offline computer knows only the old id. So removing or moving an entry also
removes the entries that have replaced it, its *successors*. Restoring a file, moving it back or storing it again
replaces no entry, and so creates no successor.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable

from msgspec.structs import replace

from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.removals import Tombstone


class Lineage:
    """The graph of which catalog entries of one path replaced which others.

    An entry replaces another if one commit removed the old entry and added the new entry with the same content.
    """

    def __init__(self, versions: Collection[VersionEntry], removals: Collection[Tombstone]) -> None:
        self._successors: defaultdict[Dot, list[VersionEntry]] = defaultdict(list)
        self._ended: defaultdict[Dot, list[Dot]] = defaultdict(list)
        """The ids of the entries that each removal removed without a replacement, by the id of the removal."""
        if _has_forked(versions, removals):
            return
        by_dot = {one.dot: one for one in versions if not one.is_snapshot}
        added: defaultdict[tuple[bytes, int, bytes], list[VersionEntry]] = defaultdict(list)
        for one in by_dot.values():
            added[one.dot.device, one.dot.sequence, one.digest].append(one)
        for removal in removals:
            for old in (by_dot[dot] for dot in removal.removed if dot in by_dot):
                if replacements := added.get((removal.dot.device, removal.dot.sequence, old.digest)):
                    self._successors[old.dot] += [new for new in replacements if _is_successor(new, old, removal)]
                else:
                    self._ended[removal.dot].append(old.dot)

    def successors(self, dots: Iterable[Dot]) -> dict[Dot, VersionEntry]:
        """Return, by id, the catalog entries that have directly or indirectly replaced the entries with the given ids.

        An entry is replaced when the same file version is recorded again, as after repacking.
        """
        found, ahead = dict[Dot, VersionEntry](), list(dots)
        while ahead:
            for one in self._successors.get(ahead.pop(), ()):
                if one.dot not in found:
                    found[one.dot] = one
                    ahead.append(one.dot)
        return found

    def ended(self) -> set[Dot]:
        """Return the ids of the entries that were removed or moved to another path, rather than replaced."""
        return {dot for dots in self._ended.values() for dot in dots}

    def extend(self, removal: Tombstone) -> Tombstone:
        """Return the removal, extended to all later replacements of the entries that it removes."""
        successors = self.successors(self._ended.get(removal.dot, ()))
        return replace(removal, removed=tuple(sorted({*removal.removed, *successors}))) if successors else removal


def _is_successor(new: VersionEntry, old: VersionEntry, removal: Tombstone) -> bool:
    """Whether a new catalog entry only records an old entry's file version again, as after repacking.

    If so, removing the old entry removes both. `removal` is the tombstone that was written when the old entry was
    replaced. A replacement with a longer retention does not count, because it must survive a removal.
    """
    has_more_copies = new.lamport == removal.lamport and new.mtime_ns == old.mtime_ns and new.copies > old.copies
    return (new.id == old.id or has_more_copies) and new.retain_until <= old.retain_until


def _has_forked(versions: Collection[VersionEntry], removals: Collection[Tombstone]) -> bool:
    """Whether a path's entries show that two branches of a forked catalog gave one entry id (dot) to different entries.

    The ids then no longer tell which commit added an entry. Merging the branches removes such an id at the Lamport time
    0 (`capsa.core.catalog.branches`).
    """
    dots = {one.dot for one in versions} | {one.dot for one in removals}
    return len(dots) < len(versions) + len(removals) or any(not one.lamport for one in removals)
