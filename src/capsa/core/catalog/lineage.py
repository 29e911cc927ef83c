"""A version keeps its identity when it is recorded again under a new dot: in other packs, or with more copies.

A removal names dots, and a computer that is offline knows only the old one. So the removal or move of an entry also
ends its successors. Restoring a file, moving it back or storing it again replaces no entry, and so is no successor.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable

from msgspec.structs import replace

from capsa.core.catalog.entries import Dot, RemovalEntry, VersionEntry


class Lineage:
    """Which entries of one key replaced which: one head removed an entry, and added another with the same content."""

    def __init__(self, versions: Collection[VersionEntry], removals: Collection[RemovalEntry]) -> None:
        self._successors: defaultdict[Dot, list[VersionEntry]] = defaultdict(list)
        self._ended: defaultdict[Dot, list[Dot]] = defaultdict(list)
        """By the dot of a removal: the entries that it ended without replacing them."""
        if _has_forked(versions, removals):
            return
        by_dot = {one.dot: one for one in versions if not one.is_snapshot}
        added: defaultdict[tuple[bytes, int, bytes], list[VersionEntry]] = defaultdict(list)
        for one in by_dot.values():
            added[one.dot.device, one.dot.sequence, one.digest].append(one)
        for removal in removals:
            for old in (by_dot[dot] for dot in removal.removes if dot in by_dot):
                if replacements := added.get((removal.dot.device, removal.dot.sequence, old.digest)):
                    self._successors[old.dot] += [new for new in replacements if _is_successor(new, old, removal)]
                else:
                    self._ended[removal.dot].append(old.dot)

    def successors(self, dots: Iterable[Dot]) -> dict[Dot, VersionEntry]:
        """Return the entries that replaced these, directly or in several steps."""
        found, ahead = dict[Dot, VersionEntry](), list(dots)
        while ahead:
            for one in self._successors.get(ahead.pop(), ()):
                if one.dot not in found:
                    found[one.dot] = one
                    ahead.append(one.dot)
        return found

    def ended(self) -> set[Dot]:
        """Return the entries that were removed or moved to another key, rather than replaced."""
        return {dot for dots in self._ended.values() for dot in dots}

    def extend(self, removal: RemovalEntry) -> RemovalEntry:
        """Return a removal that also names the successors of the entries that it ended."""
        successors = self.successors(self._ended.get(removal.dot, ()))
        return replace(removal, removes=tuple(sorted({*removal.removes, *successors}))) if successors else removal


def _is_successor(new: VersionEntry, old: VersionEntry, removal: RemovalEntry) -> bool:
    """Whether an entry is the same version as the one that it replaced. A longer retention outlasts a removal."""
    has_more_copies = new.lamport == removal.lamport and new.mtime_ns == old.mtime_ns and new.copies > old.copies
    return (new.id == old.id or has_more_copies) and new.retain_until <= old.retain_until


def _has_forked(versions: Collection[VersionEntry], removals: Collection[RemovalEntry]) -> bool:
    """Whether two branches gave one dot to different entries, so that dots do not tell which head added an entry.

    Joining the branches removes such a dot at the Lamport time 0 (`capsa.core.catalog.branches`).
    """
    dots = {one.dot for one in versions} | {one.dot for one in removals}
    return len(dots) < len(versions) + len(removals) or any(not one.lamport for one in removals)
