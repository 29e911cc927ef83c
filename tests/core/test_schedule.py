"""When folders are kept: on a clock of our own."""

from __future__ import annotations

from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from capsa.core.backup.history import (
    PAST_RUNS_MAX,
    FolderHistory,
    PastRun,
    Run,
    describe_failures,
    describe_gap,
    history_of,
)
from capsa.core.backup.settings import DAY, BackupSettings
from capsa.core.schedule import BUSY_S, QUIET_S, BackupTimers, is_due, is_overdue, may_snapshot, next_time

BERLIN = ZoneInfo("Europe/Berlin")
HOUR = 3600
DAILY = BackupSettings("/photos", "photos")
AT_NIGHT = BackupSettings("/photos", "photos", at=3 * 60)


def berlin(*moment: int) -> float:
    return datetime(*moment, tzinfo=BERLIN).timestamp()  # type: ignore[arg-type, misc]


@pytest.mark.parametrize(
    ("kept", "due"),
    [
        ((2026, 12, 1, 2, 59), (2026, 12, 1, 3, 0)),
        ((2026, 12, 1, 3, 0), (2026, 12, 2, 3, 0)),
        ((2026, 12, 31, 12, 0), (2027, 1, 1, 3, 0)),
        ((2026, 10, 24, 12, 0), (2026, 10, 25, 3, 0)),  # a day of 25 hours
        ((2026, 3, 28, 12, 0), (2026, 3, 29, 3, 0)),  # a day of 23 hours
    ],
)
def test_a_time_of_day_is_that_on_the_wall(kept: tuple[int, ...], due: tuple[int, ...]) -> None:
    assert next_time(AT_NIGHT, berlin(*kept), BERLIN) == berlin(*due)


def test_what_was_missed_is_done_once_and_a_clock_that_jumps_neither_floods_nor_starves() -> None:
    now = berlin(2026, 12, 20, 12)
    for rule in (DAILY, AT_NIGHT):
        assert is_due(rule, 0, now, BERLIN)
        assert is_due(rule, now - 9 * DAY, now, BERLIN)
        assert not is_due(rule, now - 1, now, BERLIN)
        ahead = now + 365 * DAY  # it was kept while the clock was a year ahead
        assert is_due(rule, ahead, now, BERLIN)
        assert not is_due(rule, now, now + 1, BERLIN)


def test_a_folder_is_read_when_it_is_quiet_and_one_that_never_is_now_and_then() -> None:
    pace = BackupTimers()
    assert pace.next_run() is None
    pace = pace.changed(100.0).changed(103.0)
    assert pace.next_run() == 103.0 + QUIET_S
    for second in range(104, 2000):
        pace = pace.changed(float(second))
    assert pace.next_run() == 700.0
    assert pace.begun().next_run() is None


def test_what_changes_during_a_run_is_for_the_next_which_leaves_time_for_others() -> None:
    pace = BackupTimers().changed(0.0).begun().changed(12.0).ended(10.0, 20.0, busy=False)
    assert pace.next_run() == 70.0


def test_a_file_that_never_stops_changing_is_read_after_an_hour() -> None:
    pace, now = BackupTimers(), 0.0
    while pace.quiet_s(now):
        assert now <= BUSY_S + 60
        pace = pace.begun().ended(now, now + 1, busy=True)
        when = pace.next_run()
        assert when is not None
        now = when
    assert now >= BUSY_S
    assert pace.ended(now, now, busy=False).quiet_s(now) == QUIET_S


def test_a_failure_is_tried_again_ever_less_often() -> None:
    pace, now, tries = BackupTimers(), 0.0, 0
    while now < DAY:
        pace, tries = pace.begun().failed(now), tries + 1
        now = pace.next_run() or 0.0
    assert 24 < tries < 40
    assert pace.ended(now, now, busy=False).failures == 0


def test_a_failed_run_changes_nothing_but_the_reason() -> None:
    before = FolderHistory(1.0, 50.0, 7)
    after = Run(problem="it is empty").after(before, 60.0)
    failed = PastRun(60.0, "failed", reason="it is empty")
    assert after == FolderHistory(1.0, 50.0, 7, problem="it is empty", runs=(failed,))
    assert Run(9, 1).after(after, 70.0) == FolderHistory(1.0, 70.0, 9, 1, runs=(failed, PastRun(70.0, "incomplete")))


@pytest.mark.parametrize(
    ("run", "remembered"),
    [
        (Run(1, new_bytes=5), PastRun(1.0, "stored", 5)),
        (Run(1, new_bytes=5, lacks_targets=True), PastRun(1.0, "uncopied", 5)),
        (Run(1, 1, failure="unreadable", lacks_targets=True), PastRun(1.0, "incomplete", 0, "unreadable")),
        (Run(1, kept_back="no snapshot"), PastRun(1.0, "incomplete", 0, "no snapshot")),
        (Run(problem="unlock them", locked=True), PastRun(1.0, "failed", 0, "Your keys were locked")),
        (Run(problem=5000 * "x"), PastRun(1.0, "failed", 0, 199 * "x" + "…")),
    ],
)
def test_a_run_is_remembered_with_its_outcome(run, remembered) -> None:
    assert run.after(FolderHistory(), 1.0).runs == (remembered,)


def test_an_old_failure_leaves_the_history_even_if_the_clock_was_set_back() -> None:
    history = Run(problem="it is empty").after(FolderHistory(size=9), 5000.0)
    assert history.size == 9
    for began in range(PAST_RUNS_MAX):
        history = Run(1).after(history, began)
    assert [one.began for one in history.runs] == list(range(PAST_RUNS_MAX))


def test_who_asks_is_told_since_when_a_folder_was_not_stored_and_why() -> None:
    tuesday = berlin(2026, 12, 15, 20)
    locked = FolderHistory(1.0, tuesday, 7, problem="run 'capsa unlock'", locked=True)
    assert not is_overdue(DAILY, locked, tuesday + 23 * HOUR, BERLIN)
    assert is_overdue(DAILY, locked, tuesday + 24 * HOUR, BERLIN)
    gap = describe_gap(DAILY, locked, tuesday + 3 * DAY, BERLIN)
    assert gap == "photos not backed up since Tuesday: run 'capsa unlock'"
    assert "since 20:00:" in describe_gap(DAILY, locked, tuesday + 300, BERLIN)
    assert "since 15 December:" in describe_gap(DAILY, locked, tuesday + 9 * DAY, BERLIN)
    working = FolderHistory(1.0, tuesday, 7)
    assert not is_overdue(DAILY, working, tuesday + 47 * HOUR, BERLIN)
    assert is_overdue(DAILY, working, tuesday + 48 * HOUR, BERLIN)
    new = FolderHistory(tuesday)
    assert not is_overdue(DAILY, new, tuesday + 60, BERLIN)
    assert "never" in describe_gap(DAILY, new, tuesday, BERLIN)


def test_files_that_cannot_be_stored_are_told_until_a_run_stores_them() -> None:
    some = Run(8, 2, failure="photos/sea cannot be read: Permission denied").after(FolderHistory(1.0), 60.0)
    assert describe_failures(DAILY, some) == (
        "2 files of photos not backed up: photos/sea cannot be read: Permission denied"
    )
    assert describe_failures(DAILY, Run(10).after(some, 70.0)) == ""


def test_a_folder_that_takes_over_a_path_was_not_stored_yet() -> None:
    stored = Run(8).after(history_of(DAILY, {}, 1.0), 60.0)
    assert history_of(DAILY, {"photos": stored}, 70.0) == stored
    moved = BackupSettings("/mnt/photos", "photos")
    assert history_of(moved, {"photos": stored}, 70.0) == FolderHistory(70.0, folder="/mnt/photos")


@pytest.mark.gate
def test_folders_that_always_change_make_one_snapshot_an_hour_together_and_one_each_at_night() -> None:
    rules = [BackupSettings(f"/{number}", str(number), at=3 * 60, watch=True) for number in range(10)]
    now = midnight = berlin(2026, 12, 21)
    histories = [FolderHistory(snapshot=midnight - HOUR * number) for number in range(10)]
    made: list[tuple[float, int]] = []
    while now < midnight + 2 * DAY:
        for place, rule in enumerate(rules):
            if may_snapshot(rule, histories[place], now, watched=10, zone=BERLIN):
                histories[place] = Run(1, snapshot=True).after(histories[place], now)
                made.append((now, place))
        now += 60
    assert len(made) <= 2 * (24 + 10)
    for night in (midnight, midnight + DAY):
        assert {place for when, place in made if when == night + 3 * HOUR} == set(range(10))


@pytest.mark.parametrize("rule", [BackupSettings("/photos", "photos", every=60), DAILY])
def test_every_run_of_a_folder_that_is_not_watched_may_make_a_snapshot(rule: BackupSettings) -> None:
    assert may_snapshot(rule, FolderHistory(snapshot=1000.0), 1060.0, watched=3)


def test_a_watched_folder_gets_one_snapshot_an_hour_and_a_clock_that_was_ahead_holds_up_none() -> None:
    often = BackupSettings("/photos", "photos", every=60, watch=True)
    made = FolderHistory(snapshot=1000.0)
    assert [may_snapshot(often, made, now, watched=1) for now in (10.0, 1060.0, 1000.0 + HOUR)] == [True, False, True]
    changed = Run(1, changed=True).after(made, 2000.0)
    assert (changed.snapshot, changed.changed) == (1000.0, True)
    assert Run(1, snapshot=True).after(changed, 3000.0) == FolderHistory(
        kept=3000.0, files=1, snapshot=3000.0, runs=(*changed.runs, PastRun(3000.0, "stored"))
    )
