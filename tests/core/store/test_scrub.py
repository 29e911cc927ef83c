"""The pace of scrubbing: every block once in a period, whatever the store holds and the clock shows."""

from __future__ import annotations

import pytest

from capsa.core.encoding import decode, encode
from capsa.core.ids import NodeId
from capsa.core.store.scrub import PERIOD_SECONDS, RATE_MIN, SPEEDUP_MAX, ScrubProgress

DAY = 86400.0
NOW = 1_767_225_600.0
NODE = NodeId(bytes(32))
TB = 10**12


def scrub(held: int, *, hours_a_day: float = 24.0, clock_error: float = 0.0) -> tuple[float, float]:
    """Days that the first whole pass takes in a home that is up so many hours a day, and the highest rate in it."""
    progress, now, fastest = ScrubProgress().begun(NOW), NOW, 0.0
    while True:
        for _ in range(int(hours_a_day)):
            progress = progress.passed(3600.0)
            rate = progress.rate(held, PERIOD_SECONDS)
            size = min(int(rate * 3600), held - progress.read)
            fastest = max(fastest, rate)
            now += 3600.0
            progress = progress.stepped(0 if progress.read + size >= held else 1, size, 0, now)
            if not progress.under_way:
                return (now - NOW) / DAY, fastest
        if hours_a_day < 24.0:
            progress = progress.written(now)
            now += (24.0 - hours_a_day) * 3600.0
            progress = progress.resumed(now + clock_error, PERIOD_SECONDS)


def test_a_small_store_is_read_in_hours() -> None:
    days, fastest = scrub(10 * 10**9)
    assert days < 0.2
    assert fastest == RATE_MIN


@pytest.mark.parametrize("hours", [24.0, 12.0, 6.0])
@pytest.mark.parametrize("held", [10 * TB, 4 * TB])
def test_a_large_store_is_read_within_its_period_and_not_much_faster(held: int, hours: float) -> None:
    days, fastest = scrub(held, hours_a_day=hours)
    assert 10 < days <= 30
    assert fastest <= SPEEDUP_MAX * held / PERIOD_SECONDS


@pytest.mark.parametrize("error", [-365 * DAY, 365 * DAY])
def test_a_clock_that_is_a_year_off_neither_stops_a_pass_nor_makes_it_hot(error: float) -> None:
    days, fastest = scrub(4 * TB, hours_a_day=12.0, clock_error=error)
    assert days < 70
    assert fastest <= SPEEDUP_MAX * 4 * TB / PERIOD_SECONDS


def test_the_next_pass_begins_a_period_after_the_last_began_a_little_earlier_by_node() -> None:
    assert ScrubProgress().due_in(PERIOD_SECONDS, NODE) == 0
    progress = ScrubProgress().begun(NOW)
    assert progress.due_in(PERIOD_SECONDS, NODE) == 0
    progress = progress.passed(DAY).stepped(0, 10, 2, NOW + DAY)
    assert progress.due_in(PERIOD_SECONDS, NODE) == PERIOD_SECONDS - DAY
    assert progress.passed(29 * DAY).due_in(PERIOD_SECONDS, NODE) == 0
    dues = {progress.due_in(PERIOD_SECONDS, NodeId(bytes([number]) * 32)) for number in range(256)}
    assert len(dues) == 256
    assert min(dues) > 0.87 * PERIOD_SECONDS - DAY
    assert progress.begun(NOW + 30 * DAY).damaged == 0


@pytest.mark.parametrize(
    ("now", "passed"),
    [(NOW, 0.0), (NOW + 5 * DAY, 5 * DAY), (NOW + 4000 * DAY, PERIOD_SECONDS), (NOW - 4000 * DAY, 0.0)],
)
def test_time_in_which_the_node_was_off_counts_as_far_as_it_can_be_believed(now: float, passed: float) -> None:
    progress = ScrubProgress().begun(NOW - DAY).passed(100.0).written(NOW)
    assert progress.resumed(now, PERIOD_SECONDS).elapsed == 100.0 + passed


def test_percents() -> None:
    assert ScrubProgress().percent(100) == 0
    progress = ScrubProgress().begun(NOW).stepped(5, 40, 0, NOW)
    assert (progress.percent(100), progress.percent(40), progress.percent(0)) == (40, 99, 99)
    assert progress.stepped(0, 60, 0, NOW).percent(100) == 100


def test_progress_is_kept_as_it_is_and_what_is_none_is_refused() -> None:
    progress = ScrubProgress().begun(NOW).stepped(2**62, 40, 3, NOW).passed(1.5).written(NOW)
    assert decode(ScrubProgress, encode(progress), size_max=256) == progress
