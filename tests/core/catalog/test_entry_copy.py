"""Taking over another tree: all of it in the end, in bounded shares, and twice is as good as once."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from capsa.core.catalog.entries import StoredEntry
from capsa.core.catalog.entry_copy import is_mergeable_entry, next_entry_batch
from capsa.core.catalog.pages import PageRef
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView, UnionCursor
from capsa.errors import IntegrityError
from tests.core.catalog.samples import DESKTOP, Shelf, later, removal, version

names = st.text("ab", min_size=1, max_size=5)
mine = st.sets(names, max_size=60)
silent = st.sets(names, max_size=60)


def union(shelf: Shelf, *roots: PageRef | None) -> list[PathView]:
    cursor = UnionCursor(roots, PathRange())
    return list(iter(lambda: shelf.drive(cursor.next_path()), None))


@pytest.mark.gate
@settings(max_examples=60)
@given(mine, silent, st.sets(names, max_size=9), st.integers(1, 5))
def test_the_union_stays_the_same_after_each_share(own: set[str], other: set[str], gone: set[str], leaves: int) -> None:
    shelf = Shelf()
    entries = [version(path, device=DESKTOP) for path in sorted(other)]
    source = shelf.insert(None, [*entries, *(removal(e, device=DESKTOP) for e in entries if e.key in gone)])
    into = shelf.insert(None, [version(path) for path in own]).root
    whole = union(shelf, into, source.root)
    taken = 0
    while taken < source.entries:
        share = shelf.drive(next_entry_batch(into, source.root, taken, leaves))
        assert share.entries and share.leaves <= leaves
        before = into
        into = shelf.insert(into, (), taken=share.entries).root
        assert shelf.insert(into, (), taken=share.entries).root == into, "twice changes nothing"
        taken += len(share.entries)
        assert union(shelf, into, source.root) == whole, "whoever goes on reading both"
        assert union(shelf, before, source.root) == whole
    assert union(shelf, into) == whole
    assert not shelf.drive(next_entry_batch(into, source.root, taken, leaves)).entries


def test_the_work_of_one_share_is_bounded() -> None:
    """However the keys lie: a small catalog may touch every leaf of a large one."""
    shelf = Shelf()
    into = shelf.insert(None, [version(f"{number:05}") for number in range(4000)]).root
    source = shelf.insert(None, [version(f"{number:05}x", device=DESKTOP) for number in range(0, 4000, 40)]).root
    shelf.forget()
    share = shelf.drive(next_entry_batch(into, source, 0, 4))
    assert len(shelf.asked) < 40
    shelf.forget()
    update = shelf.insert(into, (), taken=share.entries)
    assert len(update.replaced) <= 4 * 5 and len(update.pages) <= 4 * 5 + 4


def test_a_share_begins_behind_what_was_taken_without_reading_it() -> None:
    shelf = Shelf()
    paths = [f"{number:05}" for number in range(3000)]
    source = shelf.insert(None, [version(path) for path in paths]).root
    shelf.forget()
    share = shelf.drive(next_entry_batch(None, source, 2345, 1))
    assert share.entries[0].key == paths[2345]
    assert len(shelf.asked) < 10


def test_a_fork_is_told_and_not_merged() -> None:
    shelf = Shelf()
    one, other = version("a", device=DESKTOP), version("a", device=DESKTOP, lamport=7)
    into = shelf.insert(None, [one]).root
    with pytest.raises(IntegrityError, match="same name"):
        shelf.insert(into, (), taken=[other])
    with pytest.raises(IntegrityError, match="same name"):
        shelf.insert(None, (), taken=[one, other])


@pytest.mark.parametrize(
    ("entry", "good"),
    [
        (version("a"), True),
        (removal(version("\u00e9")), True),
        (version("e\u0301"), False),
        (version("\U0001d15e" * 250), False),
        (later("a"), False),
    ],
    ids=["a version", "a removal", "another normal form", "too long in its normal form", "a later kind"],
)
def test_what_the_first_version_could_not_read_is_not_carried_to_where_it_reads(entry: StoredEntry, good: bool) -> None:
    assert is_mergeable_entry(entry) == good
