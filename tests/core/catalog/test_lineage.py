"""A removal ends the successors of an entry, and nothing else."""

from __future__ import annotations

import pytest

from capsa.core.catalog.branches import separate
from capsa.core.catalog.entries import Dot, PackedVersion, Packing, RemovalEntry
from capsa.core.catalog.removals import Tombstone
from capsa.core.catalog.view import PathView
from capsa.core.files.pages import Kind

DESKTOP, LAPTOP = b"d" * 32, b"l" * 32


def version(name, dot, lamport, first=b""):
    packing = Packing(0, 1, 1, 1, True, first)
    return PackedVersion(
        "a", dot, lamport, Kind.FILE, 1, "", 0, name * 32, name * 32, name * 16, bytes(32), 1, 1, 0, packing
    )


def compacted(old, name, sequence, device=DESKTOP):
    new = version(name, Dot(device, sequence, 0), old.lamport, old.id)
    return new, Tombstone("a", Dot(device, sequence, 1), sequence, (old.dot,), moved=True).as_entry()


def removal(old):
    return RemovalEntry("a", Dot(LAPTOP, 3, 1), 3, (old.dot,))


FIRST = version(b"1", Dot(DESKTOP, 1, 0), 1)
ONCE = compacted(FIRST, b"2", 2)
TWICE = compacted(ONCE[0], b"3", 3)
BESIDE = compacted(FIRST, b"4", 2, LAPTOP)
FORKED = compacted(FIRST, b"5", 2)
CASES = {
    "compacted twice": ([*ONCE, *TWICE], b"3"),
    "removed before two compactions": ([*ONCE, *TWICE, removal(FIRST)], b""),
    "removed between them": ([*ONCE, *TWICE, removal(ONCE[0])], b""),
    "stored again": ([*ONCE, removal(FIRST), version(b"6", Dot(LAPTOP, 4, 0), 4)], b"6"),
    "compacted by two computers": ([*ONCE, *BESIDE], b"24"),
    "one of the two removed": ([*ONCE, *BESIDE, removal(BESIDE[0])], b"2"),
    "an entry is in a missing page": ([ONCE[1], *TWICE], b"3"),
    "compacted by two branches": ([*ONCE, *TWICE, *separate([FIRST, *ONCE, *TWICE], [FIRST, *FORKED])], b"35"),
}


@pytest.mark.parametrize(("entries", "left"), CASES.values(), ids=CASES)
def test_versions_that_are_left(entries, left):
    assert {one.claim[0] for one in PathView.of("a", [FIRST, *entries]).versions} == set(left)
