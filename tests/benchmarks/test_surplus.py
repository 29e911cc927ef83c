"""The goal for the stored bytes after an outage, an addition and a replacement."""

from __future__ import annotations

import pytest

from benchmarks.surplus import GOAL, measure


@pytest.mark.parametrize(
    "hour_seconds", [pytest.param(150.0, marks=pytest.mark.full), pytest.param(3600.0, marks=pytest.mark.big)]
)
def test_six_hosts_are_back_at_three_copies_a_day_after_an_outage_an_addition_and_a_replacement(tmp_path, hour_seconds):
    on_the_way = []
    last = measure(tmp_path, hour_seconds=hour_seconds, report=on_the_way.append)
    assert max(one.stored for one in on_the_way) > GOAL
    assert 3.0 <= last.stored <= GOAL
