"""Keys completed as they are typed: against the plain answer, on any two catalogs."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from capsa.core.catalog.entries import Entry
from capsa.core.catalog.live import PathCompleter
from tests.core.catalog.samples import DESKTOP, Shelf, removal, version
from tests.variants import some

parts = st.sampled_from(["a", "b", "ab", "b0", "b."])
keys = st.lists(parts, min_size=1, max_size=3).map("/".join)


def names(shelf: Shelf, siblings: PathCompleter) -> list[str]:
    return list(iter(lambda: shelf.drive(siblings.next_name()), None))


@pytest.mark.gate
@settings(max_examples=some(100))
@given(
    st.sets(keys, max_size=12), st.sets(keys, max_size=12), st.sets(keys), st.sampled_from(["", "a", "b", "b/", "x"])
)
def test_names_are_those_of_all_paths_cut_at_the_next_slash(
    here: set[str], there: set[str], gone: set[str], prefix: str
) -> None:
    shelf = Shelf()
    entries: list[Entry] = [version(path) for path in here]
    entries += [removal(version(path)) for path in gone & here]
    roots = [
        shelf.insert(None, entries).root,
        shelf.insert(None, [version(path, device=DESKTOP) for path in there]).root,
    ]
    left = [path for path in (here - gone) | there if path.startswith(prefix)]
    expected = {prefix + "".join(path[len(prefix) :].partition("/")[:2]) for path in left}
    assert names(shelf, PathCompleter(roots, prefix)) == sorted(expected)


@pytest.mark.gate
def test_a_large_folder_is_leapt_over() -> None:
    shelf = Shelf()
    root = shelf.insert(None, [version(path) for path in ("a", *(f"b/{n:05}" for n in range(5000)), "c")]).root
    shelf.forget()
    assert names(shelf, PathCompleter([root], "")) == ["a", "b/", "c"]
    assert len(shelf.asked) < 20
