"""How long nodes are usually up at a stretch, and which copies will be there."""

from __future__ import annotations

import math

import pytest

from capsa.core.encoding import decode, encode
from capsa.core.peers.uptime import STRETCHES_MAX, Uptime, is_back_late

HOUR = 3600.0
BRIEF = HOUR / 3


def live(*hours: float, up: bool = True) -> Uptime:
    """The habit of a node that is up and away by turns; `up` says whether it is up at first."""
    habit = Uptime()
    for length in hours:
        habit = habit.after(length * HOUR, up=up, brief_s=BRIEF)
        up = not up
    return habit


@pytest.mark.parametrize(
    ("habit", "stays", "returns"),
    [
        (Uptime(), math.inf, math.inf),
        (live(14, 10, 14, 10, 14), math.inf, math.inf),  # little is known
        (live(14, 10, 14, 10, 14, 10, 2), 12, 10),
        (live(14, 10, 14, 10, 14, 10, 15), 0, 10),
        (live(14, 10, 14, 10, 14, 10, 14, 4), 14, 6),
        (live(14, 10, 14, 10, 14, 10, 14, 11), 14, math.inf),  # it is late already
        (live(14, 10, 14, 1e9, 14, 10, 14, 10, 2), 12, 10),  # a clock jumped
        (live(14, 10, 4, 0.1, 10, 10, 14, 10, 2), 12, 10),  # it restarted, which is no stretch
        (live(14, 4, 0.1, 6, 14, 10, 14, 10, 2), 12, 10),  # it woke for a moment
    ],
)
def test_nodes_come_and_go_as_usual(habit: Uptime, stays: float, returns: float) -> None:
    assert (habit.stays_s / HOUR, habit.returns_s / HOUR) == (stays, returns)


def test_a_habit_stays_small_whatever_the_clocks_said() -> None:
    habit = live(*[14, 10] * 100, 1e300, -1.0, 3)
    assert len(habit.stretches) <= STRETCHES_MAX
    assert decode(Uptime, encode(habit), size_max=200) == habit


@pytest.mark.parametrize(
    ("observer", "other", "replaced_in", "late"),
    [
        (live(14, 10, 14, 10, 14, 10, 12), live(14, 10, 14, 10, 14, 10, 14, 1), 11, True),
        (live(14, 10, 14, 10, 14, 10, 2), live(14, 10, 14, 10, 14, 10, 14, 1), 11, False),
        (live(14, 10, 14, 10, 14, 10, 12), live(1000, 5), 7, True),
        (live(14, 10, 14, 10, 14, 10, 12), live(1000, 11), 1, False),  # its copies are made again before
        (live(1000), live(1000, 1), 11, False),
    ],
)
def test_a_copy_is_of_no_use_that_comes_back_when_the_last_one_has_left(
    observer: Uptime, other: Uptime, replaced_in: float, late: bool
) -> None:
    assert is_back_late(observer, other, replaced_in_s=replaced_in * HOUR) is late


def test_only_nodes_that_stay_are_relied_on() -> None:
    assert live(14, 10, 14, 10, 14, 10, 2).leaves_within(168 * HOUR)
    assert live(14, 10, 14, 10).leaves_within(168 * HOUR)
    assert not live(14, 10, 14, 10, 168).leaves_within(168 * HOUR)
    assert not live(800, 1, 14, 1, 2).leaves_within(168 * HOUR)
    assert not live(14, 10, 2).leaves_within(168 * HOUR)
    assert not Uptime().leaves_within(168 * HOUR)
