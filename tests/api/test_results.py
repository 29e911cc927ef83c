"""What the clients return."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from capsa.api.results import moment


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [
        (-0.5, datetime(1969, 12, 31, 23, 59, 59, tzinfo=UTC)),
        (-(2**63), datetime(1, 1, 1, tzinfo=UTC)),
        (2**63, datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)),
    ],
)
def test_any_time_is_a_whole_second_of_the_years_1_to_9999(seconds, expected):
    assert moment(seconds) == expected
