"""The mass-change alarm counts what a new or stricter rule expires, and not what an acknowledged rule does."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from capsa.core.catalog.labels import FolderRules, Labels, with_labels
from capsa.core.catalog.lifecycle_rules import LifecycleRule, ObjectFilter
from capsa.core.files.pages import Kind
from capsa.core.health.mass_changes import ChangeTally, ChangeWatch
from capsa.core.lifecycle.acceptance import ExpiryJudge
from tests.core.catalog.samples import version
from tests.core.lifecycle.samples import at, marker, removed, timeline, uploaded, view_of

TODAY = 40
COUNT = 30
MONTH = LifecycleRule("month", filter=ObjectFilter(prefix="logs/"), days=30)
HISTORY = LifecycleRule("history", noncurrent_days=30)


def bucket(*rules, day=1):
    return with_labels(version("bucket", day, kind=Kind.FOLDER), Labels(rules=FolderRules(lifecycle=rules)))


def tally(settings, accepted, items_of, *, since=TODAY - 2, backed_up=()):
    """Return the detector's state for some equal objects. `items_of` maps a path to its entries."""
    watch = ChangeWatch(since, since, at(TODAY), rules={"bucket": accepted})
    counted = ChangeTally(watch, ExpiryJudge(watch.rules, timeline(TODAY), backed_up))
    counted.add(view_of(*settings))
    for number in range(COUNT):
        counted.add(view_of(*items_of(f"bucket/logs/{number}")))
    return counted.result(TODAY, at(TODAY))


def deleted(day):
    return lambda path: [old := uploaded(day, path), removed(old, TODAY)]


def hidden(day):
    return lambda path: [uploaded(day, path), marker(TODAY, path)]


def thinned(path):
    return [old := uploaded(1, path), uploaded(2, path), removed(old, TODAY)]


@pytest.mark.safety
@pytest.mark.parametrize("since", [0, TODAY - 2], ids=["without a baseline", "with a baseline"])
@pytest.mark.parametrize(("rule", "items_of"), [(MONTH, deleted(1)), (MONTH, hidden(1)), (HISTORY, thinned)])
def test_expiry_raises_the_alarm_until_its_rule_is_acknowledged(rule, items_of, since):
    assert tally([bucket(rule)], (), items_of, since=since).hit == COUNT
    assert tally([bucket(rule)], (rule,), items_of, since=since).hit == 0


@pytest.mark.safety
@pytest.mark.parametrize("items_of", [deleted(20), hidden(20)])
def test_an_acknowledged_rule_excuses_nothing_that_it_would_have_kept(items_of):
    assert tally([bucket(MONTH)], (MONTH,), items_of).hit == COUNT
    assert tally([bucket(replace(MONTH, days=1))], (MONTH,), items_of).hit == COUNT


@pytest.mark.safety
def test_an_acknowledged_rule_excuses_no_removal_from_a_backup():
    assert tally([bucket(MONTH)], (MONTH,), deleted(1), backed_up=["bucket/logs"]).hit == COUNT


@pytest.mark.safety
def test_a_thief_cannot_hide_a_rule_by_removing_it_after_its_work():
    settings = [stolen := bucket(HISTORY, day=TODAY - 1), removed(stolen, TODAY), bucket(day=TODAY)]
    assert tally(settings, (), thinned).hit == COUNT


def test_a_rule_that_was_removed_is_new_when_it_returns():
    settings = [old := bucket(MONTH), removed(old, 30), bucket(day=30)]
    assert tally(settings, (MONTH,), deleted(1), since=29).rules == {"bucket": (MONTH,)}
    assert tally(settings, (MONTH,), deleted(1), since=30).rules == {}


def test_temporary_files_raise_no_alarm_under_a_new_rule():
    assert tally([bucket(MONTH, HISTORY)], (), deleted(TODAY - 1)).hit == 0


def test_objects_that_were_hidden_before_the_baseline_do_not_count_again():
    def still_hidden(path):
        return [uploaded(1, path), marker(2, path)]

    def gone(path):
        return [*(items := still_hidden(path)), *(removed(item, TODAY) for item in items)]

    assert tally([bucket()], (), still_hidden).hit == 0
    assert tally([bucket(HISTORY)], (HISTORY,), gone).hit == 0
    assert tally([bucket(HISTORY)], (), gone).hit == COUNT


@pytest.mark.parametrize(
    ("changes", "is_within"),
    [
        ({"id": "renamed"}, True),
        ({"days": 31}, True),
        ({"days": 29}, False),
        ({"days": 0, "date": at(1000)}, False),
        ({"noncurrent_days": 0}, True),
        ({"noncurrent_days": 9}, False),
        ({"kept_versions": 1}, False),
        ({"upload_days": 1, "removes_lone_markers": True}, True),
        ({"filter": ObjectFilter(prefix="ab", tags=(("a", "1"), ("b", "2")), larger_than=6, smaller_than=8)}, True),
        ({"filter": ObjectFilter(prefix="", tags=(("a", "1"),), larger_than=5, smaller_than=9)}, False),
        ({"filter": ObjectFilter(prefix="a", larger_than=5, smaller_than=9)}, False),
        ({"filter": ObjectFilter(prefix="a", tags=(("a", "1"),), smaller_than=9)}, False),
        ({"filter": ObjectFilter(prefix="a", tags=(("a", "1"),), larger_than=5)}, False),
    ],
)
def test_only_a_stricter_rule_needs_a_new_acknowledgement(changes, is_within):
    matched = ObjectFilter(prefix="a", tags=(("a", "1"),), larger_than=5, smaller_than=9)
    old = LifecycleRule("old", filter=matched, days=30, noncurrent_days=10, kept_versions=2)
    assert replace(old, **changes).is_within(old) is is_within
