"""Of the states that writes leave, the spare ones and the last of each hour stay."""

from __future__ import annotations

import pytest

from capsa.core.targets.layout import StateName
from capsa.core.targets.write_states import replaced_write_states


@pytest.mark.parametrize(
    ("times", "replaced"),
    [
        ([], []),
        ([1], []),
        ([1, 2], []),
        ([1, 2, 3], [1]),
        ([3598, 3599, 3600, 3601, 3602], [3598, 3600]),
        ([7200, 10, 11], []),
    ],
)
def test_a_state_goes_if_the_next_one_is_of_the_same_hour(times, replaced):
    states = [StateName("a", number, time) for number, time in enumerate(times, 1)]
    assert [one.time for one in replaced_write_states(states)] == replaced
