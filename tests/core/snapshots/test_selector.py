"""Which snapshot a person means."""

from __future__ import annotations

import re

import pytest

from capsa.core.snapshots.selector import check_snapshot_name, find_exactly, means_now, select_snapshots, shows
from capsa.errors import CapsaError, NotFoundError, UsageError
from tests.core.snapshots.dated import BERLIN, Snapshot, berlin

NOW = berlin("2026-12-21 10:15")
NIGHTS = [Snapshot(berlin(f"2026-12-{day:02} 03:00:40"), f"night-{day}", "photos") for day in range(10, 22)]
TRIP = Snapshot(berlin("2026-12-14 20:00"), "Before the trip")
TUESDAY = Snapshot(berlin("2026-12-12 12:00"), "2026-12-15", "photos/sea")
ALL = [*NIGHTS, TRIP, TUESDAY]


@pytest.mark.parametrize(
    ("text", "asked", "name"),
    [
        *((text, "photos", "night-21") for text in ("latest", "now", " Newest ", "today", "03:00", "2027-01-01")),
        *((text, "photos/a.jpg", "night-20") for text in ("yesterday", "2026-12-20 03:00", "last week", "night-20")),
        ("yesterday 02:59", "photos/", "night-19"),
        ("2026-12-14", "photos", "Before the trip"),
        ("14 Dec", "", "Before the trip"),
        ("before  the Trip", "films", "Before the trip"),
        ("2026-12-15", "photos/sea", "2026-12-15"),  # a name before a day
        ("15.12.2026", "photos/sea", "night-15"),
        ("night-15", "", "night-15"),  # all that it shows
    ],
)
def test_a_snapshot_is_found(text: str, asked: str, name: str) -> None:
    assert select_snapshots(text, ALL, asked, NOW, BERLIN)[-1].name == name


@pytest.mark.parametrize(
    ("text", "asked", "kind", "said"),
    [
        ("2026-12-01", "photos", NotFoundError, "as old as '2026-12-01'.*10 December 2026, 03:00: 'night-10'"),
        ("2026-12-09", "", NotFoundError, "of all files is.*10 December 2026, 03:00: 'night-10'"),
        ("nigth-12", "photos", NotFoundError, "not a day or a time.*Did you mean.*'night-12'"),
        ("xyz", "photos", NotFoundError, "not a day or a time.*capsa snapshots"),
        ("night-12", "films", NotFoundError, "'night-12' does not contain films.*photos"),
        ("01/02/2026", "photos", UsageError, "2026-02-01 or 2026-01-02"),
    ],
)
def test_what_is_not_found_is_explained(text: str, asked: str, kind: type[CapsaError], said: str) -> None:
    with pytest.raises(kind) as raised:
        select_snapshots(text, ALL, asked, NOW, BERLIN)
    assert_says(raised.value, said)


def test_without_a_snapshot_that_shows_it_there_is_a_hint() -> None:
    with pytest.raises(NotFoundError) as raised:
        select_snapshots("yesterday", [], "", NOW, BERLIN)
    assert_says(raised.value, "no snapshots yet.*capsa snapshot")
    with pytest.raises(NotFoundError) as raised:
        select_snapshots("yesterday", NIGHTS, "films", NOW, BERLIN)
    assert_says(raised.value, "contains films.*snapshots of photos")


def test_newer_snapshots_of_folders_tell_of_them_and_older_ones_of_all_others() -> None:
    films = Snapshot(berlin("2026-12-13 03:00"), "films", "films")
    names = [one.name for one in select_snapshots("yesterday", [*ALL, films], "", NOW, BERLIN)]
    assert names == ["Before the trip", "night-20"]
    assert select_snapshots("2026-12-13 04:00", [*NIGHTS, films], "", NOW, BERLIN) == [films, NIGHTS[3]]
    assert select_snapshots("yesterday", [*ALL, films], "phot", NOW, BERLIN) == [TRIP, NIGHTS[10]]


def test_the_latest_is_not_one_of_a_clock_that_was_ahead() -> None:
    ahead = Snapshot(berlin("2036-01-01 03:00"), "ahead")
    assert select_snapshots("latest", [ahead, TRIP], "", NOW, BERLIN) == [TRIP]
    assert select_snapshots("latest", [ahead], "", NOW, BERLIN) == [ahead]
    assert select_snapshots("2036-01-01", [ahead, TRIP], "", NOW, BERLIN) == [ahead]


def test_of_one_name_or_second_the_last_is_meant() -> None:
    same = [Snapshot(NOW, "a", number=1), Snapshot(NOW, "a", number=2), Snapshot(NOW - 1, "a", number=3)]
    assert select_snapshots("a", same, "", NOW, BERLIN) == [same[1]]
    assert select_snapshots("today", same, "", NOW, BERLIN) == [same[1]]


@pytest.mark.parametrize(
    ("prefix", "asked", "shown"),
    [("", "a", True), ("a", "a", True), ("a/", "a/b", True), ("a", "ab", False), ("a", "", False), ("a/b", "a", False)],
)
def test_a_snapshot_shows_what_is_below_its_prefix(prefix: str, asked: str, shown: bool) -> None:
    assert shows(Snapshot(NOW, prefix=prefix), asked) is shown


def test_no_name_hides_the_latest() -> None:
    with pytest.raises(UsageError):
        check_snapshot_name(" Latest")
    check_snapshot_name("2026-12-15")
    assert (
        select_snapshots("latest", [Snapshot(NOW - 9, "latest"), TRIP, Snapshot(NOW)], "", NOW, BERLIN)[-1].name == ""
    )


def test_what_is_to_be_forgotten_is_named_exactly() -> None:
    last, before = Snapshot(berlin("2026-12-20 03:00:59")), Snapshot(berlin("2026-12-20 03:00:58"))
    midnight = Snapshot(berlin("2026-12-20 23:59:30"))
    made = [before, last, midnight, TRIP]
    assert find_exactly("2026-12-20 03:00:59", made, NOW, BERLIN) == last
    assert find_exactly("2026-12-20 23:59", made, NOW, BERLIN) == midnight
    for text, kind, said in (
        ("2026-12-20 03:00", UsageError, "means 2 snapshots"),
        ("2026-12-20", UsageError, "is a day.*capsa snapshots"),
        ("2026-12-20 03:01:30", NotFoundError, "capsa snapshots"),
        ("before a trip", NotFoundError, "Did you mean 'Before the trip'"),
    ):
        with pytest.raises(kind) as raised:
            find_exactly(text, made, NOW, BERLIN)
        assert_says(raised.value, said)


def test_now_is_the_catalog() -> None:
    assert means_now(" Now ")
    assert not means_now("today")


def assert_says(error: CapsaError, said: str) -> None:
    assert re.search(said, f"{error.message} {error.hint}"), f"{error.message} {error.hint}"


@pytest.mark.parametrize("text", ["", " "])
def test_an_empty_text_does_not_mean_the_snapshots_without_a_name(text: str) -> None:
    with pytest.raises(NotFoundError):
        select_snapshots(text, [Snapshot(NOW - 60, "", "photos")], "photos", NOW, BERLIN)
