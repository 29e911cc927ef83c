"""Which problems an owner is told of, on a clock of our own."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from capsa.core.health.alarms import Alarm, AlarmEvent, Problem, ProblemHistory, after_failed_alert, judge

HOUR = 3600.0
DAY = 24 * HOUR
STEP = 300.0


def live(days: int, runs: Callable[[float], bool], wrong: Callable[[float], Mapping[Problem, str]]) -> list[Alarm]:
    """Look every five minutes in which the node runs; times are hours since a Monday's midnight."""
    troubles: dict[Problem, ProblemHistory] = {}
    told: list[Alarm] = []
    for step in range(int(days * DAY / STEP)):
        hour = step * STEP / HOUR
        if runs(hour):
            troubles, alarms = judge(troubles, wrong(hour), 1e9 + step * STEP, STEP)
            told += alarms
    return told


def test_a_month_of_ordinary_life_causes_no_alarm() -> None:
    def is_open(hour: float) -> bool:
        """A laptop that is used in the morning and in the evening, and stays at home for a week of holidays."""
        return (7 <= hour % 24 < 8 or 19 <= hour % 24 < 23) and not 14 <= hour / 24 < 21

    def wrong(hour: float) -> dict[Problem, str]:
        day, time = divmod(hour, 24)
        friends_are_away = day % 7 >= 5 or (day % 7 == 4 and time >= 18)
        found = {
            Problem.COPIES: friends_are_away or time < 7.5,
            Problem.FULL: day == 9 and 20 <= time < 22,
            Problem.BACKUP: time < 19.5 or day == 21,  # locked until the evening; a backlog after the holidays
            Problem.DAMAGE: day == 10 and time < 20,
        }
        return {problem: "It is wrong." for problem, is_so in found.items() if is_so}

    assert live(30, is_open, wrong) == []


def test_what_lasts_is_told_when_it_began_each_week_and_when_it_is_over() -> None:
    def wrong(hour: float) -> dict[Problem, str]:
        flickers = round(hour * 12) % 3 < 2  # a disk can be full every other minute
        return {Problem.FULL: "Full."} if 24 <= hour < 20 * 24 and flickers else {}

    told = live(30, lambda _: True, wrong)
    assert [alarm.event for alarm in told] == [AlarmEvent.BEGAN, AlarmEvent.LASTS, AlarmEvent.LASTS, AlarmEvent.OVER]
    assert {alarm.since for alarm in told} == {1e9 + DAY}


def test_a_disk_that_fails_is_told_at_once() -> None:
    _, [alarm] = judge({}, {Problem.DISK: "Failed."}, 1e9, 0.0)
    assert (alarm.event, alarm.message) == (AlarmEvent.BEGAN, "Failed.")


def test_a_clock_that_jumps_causes_no_flood() -> None:
    seen = {Problem.DISK: "Failed."}
    troubles, told = judge({}, seen, 1e9, 0.0)
    for jump in (400 * DAY, 0.0, 400 * DAY, 0.0):
        troubles, alarms = judge(troubles, seen, 1e9 + jump, STEP)
        told += alarms
    assert len(told) <= 3
    troubles, alarms = judge(troubles, seen, 1e9 + 7 * DAY, STEP)
    assert len(alarms) == 1


def test_what_could_not_be_told_is_told_the_next_day() -> None:
    seen = {Problem.DISK: "Failed."}
    troubles, [alarm] = judge({}, seen, 1e9, 0.0)
    troubles = {Problem.DISK: after_failed_alert(troubles[Problem.DISK], alarm)}
    assert judge(troubles, seen, 1e9 + DAY - 1, STEP)[1] == []
    assert [alarm.event for alarm in judge(troubles, seen, 1e9 + DAY, STEP)[1]] == [AlarmEvent.BEGAN]
