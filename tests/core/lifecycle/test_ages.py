"""The age of a version follows from the day marks, whatever its writer's clock showed."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from capsa.core.catalog.chains import first_number
from capsa.core.catalog.entries import Dot
from capsa.core.catalog.labels import labels_of, with_labels
from capsa.core.catalog.notes import describe, make_note
from capsa.core.catalog.removals import notes_in
from capsa.core.encoding import encode
from capsa.core.ids import NodeId
from capsa.core.lifecycle.ages import Ages, Timeline
from capsa.core.lifecycle.marks import DayMark, MergeMark, StartMark, read_marks, select_needed
from tests.core.catalog.samples import DESKTOP, LAPTOP
from tests.core.lifecycle.samples import DAY, START, at, head, mark, removed, timeline, uploaded, view_of
from tests.fuzz.targets.notes import vectors_of

CHAIN = NodeId(b"\x07" * 32)


def due_day(marks, version, *others):
    """Return the day on which a version is three days old."""
    return (Ages(marks, view_of(version, *others)).after_days(version, 3) - START) / DAY


@pytest.mark.parametrize(
    ("stamped", "day"),
    [
        pytest.param(10.0, 14, id="at midnight"),
        pytest.param(10.99, 14, id="before midnight"),
        pytest.param(9.9, 15, id="by a clock that was a little behind"),
        pytest.param(-5000, 15, id="by a clock that was years behind"),
        pytest.param(5000, 15, id="by a clock that was years ahead"),
        pytest.param(17.5, 21, id="by a disk image that has reused a sequence number"),
    ],
)
def test_an_upload_counts_from_the_next_midnight_unless_the_marks_contradict_its_time(stamped, day):
    assert due_day(timeline(20), uploaded(10, stamped=stamped)) == day


@pytest.mark.safety
def test_an_upload_just_after_midnight_by_a_clock_that_is_behind_gets_its_full_days():
    marks = Timeline([mark(10, 9), mark(11.2, 10)], [head(10)], at(20))
    assert due_day(marks, uploaded(10)) == 14.2


@pytest.mark.safety
@pytest.mark.parametrize(
    ("between", "day"),
    [
        pytest.param([], 22, id="the host was off, and may have started with the time of its shutdown"),
        pytest.param([mark(2, 10)], 22, id="the clock fell back"),
        pytest.param([StartMark.of([head(10)])], 14, id="the first rule was set after the upload"),
        pytest.param([StartMark.of([head(9)])], 22, id="the first rule was set before the upload"),
        pytest.param([replace(StartMark.of([head(9)]), lamport=50)], 22, id="the uploader had missed many commits"),
        pytest.param([StartMark(50, ())], 22, id="the uploader was unknown when the first rule was set"),
    ],
)
def test_after_days_without_a_mark_the_time_of_an_upload_counts_only_if_there_were_no_rules(between, day):
    assert due_day(Timeline([mark(10, 9), *between, mark(19, 10)], [head(10)], at(30)), uploaded(10)) == day


def test_an_upload_from_before_the_first_rule_counts_from_its_time_but_a_stored_file_does_not():
    assert due_day(timeline(20, first=15), uploaded(2)) == 6
    assert due_day(timeline(20, first=15), describe(uploaded(2), b"")) == 19


@pytest.mark.safety
@pytest.mark.parametrize("first_mark", [1, 15])
@pytest.mark.parametrize("lamport", [14, 2], ids=["as the newest version", "at its old place"])
def test_the_age_of_a_restored_version_starts_again(first_mark, lamport):
    old = uploaded(2)
    restored = replace(old, dot=Dot(LAPTOP, 14, 0), lamport=lamport, claim=bytes(16))
    assert due_day(timeline(20, first_mark), restored, old, removed(old, 8)) == 19


def test_a_longer_retention_does_not_make_a_version_younger():
    old = uploaded(2)
    renewed = replace(old, dot=Dot(LAPTOP, 14, 0), claim=bytes(16))
    renewed = with_labels(renewed, replace(labels_of(old), renewal=(renewed.claim, old.id)))
    assert due_day(timeline(20), renewed, old, removed(old, 14)) == 6


@pytest.mark.safety
def test_what_a_computer_wrote_while_it_was_offline_counts_from_its_return():
    marks = [mark(day, day) for day in range(1, 10)]
    version = describe(uploaded(2, dot=Dot(DESKTOP, 1, 0)), b"")
    heads = [head(9), head(1, DESKTOP)]
    assert due_day(Timeline(marks, heads, at(9.5)), version) == 14
    assert due_day(Timeline([*marks, DayMark.of(heads, at(10), is_confirmed=True)], heads, at(20)), version) == 14


@pytest.mark.safety
@pytest.mark.parametrize("seen_before", [[], [head(1, DESKTOP)]], ids=["never seen", "seen long ago"])
def test_the_age_of_a_merged_entry_that_no_day_mark_includes_starts_at_the_merge(seen_before):
    first = DayMark.of([head(1), *seen_before], at(1), is_confirmed=True)
    merge = MergeMark.of(head(2, DESKTOP), is_fork=False)
    marks = [first, *(mark(day, day) for day in range(2, 10)), merge, mark(10, 10)]
    version = describe(uploaded(2, dot=Dot(DESKTOP, 2, 0)), b"")
    assert due_day(Timeline(marks[:-1], [head(9)], at(9.5)), version) == 14
    assert due_day(Timeline(marks, [head(10)], at(20)), version) == 14


@pytest.mark.safety
@pytest.mark.parametrize(
    ("forked", "writer", "day"),
    [
        pytest.param(LAPTOP, LAPTOP, 14, id="its writer has forked"),
        pytest.param(LAPTOP, DESKTOP, 14, id="the merge has given it a new id"),
        pytest.param(DESKTOP, LAPTOP, 6, id="another computer has forked"),
    ],
)
def test_merging_a_fork_restarts_the_ages_of_only_the_forked_computers_entries(forked, writer, day):
    marks = [*(mark(day, day - 1) for day in range(1, 10)), MergeMark.of(head(2, forked), is_fork=True), mark(10, 9)]
    assert due_day(Timeline(marks, [head(9)], at(20)), uploaded(2, dot=Dot(writer, 2, 0))) == day


def test_merging_a_catalog_adds_at_most_one_mark_a_day_and_none_if_no_rule_has_ever_existed():
    first, second, fork = (MergeMark.of(head(number, DESKTOP), is_fork=number == 3) for number in (1, 2, 3))
    assert select_needed([first], []) == []
    assert select_needed([second, fork], [mark(1, 1), first]) == [fork]
    assert select_needed([first, second], [mark(1, 1), first, mark(2, 1)]) == [second]
    version = describe(uploaded(2, dot=Dot(DESKTOP, 2, 0)), b"")
    assert due_day(Timeline([mark(1, 5), mark(9, 5), first, mark(10, 6)], [head(6)], at(20)), version) == 14


def test_the_entries_of_a_merged_catalog_and_of_a_fork_get_an_age_too():
    merged = describe(uploaded(5, dot=Dot(DESKTOP, 77, 0)), b"")
    assert due_day(timeline(20), merged) == 10
    first = first_number(CHAIN)
    marks = [DayMark.of([head(first + day, CHAIN)], at(day), is_confirmed=True) for day in range(1, 20)]
    forked = describe(uploaded(1, dot=Dot(LAPTOP, first + 6, 0)), b"")
    assert due_day(Timeline(marks, [head(first + 20, CHAIN)], at(20)), forked) == 10


@pytest.mark.safety
@pytest.mark.parametrize(
    ("days", "today", "proven"),
    [
        pytest.param([1, 2, 3], 3.9, 3, id="steady"),
        pytest.param([1, 2, 300], 300.5, 2, id="jumped ahead"),
        pytest.param([1, 2, 300.99, 301], 301.1, 2, id="jumped ahead before midnight"),
        pytest.param([1, 2, 300, 3], 4, 3, id="corrected"),
    ],
)
def test_a_lone_computer_believes_only_the_time_that_its_clock_showed_a_day_ago(days, today, proven):
    marks = [mark(day, 1, is_confirmed=False) for day in days]
    assert Timeline(marks, [head(1)], at(today)).proven_time() == at(proven)


@pytest.mark.safety
@pytest.mark.parametrize(("is_confirmed", "day"), [(False, 4004), (True, 5)])
def test_all_ages_start_again_when_an_unconfirmed_clock_advances_by_years(is_confirmed, day):
    marks = [mark(1, 0, is_confirmed=is_confirmed), mark(2, 1), mark(4000, 1, is_confirmed=is_confirmed)]
    assert due_day(Timeline(marks, [head(1)], at(4002)), uploaded(1)) == day


def test_the_marks_are_frozen():
    def read(encoded, kind=b"lday"):
        return read_marks(notes_in([make_note("p", kind, bytes.fromhex(encoded), Dot(LAPTOP, 1, 0), 1)]))

    vectors = vectors_of("lifecycle")
    assert read(vectors["mark"]) == read(vectors["grown_mark"]) == [mark(1, 7)]
    for name, kind, path, value in (
        ("mark", b"lday", ".capsa-days/00020001", mark(1, 7)),
        ("merge", b"lmrg", ".capsa-days/merges", MergeMark.of(head(7), is_fork=True)),
        ("start", b"lbeg", ".capsa-days/starts", StartMark.of([head(7)])),
    ):
        assert (encode(value).hex(), value.path, read(vectors[name], kind)) == (vectors[name], path, [value])
    assert not any(map(read, vectors["marks_must_fail"]))
