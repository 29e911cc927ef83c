"""Which snapshots rules keep."""

from __future__ import annotations

from datetime import date, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from capsa.core.snapshots.rules import (
    KEEP_ALL,
    KeepRules,
    apply_rules,
    parse_keep_count,
    parse_keep_within,
)
from capsa.errors import UsageError
from tests.core.snapshots.dated import BERLIN, Snapshot, berlin

DAY = 86400
NOW = berlin("2026-12-21 10:15")


def kept(rules: KeepRules, snapshots: list[Snapshot], now: float = NOW) -> list[Snapshot]:
    return [one.snapshot for one in apply_rules(rules, snapshots, now, BERLIN) if one.reasons]


def nights(number: int) -> list[Snapshot]:
    """Return a snapshot of each of the last nights, the oldest first."""
    last = date(2026, 12, 21)
    return [Snapshot(berlin(f"{last - timedelta(days=ago)} 03:00")) for ago in reversed(range(number))]


def days(snapshots: list[Snapshot]) -> list[int]:
    return [round((NOW - one.created) // DAY) for one in snapshots]


def test_days_weeks_and_months_are_those_of_the_calendar() -> None:
    year = nights(365)
    assert days(kept(KeepRules(daily=3), year)) == [2, 1, 0]
    assert days(kept(KeepRules(weekly=3), year)) == [8, 1, 0]  # today is a Monday
    assert days(kept(KeepRules(monthly=3), year)) == [51, 21, 0]
    assert days(kept(KeepRules(yearly=9), year)) == [364, 355, 0]  # also the oldest, while there is room
    assert days(kept(KeepRules(within=2 * DAY), year)) == [1, 0]
    assert days(kept(KeepRules(last=1, monthly=2, within=2 * DAY), year)) == [21, 1, 0]


def test_days_without_a_snapshot_do_not_count() -> None:
    sundays = nights(85)[::7]
    assert kept(KeepRules(daily=4), sundays) == sundays[-4:]


def test_each_snapshot_says_what_keeps_it() -> None:
    hours = [Snapshot(berlin(f"2026-12-20 {hour}")) for hour in ("01:00", "02:00", "02:30", "03:00")]
    reasons = [one.reasons for one in apply_rules(KeepRules(1, 2, 5, within=3601), hours, NOW, BERLIN)]
    assert reasons == [
        ("oldest daily",),
        ("within 1 h 0 min",),
        ("hourly", "within 1 h 0 min"),
        ("last", "hourly", "daily", "within 1 h 0 min"),
    ]


def test_what_others_have_a_cap_of_is_kept_and_does_not_count() -> None:
    shared = Snapshot(NOW - 5, "shared")
    assert kept(KeepRules(last=1), [*nights(3), shared]) == [nights(1)[0], shared]


def test_a_snapshot_with_a_name_is_kept_and_takes_no_place_of_another() -> None:
    old, new = Snapshot(NOW - 900 * DAY, "before the upgrade"), Snapshot(NOW - 5, "after it")
    judged = apply_rules(KeepRules(daily=1), [old, *nights(2), new], NOW, BERLIN)
    assert [one.reasons for one in judged] == [("has a name",), (), ("daily",), ("has a name",)]


@pytest.mark.parametrize("rule", KeepRules.__struct_fields__)
def test_a_negative_rule_forgets_nothing(rule) -> None:
    with pytest.raises(UsageError, match="cannot keep -1"):
        apply_rules(KeepRules(**{rule: -1}), nights(3), NOW, BERLIN)


def test_devices_and_prefixes_are_kept_apart() -> None:
    snapshots = [Snapshot(NOW, prefix=prefix, device=device) for prefix in ("", "a") for device in (b"1", b"2")]
    assert kept(KeepRules(last=1), snapshots * 2) == snapshots


@pytest.mark.safety
def test_forget_without_a_keep_rule_is_refused() -> None:
    with pytest.raises(UsageError, match="No rule"):
        apply_rules(KeepRules(), nights(3), NOW, BERLIN)


def test_snapshots_of_one_second_count_as_one_day() -> None:
    same = [Snapshot(0, number=number) for number in range(5)]
    assert [one.number for one in kept(KeepRules(last=3), same)] == [2, 3, 4]
    assert [one.number for one in kept(KeepRules(daily=3), same)] == [0, 4]
    assert kept(KeepRules(within=1), same) == same


@pytest.mark.safety
def test_keep_within_spares_earlier_snapshots_after_a_long_pause_or_a_clock_jump() -> None:
    month = [replace(one, number=number) for number, one in enumerate(nights(40))]
    later = [Snapshot(NOW + day * DAY, number=day - 460) for day in (500, 501)]
    left = kept(KeepRules(within=10 * DAY), [*month, *later], later[-1].created)
    assert left == [*month[-9:], *later]
    after_killed_runs = [replace(one, number=one.number + 300) for one in later]
    assert kept(KeepRules(within=10 * DAY), [*month, *after_killed_runs], later[-1].created)[:-2] == month[-9:]


def test_what_lies_before_a_pause_is_forgotten_once_the_time_has_passed_without_it() -> None:
    month = nights(40)
    assert kept(KeepRules(within=10 * DAY), [month[0], *month[-10:]]) == [month[0], *month[-10:]]
    assert kept(KeepRules(within=10 * DAY), [month[0], *month[-11:]]) == month[-10:]


def test_backups_that_are_rarer_than_the_time_to_keep_do_not_all_stay() -> None:
    month = nights(40)
    assert kept(KeepRules(within=DAY // 2), month) == month[-4:]
    *_, earlier, newest = apply_rules(KeepRules(within=DAY // 2), month, NOW, BERLIN)
    assert earlier.reasons == (f"{newest.reasons[0]} but for long pauses",)


SNAPSHOTS = st.lists(
    st.builds(
        Snapshot,
        created=st.integers(0, 900).map(lambda hours: NOW - hours * 5000),
        name=st.sampled_from(["", "", "", "named"]),
        device=st.sampled_from([b"1", b"2"]),
        number=st.integers(0, 40),
    ),
    max_size=40,
    unique_by=lambda one: one.number,
)
RULES = st.builds(
    KeepRules,
    **dict.fromkeys(("last", "hourly", "daily", "weekly", "monthly", "yearly"), st.integers(0, 5)),
    within=st.integers(0, 60).map(lambda days: days * DAY),
).filter(bool)


@given(SNAPSHOTS, RULES)
def test_the_newest_stay_and_rules_that_are_applied_again_forget_no_more(
    snapshots: list[Snapshot], rules: KeepRules
) -> None:
    left = kept(rules, snapshots)
    newest = {one.device: one for one in sorted(snapshots, key=lambda one: (one.created, one.number))}
    assert all(one in left for one in newest.values())
    assert all(one in left for one in snapshots if one.name)
    assert kept(rules, left) == left


@pytest.mark.gate
@given(SNAPSHOTS, SNAPSHOTS, RULES)
def test_a_clock_that_was_ahead_costs_no_true_snapshot(
    snapshots: list[Snapshot], others: list[Snapshot], rules: KeepRules
) -> None:
    ahead = [replace(one, created=one.created + 3650 * DAY) for one in others]
    assert kept(rules, [*snapshots, *ahead]) == [*kept(rules, snapshots), *ahead]


@pytest.mark.parametrize(("text", "number"), [("0", 0), (" 7 ", 7), ("unlimited", KEEP_ALL)])
def test_numbers_to_keep_are_read(text: str, number: int) -> None:
    assert parse_keep_count(text) == number


@pytest.mark.parametrize("text", ["", "-1", "1.5", "1000001", "9" * 99, "all of them"])
def test_absurd_numbers_are_refused(text: str) -> None:
    with pytest.raises(UsageError):
        parse_keep_count(text)


def test_months_of_restic_are_not_taken_for_minutes() -> None:
    assert parse_keep_within("30 days") == 30 * DAY
    assert parse_keep_within("6mo") == 186 * DAY
    with pytest.raises(UsageError, match="minutes or months") as raised:
        parse_keep_within("6m")
    assert "6min or 6mo" in raised.value.hint
