"""A run's record tells what it left out, and lets earlier releases delete only if they would spare all of that."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.snapshots.exclusions import ExclusionPolicy, knows_exclusions, with_removed
from capsa.core.snapshots.record import SnapshotRecord
from capsa.core.snapshots.runs import RunFilters, RunPolicy, RunRecord, truncate_to_size

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "snapshots.json").read_text())
RUN = RunRecord(b"~/docs")
BY_SIZE = RunFilters(b"/docs", (), (), 1000)
MANY = tuple(f"docs/videos/{number % 3}/a video with a long name, number {number}" for number in range(1000))


@pytest.mark.parametrize(
    ("policy", "whole", "filters"),
    [
        (ExclusionPolicy(("*.tmp",), excludes_caches=True), True, None),
        (ExclusionPolicy(filters=BY_SIZE, skipped=MANY[:20]), False, BY_SIZE),
        (ExclusionPolicy(filters=BY_SIZE, skipped=("docs/.capsaignore",)), False, None),
        (ExclusionPolicy(filters=BY_SIZE, unknown=("docs/sub",)), False, None),
        (ExclusionPolicy(other_options=("age_max",)), False, None),
    ],
)
def test_a_policy_is_read_back_and_earlier_releases_rely_on_it_only_if_they_understand_it(policy, whole, filters):
    run = policy.recorded_in(RUN)
    assert (run.whole, run.filters) == (whole, filters)
    assert ExclusionPolicy.of(run) == policy


def test_the_folders_of_skipped_paths_that_do_not_fit_are_unknown():
    run = ExclusionPolicy(filters=BY_SIZE, skipped=MANY).recorded_in(RUN)
    assert (run.whole, run.filters) == (False, None)
    assert ExclusionPolicy.of(run).unknown == ("docs/videos/0", "docs/videos/1", "docs/videos/2")
    assert knows_exclusions(run)


def test_skipped_folders_with_a_stored_marker_need_not_fit():
    run = ExclusionPolicy(skipped=MANY).recorded_in(RUN, recognisable=MANY)
    assert (run.whole, ExclusionPolicy.of(run).unknown) == (False, ())


@pytest.mark.parametrize(
    ("run", "is_known"),
    [
        (RUN, True),
        (replace(RUN, whole=False), False),
        (replace(RUN, whole=False, filters=BY_SIZE, skipped=MANY[:20]), True),
        (replace(RUN, whole=False, filters=BY_SIZE, skipped=truncate_to_size(MANY)), False),
        (replace(RUN, whole=False, policy=RunPolicy(True, ("age_max",), ())), False),
        (ExclusionPolicy(MANY).recorded_in(RUN), False),
    ],
)
def test_exclusions_are_unknown_if_a_list_may_be_cut_or_an_option_is_unknown(run, is_known):
    assert knows_exclusions(run) is is_known


def test_paths_that_are_removed_from_a_snapshot_count_as_skipped():
    run = with_removed(RUN, "docs", ["docs/film", "docs2/other"])
    assert ExclusionPolicy.of(run) == ExclusionPolicy(excludes_caches=None, skipped=("docs/film",))
    assert not with_removed(RUN, "docs", ["docs/.capsaignore"]).whole


def test_a_policy_is_written_as_ever():
    plain = SnapshotRecord.parse(bytes.fromhex(VECTORS["record"]))
    run = replace(RUN, whole=False, policy=RunPolicy(True, ("age_max",), ("docs/sub",), BY_SIZE))
    assert plain.made_by(plain.device, run).encode().hex() == VECTORS["run_with_policy"]
    assert SnapshotRecord.parse(bytes.fromhex(VECTORS["run_with_policy"])).run == run
