"""Which removals and changes are a problem, and for how long."""

from __future__ import annotations

import msgspec
import pytest

from capsa.api.backup import mass_changes
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.labels import Labels, with_labels
from capsa.core.catalog.lifecycle_rules import LifecycleRule
from capsa.core.catalog.notes import as_entries
from capsa.core.catalog.removals import Tombstone
from capsa.core.catalog.view import PathView
from capsa.core.files.pages import Kind
from capsa.core.health.mass_changes import ChangeTally, ChangeWatch, FolderChange, OwnChange
from capsa.core.lifecycle.acceptance import ExpiryJudge
from capsa.core.lifecycle.ages import Timeline
from tests.core.catalog.samples import removal, version
from tests.fuzz.targets.notes import vectors_of

DAY = 86400
NOW = 20_000 * DAY
HERE = b"d" * 32
WATCH = ChangeWatch(since=2, then=2, at=NOW)


def view(path, history):
    """A history has a character for each Lamport time from 1: a content, - to remove, > to move, . for nothing."""
    entries, dots = [], []
    for lamport, what in enumerate(history, start=1):
        dot, digest = Dot(HERE, lamport, 0), what.encode() * 32
        if what in "->":
            entries.append(Tombstone(path, dot, lamport, tuple(dots), moved=what == ">").as_entry())
        elif what != ".":
            fields = (Kind.FILE, 1, "text/plain", 0, digest, digest, bytes(16), digest, 1, 1, 0)
            entries.append(VersionEntry(path, dot, lamport, *fields))
            dots.append(dot)
    return PathView.of(path, entries)


def after(histories, watch=WATCH, now=NOW, lamport=9):
    tally = ChangeTally(watch, ExpiryJudge(watch.rules, Timeline((), (), now)))
    for folder, (history, count) in enumerate(histories.items()):
        for number in range(count):
            tally.add(view(f"f{folder}/{number}", history))
    return tally.result(lamport, now)


@pytest.mark.parametrize(
    ("histories", "hit"),
    [
        pytest.param({"a.b": 21}, 21, id="garbled"),
        pytest.param({"a.-": 11, "a.b": 10, "a": 21}, 21, id="half"),
        pytest.param({"a.-": 21, "a": 22}, 0, id="under half"),
        pytest.param({"a.-": 20}, 0, id="few"),
        pytest.param({"a.-": 30, "..x": 100}, 30, id="stored under other names"),
        pytest.param({"..a-": 30}, 30, id="stored and removed since"),
        pytest.param({"..a-": 30, "..a": 100}, 0, id="some of what is new"),
        pytest.param({"a.>": 30, "..a": 30}, 0, id="moved"),
        pytest.param({"a-": 30, "ab": 30}, 0, id="earlier"),
        pytest.param({"a.b-a": 30}, 0, id="restored"),
    ],
)
def test_what_counts(histories, hit):
    watch = after(histories)
    assert (watch.hit, bool(watch.findings())) == (hit, bool(hit))


def test_a_catalog_that_lost_its_entries_counts():
    assert after({}, after({"a": 30})).hit == 30


def test_changes_of_ordinary_days_do_not_add_up():
    watch = after({"a.b": 15, "a": 15}, now=NOW + DAY, lamport=3)
    watch = after({"a.b": 15, "a": 15}, watch, NOW + 2 * DAY, lamport=3)
    assert not after({"a.b": 15, "a..b": 15}, watch, NOW + 3 * DAY).hit


def test_a_problem_lasts_until_it_was_acknowledged():
    histories, watch = {"a.-": 30, "a.b": 25}, WATCH
    for day in range(1, 5):
        watch = after(histories, watch, NOW + day * DAY)
    assert watch.hit == 55
    assert after(histories, watch.accepting("f", 9)).hit == 55
    assert after(histories, watch.accepting("f0", 9)).hit == 25
    assert not after(histories, watch.accepting("", 9)).hit


@pytest.mark.safety
@pytest.mark.parametrize(
    ("history", "own", "hit"),
    [
        pytest.param("a..-", OwnChange("f0", HERE, 4, 4), 0, id="removed by the command"),
        pytest.param("a.bc", OwnChange("f0", HERE, 4, 5), 0, id="changed by the command"),
        pytest.param("a.b", OwnChange("f0", HERE, 4, 4), 30, id="changed before it"),
        pytest.param("a...-", OwnChange("f0", HERE, 4, 4), 30, id="removed after it"),
        pytest.param("a..bc", OwnChange("f0", HERE, 4, 4), 30, id="changed again after it"),
        pytest.param("a.bb", OwnChange("f0", HERE, 4, 4), 30, id="only stored again by it"),
        pytest.param("a..-", OwnChange("f0", b"e" * 32, 4, 4), 30, id="by another computer meanwhile"),
        pytest.param("a..-", OwnChange("f", HERE, 4, 4), 30, id="in another folder meanwhile"),
    ],
)
def test_a_confirmed_command_excuses_only_the_changes_that_it_made(history, own, hit):
    assert after({history: 30}, WATCH.accepting_own([own])).hit == hit


def test_a_confirmed_command_is_remembered_until_the_baseline_has_passed_it():
    watch, remembered = WATCH.accepting_own([OwnChange("f0", HERE, 4, 4)]), []
    for day in range(1, 4):
        watch = after({"a..-": 30}, watch, NOW + day * DAY)
        remembered.append((len(watch.own_changes), watch.hit))
    assert remembered == [(1, 0), (0, 0), (0, 0)]


def test_the_note_is_frozen():
    vectors = vectors_of("way_back")
    watch = mass_changes.WATCH.parse(vectors["changes"].encode())
    assert watch == ChangeWatch(1, 2, 3, 4, 5, 6, {"photos": 7})
    watch = ChangeWatch(1, 2, 3, 4, 5, 6, {}, (OwnChange("photos", HERE, 7, 8),))
    assert mass_changes.WATCH.parse(vectors["changes_with_own"].encode()) == watch
    watch = watch.accepting_rules({"logs": (LifecycleRule("old", days=30),)})
    assert mass_changes.WATCH.parse(vectors["changes_with_rules"].encode()) == watch
    assert msgspec.json.encode(watch).decode() == vectors["changes_with_rules"]
    assert {mass_changes.WATCH.parse(text.encode()) for text in vectors["changes_must_fail"]} == {None}


@pytest.mark.parametrize(("stored_at", "hit"), [(3, 0), (2, 30)], ids=["brief", "old"])
def test_objects_that_a_program_made_and_deleted_since_are_no_alarm(stored_at, hit):
    tally = ChangeTally(WATCH, ExpiryJudge({}, Timeline((), (), NOW)))
    for number in range(30):
        made = with_labels(version(f"locks/{number}", stored_at), Labels())
        tally.add(PathView.of(made.key, [*as_entries(made), removal(made, 4)]))
    assert tally.result(9, NOW).hit == hit


@pytest.mark.parametrize(("hit", "is_most"), [(49, False), (50, True)])
def test_a_backups_mass_change_is_a_risk_from_half_of_the_folders_files(hit, is_most):
    assert FolderChange("docs", hit, 100).is_most is is_most
