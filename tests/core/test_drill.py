"""What a drill samples, and when the next one is due."""

from __future__ import annotations

from collections import Counter

import pytest

from capsa.core.drill import NAMED_MAX, SAMPLE_SIZE, Drill, DrillHistory, Miss, Outcome, Sample
from capsa.core.files.pages import CHUNK_SIZE
from tests.core.sample_versions import version

HOUR, DAY, NOW = 3600, 86400, 1_800_000_000
SEED = bytes(32)
PASSED = Drill(Outcome.PASSED)


def chosen(versions, size=SAMPLE_SIZE, seed=SEED, suspects=None):
    sample = Sample(seed, size, suspects or {})
    for one in versions:
        sample.add(one, one)
    return {int(one.key): parts for one, _, parts in sample.chosen()}


def size_of(sample):
    return sum(len(part) for parts in sample.values() for part in parts)


def missing(reason, *paths):
    return Drill(reason, missed=tuple(Miss(path, reason) for path in paths))


def test_all_that_fits_is_taken_whole_and_an_empty_file_too():
    assert chosen([version(0, 0), version(1, 150 * 10**6)]) == {0: [range(1)], 1: [range(150 * 10**6)]}


@pytest.mark.parametrize("size", [5 * 10**6, SAMPLE_SIZE])
def test_a_sample_fills_its_bound_and_never_passes_it(size):
    assert 0.8 * size <= size_of(chosen([version(n, 10**6 + n) for n in range(500)], size)) <= size


@pytest.mark.parametrize("size", [5 * 10**6, SAMPLE_SIZE])
def test_a_file_larger_than_the_bound_is_sampled_in_whole_chunks_from_all_over_it(size):
    [parts] = chosen([version(0, 20 * size + 5)], size).values()
    assert 0.7 * size <= sum(map(len, parts)) <= size
    assert not [part for part in parts if part.start % CHUNK_SIZE]
    assert parts[-1].stop - parts[0].start > 5 * size


def test_each_file_has_its_chance_wherever_it_stands():
    files = [version(n, 100) for n in range(20)]
    counts = Counter(n for seed in range(200) for n in chosen(files, 500, bytes([seed])))
    assert all(25 <= counts[n] <= 75 for n in range(20))


def test_a_seed_chooses_the_same_when_other_files_have_come():
    files = [version(n, 100) for n in range(200)]
    assert len(chosen(files[:190], 2000).keys() & chosen(files, 2000).keys()) >= 17


def test_the_place_that_was_lost_is_in_every_sample():
    files = [*(version(n, 10**6) for n in range(300)), version(300, 10**10)]
    for seed in range(3):
        sample = chosen(files, seed=bytes([seed]), suspects={files[7].root.hex(): 0, files[300].root.hex(): 6 * 10**9})
        assert 7 in sample
        assert any(6 * 10**9 in part for part in sample[300])


@pytest.mark.gate
def test_a_sample_of_tiny_files_is_bounded_by_their_number():
    assert len(chosen(version(n, 1) for n in range(21_000))) == 20_000


@pytest.mark.parametrize(
    ("history", "due"),
    [
        (DrillHistory(), True),
        (DrillHistory(passed=NOW - 29 * DAY), False),
        (DrillHistory(passed=NOW - 30 * DAY), True),
        (DrillHistory(passed=NOW + 400 * DAY), True),  # by a clock that was wrong
        (DrillHistory(tries=1, tried=NOW - HOUR + 1), False),
        (DrillHistory(tries=1, tried=NOW - HOUR), True),
        (DrillHistory(tries=1, tried=NOW + 400 * DAY), True),
        (DrillHistory(tried=NOW - 23 * HOUR), False),  # there was nothing to try
        (DrillHistory(passed=NOW - DAY, problem="lost"), True),
        (DrillHistory(problem="lost", tries=5, tried=NOW - 23 * HOUR), False),
        (DrillHistory(problem="lost", tries=5, tried=NOW - DAY), True),
    ],
)
def test_when_a_try_is_due(history, due):
    assert history.is_due(NOW) is due


def after_tries(times, drill):
    history = DrillHistory()
    for now in times:
        history = history.trying(now, b"%d" % now).after(drill, {}, now)
    return history


@pytest.mark.parametrize("reason", [Outcome.UNREACHABLE, Outcome.WAITING])
def test_what_does_not_come_is_a_problem_only_after_a_week_of_tries(reason):
    week = range(NOW, NOW + 7 * DAY + 1, HOUR)
    assert not after_tries(week[:-1], missing(reason, "a")).problem
    history = after_tries(week, missing(reason, "a"))
    assert (history.problem, history.seed) == ("1 file could not be fetched for a week", b"%d" % NOW)
    assert history.after(PASSED, {}, NOW + 8 * DAY) == DrillHistory(passed=NOW + 8 * DAY)


@pytest.mark.parametrize("jump", [10 * DAY, 400 * DAY, -400 * DAY])
def test_a_clock_that_jumps_or_a_computer_that_was_off_ends_no_week(jump):
    assert not after_tries([NOW, NOW + HOUR, NOW + jump, NOW + jump + HOUR], missing(Outcome.UNREACHABLE, "")).problem


def test_a_loss_is_a_problem_at_once_and_stays_while_holders_are_off():
    history = DrillHistory(passed=NOW - DAY).after(missing(Outcome.LOST, "a", "b"), {"aa": 0}, NOW)
    assert history == DrillHistory(NOW - DAY, NOW, "2 files could not be recovered", {"aa": 0})
    for drill in (missing(Outcome.UNREACHABLE, "a"), missing(Outcome.WAITING, "a"), Drill(Outcome.ALONE)):
        assert history.after(drill, {}, NOW + 1) == history


def test_a_new_loss_voids_what_came_back_in_earlier_tries():
    lost = missing(Outcome.LOST, "a")
    history = DrillHistory().trying(NOW, b"first").after(lost, {"aa": 0}, NOW).trying(NOW + DAY, b"second")
    assert history.after(lost, {"aa": 0}, NOW + DAY).trying(NOW + 2 * DAY, b"third").seed == b"second"
    assert history.after(lost, {"bb": 0}, NOW + DAY).trying(NOW + 2 * DAY, b"third").seed == b"third"


def test_what_came_back_a_week_ago_does_not_help_to_clear_a_problem():
    history = DrillHistory(problem="lost").trying(NOW, b"first")
    assert [history.trying(NOW + days * DAY, b"second").seed for days in (6, 7)] == [b"first", b"second"]


def test_suspects_are_bounded():
    history = DrillHistory(suspects={str(n): 0 for n in range(NAMED_MAX)})
    assert len(history.after(missing(Outcome.LOST, "a"), {"new": 0}, NOW).suspects) == NAMED_MAX


def test_a_drill_of_nothing_is_no_good_drill():
    assert DrillHistory(problem="lost").after(Drill(Outcome.EMPTY), {}, NOW) == DrillHistory()
