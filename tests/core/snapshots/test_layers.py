"""Which snapshot tells of which keys."""

from __future__ import annotations

from itertools import pairwise

from capsa.core.snapshots.listing import layers

PATHS = ["a", "docs", "docs-2", "docs/a", "docs/sub", "docs/sub/b", "docs/z", "docs0", "photos", "photos/a", "z"]


def _told(prefixes: list[str]) -> list[str | None]:
    """By which folder's snapshot each of the keys is told."""
    found = layers(prefixes)
    assert all(one.high is not None and one.high <= other.low for (one, _), (other, _) in pairwise(found))
    return [next((prefixes[place] for paths, place in found if path in paths), None) for path in PATHS]


def test_the_last_that_has_a_path_tells_of_it() -> None:
    other, docs, sub = "", "docs", "docs/sub"
    assert _told([other, docs, sub]) == [other, docs, other, docs, sub, sub, docs, other, other, other, other]
    assert _told([docs, sub]) == [None, docs, None, docs, sub, sub, docs, None, None, None, None]
    assert _told([sub, docs]) == [None, docs, None, docs, docs, docs, docs, None, None, None, None]
    assert _told([docs, other]) == [other] * len(PATHS)
