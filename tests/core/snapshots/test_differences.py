"""What differs between two moments."""

from __future__ import annotations

from collections.abc import Iterable

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import PageRef
from capsa.core.catalog.scan import PathRange
from capsa.core.files.pages import MEDIA_TYPE_FOLDER_METADATA, Kind
from capsa.core.snapshots.differences import Differences
from tests.core.catalog.samples import DESKTOP, Shelf, removal, version


def stored(files: dict[str, int]) -> list[VersionEntry]:
    """Versions of these keys, whose content follows from their numbers."""
    return [version(path, number) for path, number in files.items()]


def differing(
    shelf: Shelf, before: Iterable[PageRef | None], after: Iterable[PageRef | None], paths: PathRange | None = None
) -> list[tuple[str, int | None, int | None]]:
    """The keys that differ, with the numbers of their versions."""
    differences = Differences([*before], [*after], paths or PathRange())
    found = []
    while (one := shelf.drive(differences.next_one())) is not None:
        was, is_now = (None if each is None else each.dot.sequence for each in (one.before, one.after))
        found.append((one.path, was, is_now))
    return found


FILES = st.dictionaries(st.integers(0, 99).map("key {:02}".format), st.integers(1, 2), max_size=60)


@pytest.mark.gate
@given(FILES, FILES, st.booleans())
def test_exactly_what_differs_is_found(before: dict[str, int], after: dict[str, int], united: bool) -> None:
    shelf = Shelf()
    one, other = (shelf.insert(None, stored(files)).root for files in (before, after))
    expected = [
        (path, before.get(path), after.get(path))
        for path in sorted(before.keys() | after.keys())
        if before.get(path) != after.get(path)
    ]
    assert differing(shelf, [one], [None, other] if united else [other]) == expected
    assert differing(shelf, [one], [one]) == []


def test_pages_that_both_have_are_not_read() -> None:
    shelf = Shelf()
    before = shelf.insert(None, stored({f"key {number:04}": 1 for number in range(2000)})).root
    after = shelf.insert(before, [version("key 1000", 2), version("new")]).root
    shelf.forget()
    assert differing(shelf, [before], [after]) == [("key 1000", 1, 2), ("new", None, 1)]
    assert len(shelf.asked) < 20


def test_only_a_range_is_compared() -> None:
    shelf = Shelf()
    root = shelf.insert(None, stored({f"{folder}/{number}": 1 for folder in "abc" for number in range(99)})).root
    found = differing(shelf, [None], [root], PathRange.under("b/"))
    assert [path for path, _, _ in found] == sorted(f"b/{number}" for number in range(99))


def test_removals_count_and_folders_do_not() -> None:
    shelf = Shelf()
    folder = replace(version("a", kind=Kind.FOLDER), media_type=MEDIA_TYPE_FOLDER_METADATA)
    before = shelf.insert(None, [version("a/b"), version("a/c")]).root
    after = shelf.insert(before, [folder, removal(version("a/c"))]).root
    assert differing(shelf, [before], [after]) == [("a/c", 1, None)]
    same = shelf.insert(None, [replace(version("a/b"), dot=version("a/b", device=DESKTOP).dot, mtime_ns=1)]).root
    assert differing(shelf, [after], [same]) == []
