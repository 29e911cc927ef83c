"""What lifecycle rules remove, and when. The links lead to reports of the same cases in other S3 servers."""

from __future__ import annotations

import pytest

from capsa.core.catalog.labels import NO_LABELS, CorsRule, FolderRules, Labels, Versioning, labels_of, with_labels
from capsa.core.catalog.lifecycle_rules import FilterForm, LifecycleRule, ObjectFilter
from capsa.core.catalog.notes import attributes_of, describe
from capsa.core.files.pages import Kind
from capsa.core.lifecycle.expiry import NEVER, REMOVED_MAX, Lifecycle
from tests.core.catalog.samples import version
from tests.core.lifecycle.samples import at, marker, timeline, uploaded, view_of
from tests.fuzz.targets.notes import vectors_of

UNSET, ENABLED, SUSPENDED = Versioning
TAGS = (("a", "1"), ("b", "2"))
NEW_MARKER = marker(99)


def rule(**fields):
    return LifecycleRule("rule", **fields)


def outcome(rules, versioning, items, today, backed_up=()):
    """Return the days of the items that are removed, and whether a delete marker is added."""
    lifecycle, view = Lifecycle(FolderRules(versioning, lifecycle=rules), timeline(today), backed_up), view_of(*items)
    edit = lifecycle.decide(view, at(today), NEW_MARKER)
    assert (lifecycle.next_change(view) <= at(today)) == bool(edit.ended or edit.marker)
    return sorted(one.lamport for one in edit.ended), edit.marker is not None


@pytest.mark.parametrize(
    ("matched", "is_expired"),
    [
        (ObjectFilter(), True),
        (ObjectFilter(prefix="logs/a"), True),
        (ObjectFilter(prefix="lo"), True),
        (ObjectFilter(prefix="/logs"), False),
        (ObjectFilter(prefix="bucket"), False),
        (ObjectFilter(prefix="logs/a/"), False),
        (ObjectFilter(tags=TAGS[:1]), True),
        (ObjectFilter(tags=TAGS), True),
        (ObjectFilter(tags=(("a", "1"), ("b", "3"))), False),
        (ObjectFilter(tags=(("a", ""),)), False),
        (ObjectFilter(prefix="other", tags=TAGS), False),
        (ObjectFilter(larger_than=999, smaller_than=1001), True),
        (ObjectFilter(larger_than=1000), False),
        (ObjectFilter(smaller_than=1000), False),
    ],
)
def test_an_object_must_meet_all_conditions_of_a_filter(matched, is_expired):
    assert outcome([rule(filter=matched, days=1)], UNSET, [uploaded(1, tags=TAGS)], 9) == ([1] * is_expired, False)


@pytest.mark.parametrize(
    ("rules", "versioning", "items", "day", "result"),
    [
        pytest.param([rule(days=3)], UNSET, [uploaded(1)], 5, ([1], False), id="removed"),
        pytest.param([rule(days=9), rule(days=3)], UNSET, [uploaded(1)], 5, ([1], False), id="the earliest rule"),
        pytest.param([rule(date=at(7))], UNSET, [uploaded(6)], 7, ([6], False), id="by date"),
        pytest.param([rule(days=3)], ENABLED, [uploaded(1), uploaded(2)], 6, ([], True), id="hidden"),
        pytest.param([rule(days=3)], SUSPENDED, [uploaded(1, replaceable=True)], 5, ([1], True), id="a null version"),
        pytest.param([rule(days=3)], SUSPENDED, [uploaded(1)], 5, ([], True), id="from before the suspension"),
        pytest.param([rule(days=3)], UNSET, [uploaded(1), uploaded(4)], 5, ([1], False), id="kept by an add-only key"),
        pytest.param([rule(days=3)], UNSET, [uploaded(1), marker(2)], 5, ([1], False), id="hidden by such a key"),
        pytest.param(
            [rule(days=3, filter=ObjectFilter(tags=TAGS))],
            UNSET,
            [uploaded(1), uploaded(2, tags=TAGS)],
            6,
            ([2], True),
            id="an older version does not reappear",
        ),
        # https://github.com/minio/minio/pull/10444
        pytest.param([rule(noncurrent_days=3)], ENABLED, [uploaded(1), uploaded(9)], 13, ([1], False), id="noncurrent"),
        # https://github.com/noobaa/noobaa-core/pull/9890
        pytest.param(
            [rule(days=30, noncurrent_days=1)], ENABLED, [uploaded(1), marker(2)], 4, ([1], False), id="both actions"
        ),
        pytest.param([rule(days=3)], ENABLED, [marker(1)], 5, ([1], False), id="a lone marker by its age"),
        pytest.param(
            [rule(days=3, filter=ObjectFilter(tags=TAGS))],
            UNSET,
            [marker(1)],
            5,
            ([1], False),
            id="a marker that an expiry by tags has left",
        ),
    ],
)
def test_a_change_is_due_from_its_midnight_on(rules, versioning, items, day, result):
    assert outcome(rules, versioning, items, day - 0.001) == ([], False)
    assert outcome(rules, versioning, items, day) == result


@pytest.mark.parametrize(
    ("rules", "items", "result"),
    [
        # https://github.com/ceph/ceph/pull/28587
        pytest.param([rule(days=1)], [uploaded(1), marker(2)], [], id="no second marker"),
        pytest.param([rule(removes_lone_markers=True)], [marker(49)], [49], id="a lone marker"),
        pytest.param([rule(removes_lone_markers=False)], [marker(1)], [], id="not asked for"),
        pytest.param([rule(removes_lone_markers=True)], [uploaded(1), marker(2)], [], id="a marker that hides"),
        pytest.param([rule(days=1, filter=ObjectFilter(tags=TAGS))], [marker(1)], [], id="a marker has no tags"),
        pytest.param([rule(noncurrent_days=1)], [marker(1), marker(2)], [1], id="a noncurrent marker"),
        pytest.param([rule(noncurrent_days=1)], [uploaded(1)], [], id="never the current version"),
        pytest.param(
            [rule(noncurrent_days=1, kept_versions=2)],
            [uploaded(1), uploaded(2), marker(3), uploaded(4), uploaded(5)],
            [1],
            id="the newest noncurrent versions stay",
        ),
        pytest.param([rule(days=1, noncurrent_days=1, is_enabled=False)], [uploaded(1), uploaded(2)], [], id="off"),
    ],
)
def test_what_a_versioned_bucket_loses_in_the_long_run(rules, items, result):
    assert outcome(rules, ENABLED, items, 50) == (result, False)


@pytest.mark.safety
def test_a_retained_version_stays_until_its_retention_ends():
    rules, retained = [rule(days=1, noncurrent_days=1)], uploaded(1, retain_until=at(20.5))
    assert outcome(rules, UNSET, [retained], 20.4) == ([], False)
    assert outcome(rules, UNSET, [retained], 21) == ([1], False)
    # As at Amazon, a delete marker may hide it: https://github.com/minio/minio/pull/19792
    assert outcome(rules, ENABLED, [retained], 20) == ([], True)
    assert outcome(rules, ENABLED, [retained, marker(3)], 20) == ([], False)
    assert outcome(rules, ENABLED, [retained, marker(3)], 21) == ([1], False)


@pytest.mark.safety
def test_a_version_that_was_restored_to_its_old_place_is_kept_for_the_whole_period_again():
    items = [uploaded(30, stamped=1.5, lamport=1), uploaded(2)]
    assert outcome([rule(noncurrent_days=5)], ENABLED, items, 35) == ([], False)
    assert outcome([rule(noncurrent_days=5)], ENABLED, items, 37) == ([1], False)


@pytest.mark.safety
def test_no_rule_touches_a_backup_a_link_or_the_bucket_itself():
    rules = [rule(date=0)]
    assert outcome(rules, UNSET, [uploaded(1)], 9, ["bucket/logs"]) == ([], False)
    assert outcome(rules, UNSET, [uploaded(1)], 9, ["bucket/log"]) == ([1], False)
    assert outcome(rules, UNSET, [uploaded(1, kind=Kind.LINK)], 9) == ([], False)
    bucket = view_of(uploaded(1, "bucket", kind=Kind.FOLDER))
    assert Lifecycle(FolderRules(lifecycle=tuple(rules)), timeline(9)).next_change(bucket) == NEVER


def test_a_long_history_expires_in_portions_without_changing_what_is_current():
    items = [version("bucket/a", 1, index) for index in range(REMOVED_MAX + 1)]
    view = view_of(*items)
    edit = Lifecycle(FolderRules(lifecycle=(rule(date=0),)), timeline(9)).decide(view, at(9), NEW_MARKER)
    assert (len(edit.ended), edit.marker, view.current in edit.ended) == (REMOVED_MAX, None, False)


def test_the_stored_rules_are_frozen():
    vectors = vectors_of("lifecycle")
    matched = ObjectFilter(FilterForm.AND, "logs/", TAGS, 1, 9)
    rules = (LifecycleRule("all", False, matched, 1, None, False, 2, 3, 4), rule(date=at(0)))
    for name, cors in (("bucket", ()), ("bucket_with_cors", (CorsRule(("*",), ("GET",)),))):
        labels = Labels(rules=FolderRules(ENABLED, cors=cors, lifecycle=rules))
        assert attributes_of(with_labels(version("b"), labels)).hex() == vectors[name]
        assert labels_of(describe(version("b"), bytes.fromhex(vectors[name]))) == labels
    for encoded in vectors["buckets_must_fail"]:
        assert labels_of(describe(version("b"), bytes.fromhex(encoded))) is NO_LABELS
