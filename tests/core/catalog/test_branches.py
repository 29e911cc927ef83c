"""Both sides of a forked catalog come together in the same way, whoever brings them together, and how often."""

from __future__ import annotations

from msgspec.structs import replace

from capsa.core.catalog.branches import separate
from capsa.core.catalog.entries import Dot, RemovalEntry, StoredEntry, VersionEntry
from capsa.core.catalog.view import PathView
from capsa.core.ids import NodeId
from tests.core.catalog.samples import version

HOME = NodeId(b"h" * 32)


def at(sequence: int, size: int) -> VersionEntry:
    return replace(version("key"), dot=Dot(HOME, sequence, 0), lamport=sequence, size=size)


def removal(sequence: int, *removed: VersionEntry) -> RemovalEntry:
    return RemovalEntry("key", Dot(HOME, sequence, 0), sequence, tuple(one.dot for one in removed))


def sizes(*sides: list[StoredEntry]) -> list[int]:
    """The sizes of the versions that are left, in the union of some sides."""
    return sorted(one.size for one in PathView.of("key", [entry for side in sides for entry in side]).versions)


OLD, OURS, THEIRS = at(1, 1), at(2, 10), at(2, 20)


def joined(ours: list[StoredEntry], theirs: list[StoredEntry]) -> list[StoredEntry]:
    result = [*ours, *separate(ours, theirs)]
    assert not separate(result, theirs), "a repeat adds nothing"
    assert len({entry.dot for entry in result}) == len(result)
    return result


def test_entries_of_one_name_both_stay() -> None:
    one, other = joined([OLD, OURS], [OLD, THEIRS]), joined([OLD, THEIRS], [OLD, OURS])
    assert sizes(one) == sizes(other) == sizes(one, other) == sizes(one, [OLD, OURS], [THEIRS]) == [1, 10, 20]


def test_a_removal_counts_for_what_its_side_knew() -> None:
    ours: list[StoredEntry] = [OLD, OURS, removal(3, OURS)]
    theirs: list[StoredEntry] = [OLD, THEIRS, removal(4, OLD)]
    assert sizes(joined(ours, theirs)) == sizes(joined(theirs, ours)) == [20]


def test_a_version_and_a_removal_of_one_name_both_count() -> None:
    assert sizes(joined([OLD, OURS], [OLD, removal(2, OLD)])) == [10]
    assert sizes(joined([OLD, removal(2, OLD)], [OLD, OURS])) == [10]


def test_what_only_one_side_has_keeps_its_name() -> None:
    assert separate([OLD], [OLD, OURS]) == [OURS]
