"""When a node may collect: clocks compared, members vanished at once, and bins that nobody's clock confirmed."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from capsa.core.encoding import decode, encode
from capsa.core.ids import OwnerId
from capsa.core.store.collection import Allowance, ClockHistory, Observation, UnconfirmedBinTimes, compute_allowance

YEAR = 365 * 86400.0
DAY = 86400.0
WEEK = 7 * DAY
NOW = 1_767_225_600.0


@dataclass(frozen=True)
class Case:
    """How many other owners there are, and by owner how far ahead their nodes' clocks are (fresh ones)."""

    owners: int
    ahead: list[tuple[str, float]]
    allowance: Allowance


@pytest.mark.parametrize(
    "case",
    [
        Case(0, [], Allowance.UNRETAINED),
        Case(1, [], Allowance.NOTHING),
        Case(1, [("b", 0.0)], Allowance.ALL),
        Case(1, [("b", 3600.0)], Allowance.ALL),
        Case(1, [("b", 3601.0)], Allowance.NOTHING),
        Case(1, [("b", -YEAR)], Allowance.NOTHING),
        Case(2, [("b", 0.0)], Allowance.NOTHING),
        Case(2, [("b", 0.0), ("c", 10.0)], Allowance.ALL),
        Case(2, [("b", 0.0), ("c", YEAR)], Allowance.NOTHING),
        Case(2, [("b", -YEAR), ("c", YEAR)], Allowance.NOTHING),  # their mean would confirm us
        Case(2, [("b", 0.0), ("b", 0.0)], Allowance.NOTHING),
        Case(3, [("b", 0.0), ("c", 0.0)], Allowance.NOTHING),
        Case(3, [("b", 0.0), ("c", 0.0), ("d", YEAR)], Allowance.ALL),
        Case(3, [("b", 0.0), ("c", YEAR), ("d", YEAR)], Allowance.NOTHING),
        Case(3, [("b", 0.0), ("c", YEAR), ("d", -YEAR)], Allowance.ALL),
        Case(9, [("b", 0.0), ("c", 0.0), ("d", 0.0)], Allowance.ALL),
        Case(9, [("b", 0.0), ("c", 0.0), ("d", -YEAR), ("e", -YEAR)], Allowance.NOTHING),
        Case(9, [("b", 0.0), ("c", 0.0), ("d", 0.0), ("e", -YEAR)], Allowance.ALL),
        # Many nodes are one voice, as their median says.
        Case(3, [("b", 0.0)] * 9 + [("c", YEAR), ("d", YEAR)], Allowance.NOTHING),
        Case(3, [("b", 0.0), ("c", 0.0)] + [("d", YEAR)] * 9, Allowance.ALL),
        Case(1, [("b", YEAR), ("b", 0.0), ("b", 0.0)], Allowance.ALL),
    ],
)
def test_a_clock_is_compared_with_those_of_other_owners(case: Case) -> None:
    observations = [Observation(OwnerId(owner.encode() * 32), ahead, 1.0) for owner, ahead in case.ahead]
    assert compute_allowance(observations, owners=case.owners) is case.allowance
    assert compute_allowance(reversed(observations), owners=case.owners) is case.allowance


@pytest.mark.parametrize("age", [601.0, 1e9, -1.0, float("nan")])
def test_what_was_told_long_ago_says_nothing(age: float) -> None:
    owners = [OwnerId(bytes([number]) * 32) for number in range(3)]
    fresh = [Observation(owner, 0.0, 600.0) for owner in owners]
    assert compute_allowance(fresh, owners=3) is Allowance.ALL
    assert compute_allowance([*fresh[:2], Observation(owners[2], 0.0, age)], owners=3) is Allowance.NOTHING


def test_with_a_confirmed_clock_a_bin_lasts_its_days() -> None:
    assert UnconfirmedBinTimes().ripe(NOW, WEEK) == NOW - WEEK
    assert UnconfirmedBinTimes().passed(1e9, WEEK).ripe(NOW, WEEK) == NOW - WEEK


@pytest.mark.parametrize("wrong", [-50 * YEAR, -YEAR, -DAY, 0.0, YEAR])
def test_what_went_to_the_bin_by_an_unconfirmed_clock_stays_for_its_days_of_time_seen_to_pass(wrong: float) -> None:
    """Whatever the clock showed at the binning, and whatever it shows now."""
    since = int(NOW + wrong)
    for shown in (NOW, NOW + YEAR, NOW + 100 * YEAR):
        watch = UnconfirmedBinTimes().passed(12_345.0, WEEK).binning(NOW + wrong, WEEK)
        assert watch.ripe(shown, WEEK) < since
        for _ in range(6):
            watch = watch.passed(DAY, WEEK)
            assert watch.ripe(shown, WEEK) < since
        assert watch.passed(3 * DAY, WEEK).ripe(shown, WEEK) == shown - WEEK


def test_the_earliest_of_several_binnings_counts_and_the_list_stays_short() -> None:
    watch = UnconfirmedBinTimes()
    for hour in range(2000):
        watch = watch.passed(3600.0, WEEK).binning(NOW + 3600.0 * hour, WEEK)
        assert len(watch.slots) <= 10
    watch = watch.binning(NOW - YEAR, WEEK).binning(NOW, WEEK)
    assert watch.ripe(NOW + YEAR, WEEK) == int(NOW - YEAR) - 1
    assert decode(UnconfirmedBinTimes, encode(watch), size_max=4096) == watch


def test_a_home_that_is_alone_and_always_on_discards_after_a_little_more_than_the_days() -> None:
    watch, now = UnconfirmedBinTimes(), NOW
    for _ in range(30 * 24):
        watch, now = watch.passed(3600.0, WEEK).binning(now, WEEK), now + 3600.0
    assert now - WEEK - 1.5 * DAY <= watch.ripe(now, WEEK) <= now - WEEK


def test_a_bin_that_is_made_longer_waits_no_more_than_its_new_time() -> None:
    week, month = 7 * 86400.0, 30 * 86400.0
    noted = UnconfirmedBinTimes(up_seconds=50 * week).binning(1000.0, week).passed(0.0, month)
    assert noted.passed(month - 1, month).slots
    assert not noted.passed(month * 9 / 8, month).slots


@pytest.mark.parametrize(
    ("days", "ripe"),
    [
        ([50], None),
        ([50, 51], 43),
        ([50, 51, 51.5], 43),
        ([50, 400], 43),
        ([50, 400, 400.5], 43),
        ([50, 400, 51], 43),
        ([50, 400, 51, 52], 44),
        ([50, 400, 401], 393),
        ([50, 49.5, 50.5, 51.5], 43),  # the time zone was corrected
        ([50, -400, -399, 51, 52], None),
        ([50, -400, 51, 56, 57], None),
        ([50, -400, 51, 58, 59], 51),
        ([50, -100, 90, 91], None),  # the computer was off for longer than the period before its clock fell
        ([50, -100, 90, 97, 98], 90),
        ([50, 300, 51, -100, 90, 91], None),  # an earlier jump ahead does not hide the fall
        ([50, -100, -98, -100, -97, 90, 91], None),  # the clock falls again at each start
        ([50, -100, 300, 90, 91], None),  # the first correction went too far
        ([50, -100, 300, 90, 97, 98], 90),
        ([50, 400, 399.9], 43),  # a small setback is no second collection
        ([50, 400, 390], 43),
        ([-9000, 50, 51], None),  # the clock was wrong from the first collection on
        ([50, 4000, 4001], None),
    ],
)
def test_without_another_clock_a_time_counts_once_the_next_daily_collection_has_seen_it_pass(days, ripe) -> None:
    history = ClockHistory()
    for day in days:
        history = history.seen(NOW + day * DAY)
    found = history.ripe(NOW + days[-1] * DAY, WEEK)
    assert found < 0 if ripe is None else found == NOW + ripe * DAY
