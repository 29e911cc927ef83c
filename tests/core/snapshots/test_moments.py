"""Days and times as people write them."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from itertools import product
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from capsa.core.snapshots.moments import (
    parse_instant,
    parse_moment,
    parse_period,
    parse_retention,
    parse_since,
    parse_time_of_day,
)
from capsa.core.text.times import show_moment
from capsa.errors import UsageError
from tests.core.snapshots.dated import BERLIN, berlin

NOW = berlin("2026-12-21 10:15:30")
"""A Monday."""


@pytest.mark.parametrize(
    ("text", "end"),
    [
        *((text, "2026-12-16") for text in ("2026-12-15", "2026/12/15", "15.12.2026", "12/15/2026", "20261215")),
        *((text, "2026-12-16") for text in ("15 Dec 2026", "15. december 2026", "Dec 15, 2026", "15-Dec-2026")),
        *((text, "2026-12-16") for text in ("December 15th", "15 dec", "Tue, 15 Dec 2026", "2026\u201112\u201115")),
        *((text, "2026-12-16") for text in ("  TUESDAY ", "last tuesday", "tue", "6 days ago", "on Tuesday")),
        *((text, "2026-12-15 03:01") for text in ("2026-12-15 03:00", "2026-12-15T03:00", "15.12.2026 3:00")),
        *((text, "2026-12-15 03:01") for text in ("2026-12-15T02:00Z", "2026-12-14 21:00 -0500", "tuesday 3 a.m.")),
        *((text, "2026-12-15 03:01") for text in ("2026-12-15 3AM", "Tuesday at 03:00", "03:00 15 December")),
        *((text, "2026-12-15 03:00:13") for text in ("2026-12-15 03:00:12", "Tue Dec 15 03:00:12 2026")),
        *((text, "2026-12-15 03:00:13") for text in ("20261215T020012Z", "2026-12-15T03:00:12.345+01:00")),
        *((text, "2026-12-21 03:01") for text in ("03:00", "3:00 am", "today 03:00")),
        *((text, "2026-12-20 23:01") for text in ("23:00", "11 pm", "yesterday 23:00", "1 day ago 23:00")),
        *((text, "2026-12-22") for text in ("today", "2026-12-21", "0 days ago")),
        *((text, "2026-12-21") for text in ("yesterday", "a day ago", "Sunday", "last week")),
        *((text, "2026-12-15") for text in ("monday", "last Monday", "a week ago", "1w ago")),
        *((text, "2026-12-21 08:15:31") for text in ("2h ago", "2 hours ago", "1h 60min ago")),
        ("an hour ago", "2026-12-21 09:15:31"),
        *((text, "2026-12-01") for text in ("last month", "2026-11", "November 2026", "Nov 30")),
        *((text, "2026-01-01") for text in ("last year", "2025", "31 dec")),
        *((text, "2026-11-22") for text in ("a month ago", "1mo ago")),
        ("29 Feb", "2024-03-01"),
        ("12 am", "2026-12-21 00:01"),
        ("12:30 pm", "2026-12-20 12:31"),
        ("10:15", "2026-12-21 10:16"),
    ],
)
def test_moments_are_read(text: str, end: str) -> None:
    assert parse_moment(text, NOW, BERLIN) == berlin(end)


@pytest.mark.parametrize(
    "text", ["", "before the trip", "10 Dec Nov", "week", "last", "1", "12345", "ago", "la 3", "9" * 500, "\u0661 Dec"]
)
def test_what_is_no_moment_may_be_a_name(text: str) -> None:
    assert parse_moment(text, NOW, BERLIN) is None


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("01/02/2026", "2026-02-01 or 2026-01-02"),
        ("15.12.26", "year"),
        ("2024-03-01_22-08", "minutes or a time zone"),
        ("2024-03-01 22.08", "minutes or a fraction"),
        *((text, "no such") for text in ("2026-13", "2026-00", "Monday, 15 December 2026")),
        ("6M ago", "minutes or 6 months"),
        *((text, "no such") for text in ("2026-13-01", "30 Feb 2026", "2026-12-15 25:00", "13 pm", "99999 years ago")),
    ],
)
def test_what_is_not_clear_is_refused(text: str, said: str) -> None:
    with pytest.raises(UsageError, match=said):
        parse_moment(text, NOW, BERLIN)


def test_a_time_that_comes_twice_is_the_later_one_and_one_that_never_comes_is_when_clocks_skipped_it() -> None:
    assert parse_moment("2026-10-25 02:30", NOW, BERLIN) == berlin("2026-10-25 02:31", fold=1)
    assert parse_moment("2026-10-25 02:30+02:00", NOW, BERLIN) == berlin("2026-10-25 02:31")
    assert parse_moment("2026-03-29 02:30", NOW, BERLIN) == berlin("2026-03-29 03:00")
    assert parse_moment("2026-03-29", NOW, BERLIN) == berlin("2026-03-30")


@pytest.mark.parametrize(("day", "end"), [("2026-09-05", 1788667200), ("2026-04-04", 1775361600)])
def test_a_day_may_end_where_midnight_is_skipped_or_comes_twice(day: str, end: int) -> None:
    assert parse_moment(day, NOW, ZoneInfo("America/Santiago")) == end


def test_moments_are_shown_to_people() -> None:
    assert show_moment(berlin("2026-12-05 03:00:59"), BERLIN) == "5 December 2026, 03:00"
    assert show_moment(-61_316_611_200, ZoneInfo("UTC")) == "15 December 0026, 00:00"


@given(st.floats(0, 4e9), st.sampled_from(["Europe/Berlin", "America/St_Johns", "Asia/Kathmandu"]))
def test_what_is_shown_is_read_as_a_minute_that_includes_it(time: float, zone: str) -> None:
    end = parse_moment(show_moment(time, ZoneInfo(zone)), NOW, ZoneInfo(zone))
    assert end is not None
    assert time < end <= time + 3660  # an hour later if that minute comes twice


@given(st.text("0123456789 :-./apmtzdec+ago", max_size=30) | st.text(max_size=90))
def test_any_text_is_read_or_refused(text: str) -> None:
    with suppress(UsageError):
        assert isinstance(parse_moment(text, NOW, BERLIN), float | None)


@pytest.mark.parametrize(
    "text",
    [
        *("1 March 2036, 09:05", "2036-03-01T08:05:00Z", "2036-03-01T09:05:00", "2036-03-01 09:05:00,123"),
        *("2036-03-01 9:05", "2036-03-01 8:05 UTC", "2036-03-01 16:05:00+08:00", "Sat Mar  1 09:05:00 2036"),
        *("Sat, 01 Mar 2036 08:05:00 GMT", "2036-03-01_09-05-00", "2036-03-01-090500", "2036-03-01 09.05.00"),
    ],
)
def test_a_time_means_the_same_to_every_option(text):
    start = berlin("2036-03-01 09:05")
    assert parse_instant(text, NOW, BERLIN) == parse_since(text, NOW, BERLIN) == start
    assert parse_retention(text, NOW, BERLIN) == (start, 0)
    assert parse_moment(text, NOW, BERLIN) in (start + 1, start + 60)


def test_the_forms_of_iso_8601_mean_what_they_mean_to_python():
    days = ("2024-03-01", "20240301", "2024-W09-5")
    clocks = ("22", "22:08", "2208", "22:08:41", "220841", "22:08:41,5", "22:08:41.1234567891")
    for text in map("".join, product(days, "T _-", clocks, ("", "Z", "+01", "-0530", "-08:00", "+00:53:28"))):
        expected = datetime.fromisoformat(text)
        expected = expected.replace(tzinfo=expected.tzinfo or BERLIN, microsecond=0)
        assert parse_instant(text, NOW, BERLIN) == expected.timestamp(), text


@pytest.mark.parametrize(
    "text",
    ["2024", "March 2024", "2024-03-01+01:00", "2024-03-01 22:08 CST", "2024-03-01 22:08+01:75", "2026-03-29 02:30"],
)
def test_what_names_no_single_time_cannot_date_a_snapshot(text):
    with pytest.raises(UsageError):
        parse_instant(text, NOW, BERLIN)


@pytest.mark.parametrize(
    ("text", "start"),
    [
        *((text, text) for text in ("2026-12-15 23:59", "2026-12-15 03:00:12", "2026-10-25 02:30", "2026-03-29")),
        *((text, "2026-11-01") for text in ("last month", "November 2026", "2026-11")),
        *((text, "2025-01-01") for text in ("last year", "2025")),
        *((text, "2026-12-21 08:15:30") for text in ("2h", "2 hours ago")),
        ("last week", "2026-12-14"),
        ("2026-12-15 UTC", "2026-12-15 01:00"),
        ("9:05", "2026-12-21 09:05"),
    ],
)
def test_a_search_is_bounded_by_the_beginning_of_a_period(text, start):
    assert parse_since(text, NOW, BERLIN) == berlin(start)


def test_a_retention_until_a_day_ends_when_that_day_begins_in_utc():
    assert parse_retention("1 March 2036", NOW, BERLIN) == (berlin("2036-03-01 01:00"), 0)


def test_a_minute_that_comes_twice_names_both_occurrences_and_nothing_between():
    period, first = parse_period("2026-10-25 02:30", NOW, BERLIN), berlin("2026-10-25 02:30")
    assert [later for later in range(-60, 4000, 60) if period.is_time_of(first + later)] == [0, 3600]


def test_a_daily_time_is_a_whole_minute_of_local_time():
    assert [parse_time_of_day(text) for text in ("9:05", "09:05:00", "9:05 p.m.")] == [545, 545, 1265]
    for text in ("9:05 UTC", "9:05:30", "24:00", "9"):
        with pytest.raises(UsageError):
            parse_time_of_day(text)
