"""Which keys a new listing must look at."""

from __future__ import annotations

import pytest

from capsa.core.catalog.scan import PathRange, PathRanges


@pytest.mark.parametrize(
    ("changed", "asked", "expected"),
    [
        ([], ("", None), False),
        ([("b", "d")], ("a", "b"), False),
        ([("b", "d")], ("d", None), False),
        ([("b", "d")], ("c", "e"), True),
        ([("b", None)], ("x", "y"), True),
        ([("c", "d"), ("a", "k")], ("e", "f"), True),
        ([("e", "f"), ("a", "b")], ("b", "e"), False),
    ],
)
def test_a_range_has_changed_if_any_changed_one_overlaps_it(changed, asked, expected):
    assert PathRanges(PathRange(*paths) for paths in changed).within(PathRange(*asked)) is expected
