"""Which claim parts on a target no state has ever listed."""

from __future__ import annotations

import pytest

from capsa.core.targets.deletion import find_never_listed
from capsa.core.targets.layout import StateName

LISTED, AT_HOME, ONLY_THERE = b"listed", b"at home", b"only there"


@pytest.mark.parametrize(
    ("numbers", "expected"),
    [([], {AT_HOME, ONLY_THERE}), ([1, 2], {AT_HOME, ONLY_THERE}), ([1, 3], {AT_HOME}), ([2, 3], {AT_HOME})],
)
def test_a_part_that_has_left_the_home_may_have_been_listed_by_a_state_that_was_thinned_out(numbers, expected):
    states = [StateName("p", number, number) for number in numbers]
    assert find_never_listed({LISTED, AT_HOME, ONLY_THERE}, {LISTED, AT_HOME}, {LISTED}, states) == expected
