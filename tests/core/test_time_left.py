"""An estimate is given only where it says something."""

from __future__ import annotations

import pytest

from capsa.core.time_left import TimeLeft

MB = 1_000_000


def estimate(total, *phases):
    """Return the last estimate after some phases, each of some seconds at some bytes a second."""
    time_left, now, done = TimeLeft(total, 0.0), 0, 0
    for seconds, speed in phases:
        for _ in range(seconds):
            now, done = now + 1, done + speed
            found = time_left.estimate(done, now)
    return found


def test_a_steady_speed_gives_one_time():
    assert estimate(1000 * MB, (100, MB)) == (900, 900)


def test_a_varying_speed_gives_a_range():
    assert estimate(1000 * MB, (30, 3 * MB), (30, MB)) == (440, 880)


def test_a_burst_of_deduplicated_files_is_forgotten():
    assert estimate(11_000 * MB, (10, 1000 * MB), (400, MB)) == (600, 600)


@pytest.mark.parametrize(
    ("total", "phases"),
    [
        pytest.param(1000 * MB, [(3, MB)], id="the first seconds"),
        pytest.param(1000 * MB, [(60, 0)], id="nothing is done"),
        pytest.param(1000 * MB, [(60, MB), (40, 0)], id="stalled"),
        pytest.param(11_000 * MB, [(10, 1000 * MB), (40, MB)], id="just after a burst"),
        pytest.param(10 * MB, [(60, MB)], id="more than the total"),
        pytest.param(10**15, [(60, 1)], id="ages"),
    ],
)
def test_no_guess_is_made(total, phases):
    assert estimate(total, *phases) is None


def test_no_time_has_passed():
    assert TimeLeft(MB, 5.0).estimate(1, 5.0) is None
