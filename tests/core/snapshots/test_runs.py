"""Snapshots of runs: their frozen form, what pins one, and how partial ones are kept."""

from __future__ import annotations

import json
from datetime import UTC
from pathlib import Path

import msgspec
import pytest

from capsa.core.snapshots.record import SnapshotRecord
from capsa.core.snapshots.rules import KeepRules, apply_rules
from capsa.core.snapshots.runs import PINNED, RunFilters, RunRecord, Tally, covering, fewest_files
from capsa.core.snapshots.selector import find_exactly, select_snapshots
from tests.core.snapshots.dated import Snapshot

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "snapshots.json").read_text())
RUN = RunRecord(b"~/Documents", 12, True, 1, ("d/locked",), (b"*.tmp",), ("d/cache",), ("d/disk",))
DAY = 86400


def test_the_record_of_a_run_is_written_as_ever_and_begins_like_any_other():
    plain = SnapshotRecord.parse(bytes.fromhex(VECTORS["record"]))
    record = plain.made_by(plain.device, RUN)
    assert record.encode().hex() == VECTORS["run"]
    assert SnapshotRecord.parse(bytes.fromhex(VECTORS["run"])) == record
    assert msgspec.msgpack.decode(record.encode(), type=SnapshotRecord) == plain


@pytest.mark.parametrize(
    ("files", "changed", "gone", "pins"),
    [(100, 10, 10, False), (100, 11, 10, True), (210, 21, 0, False), (209, 0, 21, True), (20, 20, 0, False)],
)
def test_over_a_tenth_and_more_than_twenty_is_an_upheaval(files, changed, gone, pins):
    assert Tally(files, 1000, changed, gone, 1000).is_mass_change is pins


def test_a_twentieth_of_the_files_is_nearly_none():
    assert [fewest_files(before) for before in (0, 1, 19, 20, 1000)] == [0, 1, 1, 2, 51]


def test_partial_snapshots_displace_no_complete_one_and_do_not_pile_up():
    days = [Snapshot(day * DAY, number=day, displaces=day <= 3, name=PINNED * (day == 1)) for day in range(1, 10)]
    kept = {one.snapshot.number: one.reasons for one in apply_rules(KeepRules(daily=2), days, 10 * DAY, UTC)}
    assert {day: why for day, why in kept.items() if why} == {1: ("pinned",), **dict.fromkeys((2, 3, 8, 9), ("daily",))}


def test_an_id_tells_snapshots_of_one_second_apart():
    both = [Snapshot(DAY, number=1, id="20261215aa"), Snapshot(DAY, number=2, id="0badcafe11")]
    assert select_snapshots("20261215", both, "", 2 * DAY) == both[:1]
    assert find_exactly(" 0BADCAFE", both, 2 * DAY) == both[1]


def test_marks_and_filters_are_written_as_ever():
    plain = SnapshotRecord.parse(bytes.fromhex(VECTORS["record"]))
    run = msgspec.structs.replace(
        RUN, changing=("a/b",), imported=True, filters=RunFilters(b"/a", (b"*.o",), (b"t",), 9)
    )
    assert plain.made_by(plain.device, run).encode().hex() == VECTORS["filtered_run"]
    assert SnapshotRecord.parse(bytes.fromhex(VECTORS["filtered_run"])).run == run


def test_folders_stand_for_paths_that_do_not_fit():
    assert covering(["top/one", *(f"top/volume/{number}/file" for number in range(2000))]) == ("top/one", "top/volume")
