"""Times: written as RFC 3339 has it, and read so."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta, timezone

import pytest

from capsa.core.snapshots.moments import parse_instant, parse_period, parse_retention
from capsa.core.text.times import moment, rfc3339, show_day, show_deadline, show_moment
from capsa.errors import UsageError


@pytest.mark.parametrize(
    ("time", "text"),
    [
        (0, "1970-01-01T00:00:00Z"),
        (-0.5, "1969-12-31T23:59:59Z"),
        (1700000000.9, "2023-11-14T22:13:20Z"),
        (-(2**63) / 1e9, "1677-09-21T00:12:43Z"),
        (-1e15, "0001-01-01T00:00:00Z"),
        (1e15, "9999-12-31T23:59:59Z"),
    ],
)
def test_times_are_rfc_3339(time: float, text: str) -> None:
    assert rfc3339(time) == text


@pytest.mark.parametrize(
    ("text", "time"),
    [
        ("1970-01-01", 0),
        ("2036-01-31", 2085350400),
        ("2036-01-31T18:00:00Z", 2085415200),
        ("2036-01-31T18:00:00+02:00", 2085408000),
        ("2036-01-31T18:00:00.5Z", 2085415200),
        ("0001-01-01T00:00:00Z", -62135596800),
        ("9999-12-31", 253402214400),
        ("31.01.2036", 2085350400),
        ("31-1-2036", 2085350400),
        ("1/31/2036", 2085350400),
        ("2036/1/31", 2085350400),
        (" 02.02.2036 ", 2085523200),
    ],
)
def test_times_are_read(text: str, time: int) -> None:
    assert parse_instant(text, 0, UTC) == time


@pytest.mark.parametrize(
    "text",
    [
        "",
        "now",
        "2036",
        "2036-13-01",
        "2036-02-30",
        "31.01.36",
        "31.13.2036",
        "12036-01-31",
        "2036-01-3\u0661",
    ],
)
def test_what_is_no_time_is_refused(text: str) -> None:
    with pytest.raises(UsageError):
        parse_instant(text, 0, UTC)


@pytest.mark.parametrize(
    ("text", "asked"),
    [
        ("01.02.2036", "2036-02-01 or 2036-01-02"),
        ("1/2/2036", "2036-02-01 or 2036-01-02"),
        ("2036-01-31T18-00", "zone"),
    ],
)
def test_a_time_that_may_mean_another_is_asked_about(text: str, asked: str) -> None:
    with pytest.raises(UsageError, match=asked):
        parse_instant(text, 0, UTC)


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


@pytest.mark.parametrize("hours", [-11, 0, 5.5, 14])
@pytest.mark.parametrize("at", [-86401, 0, 1700000000, 1709251199, 4102358400])
def test_a_time_that_was_shown_is_read_as_the_period_that_contains_it(at, hours):
    zone = timezone(timedelta(hours=hours))
    lengths = {show_moment(at, zone, with_seconds=True): 1, show_moment(at, zone): 60, show_day(at, zone): 86400}
    for shown, length in lengths.items():
        period = parse_period(shown, 1700000000, zone)
        assert period.start <= at < period.end == period.start + length


@pytest.mark.parametrize("until", [4102358400, 4102358459])
def test_a_deadline_that_was_shown_is_read_as_the_same_second(until):
    assert parse_retention(show_deadline(until), 1700000000) == (until, 0)


def test_a_time_that_has_no_local_form_is_shown_in_utc():
    assert show_moment(1e15, timezone(timedelta(hours=2))) == "31 December 9999, 23:59 UTC"
