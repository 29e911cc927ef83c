"""A reader that skips a summarised history finds what it would find in the whole history."""

from __future__ import annotations

import random
from collections import Counter

import pytest
from msgspec.structs import replace

from capsa.core.catalog import summary_writer
from capsa.core.catalog.conflicts import as_tracked, conflicting_versions, vector_for_write
from capsa.core.catalog.entries import Dot, RemovalEntry
from capsa.core.catalog.histories import history_of, is_replaceable
from capsa.core.catalog.labels import Labels, with_labels
from capsa.core.catalog.live import LiveCursor
from capsa.core.catalog.lookup import survey
from capsa.core.catalog.notes import note_on
from capsa.core.catalog.removals import (
    CapRoot,
    CoveredEntries,
    HistorySummary,
    Marker,
    Remains,
    Tombstone,
    VersionVector,
    decode_removal,
    is_written_by,
)
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.summary_writer import is_summary_due, summarise
from capsa.core.catalog.view import look_up, look_up_all
from capsa.core.ids import NodeId
from tests.core.catalog.samples import DESKTOP, LAPTOP, Shelf, version
from tests.variants import few

PATH = "b/state"
SERVER = NodeId(b"\x03" * 32)


class Computer:
    """A device that commits changes of one path, and knows the other devices' trees as of its last `learn`."""

    def __init__(self, shelf, device):
        self.shelf, self.device, self.sequence, self.lamport = shelf, device, 1, 1
        neighbours = [version(path, device=device) for path in ("b/a", "b/z")]
        self.roots = {device: shelf.insert(None, neighbours).root}

    def view(self, *, recent=False):
        return self.shelf.drive(look_up(self.roots.values(), PATH, recent=recent))

    def learn(self, other):
        self.roots[other.device] = other.roots[other.device]
        self.lamport = max(self.lamport, other.lamport)

    def merge(self, other):
        taken = self.shelf.read(self.roots.get(other.device), PathRange.only(PATH))
        self.roots[self.device] = self.shelf.insert(self.roots[self.device], [], taken=taken).root

    def begin(self):
        self.sequence += 1
        self.lamport += 1
        self.entries = []

    @property
    def dot(self):
        return Dot(self.device, self.sequence, len(self.entries))

    def end(self, items):
        if dots := tuple(sorted(one.dot for one in items)):
            self.entries.append(Tombstone(PATH, self.dot, self.lamport, dots).as_entry())

    def commit(self):
        self.roots[self.device] = self.shelf.insert(self.roots[self.device], self.entries).root

    def write(self, *, replaceable=True):
        self.begin()
        self.end(one for one in history_of(self.view()) if replaceable and is_replaceable(one))
        new = version(PATH, self.sequence, device=self.device, lamport=self.lamport)
        new = replace(new, dot=as_tracked(self.dot), mtime_ns=self.sequence)
        self.entries.append(with_labels(new, Labels(replaceable=replaceable)))
        view = self.view(recent=True)
        if vector := vector_for_write(view, self.device):
            self.entries.append(VersionVector(PATH, self.dot, self.lamport, tuple(sorted(vector.items()))).as_entry())
        if is_summary_due(view):
            steps = summarise(tuple(self.roots.values()), view, self.entries, dot=self.dot, lamport=self.lamport)
            if summary := self.shelf.drive(steps):
                self.entries.append(summary.as_entry())
        self.commit()

    def change_at_random(self, rng):
        view = self.view()
        self.begin()
        match rng.choice(["hide", "remove", "remove all", "repack", "restore", "relabel"]):
            case "hide":
                marker = Marker(PATH, as_tracked(self.dot), self.lamport, rng.randbytes(16), 0, rng.random() < 0.5)
                self.entries.append(marker.as_entry())
            case "remove" if history_of(view):
                self.end([rng.choice(history_of(view))])
            case "remove all":
                self.end(history_of(view))
            case "repack" if view.versions:
                old = rng.choice([view.versions[0], *view.versions])
                self.end([old])
                self.entries.append(replace(old, dot=self.dot, lamport=self.lamport, copies=old.copies + 1))
            case "restore" if view.removed:
                self.entries.append(replace(rng.choice(view.removed), dot=self.dot, claim=rng.randbytes(16)))
            case "relabel" if view.versions:
                tagged = with_labels(rng.choice(view.versions), Labels(md5=rng.randbytes(16)))
                self.entries.append(note_on(tagged, self.dot, self.lamport))
        self.commit()


def check_recent_view(computer):
    """Compare the view of the recent entries with the whole history, and return whether a summary was used."""
    whole, recent = computer.view(), computer.view(recent=True)
    assert (recent.current, recent.hidden) == (whole.current, whole.hidden)
    assert conflicting_versions(recent) == conflicting_versions(whole)
    assert vector_for_write(recent, computer.device).items() >= vector_for_write(whole, computer.device).items()
    assert {*history_of(recent)} <= {*history_of(whole)}
    if recent.summary is not None:
        skipped = {*history_of(whole)} - {*history_of(recent)}
        assert not skipped or recent.summary.remains is not Remains.NOTHING
        assert not any(map(is_replaceable, skipped)) or recent.summary.remains is Remains.REPLACEABLE
        shown = {one.dot for one in (*recent.versions, *recent.removed)}
        left_out = (one for one in (*whole.versions, *whole.removed) if one.dot not in shown)
        assert not any(recent.is_after_history(one.mtime_ns) for one in left_out)
    return recent.summary is not None


@pytest.mark.gate
@pytest.mark.parametrize("seed", few(range(60), 4))
def test_the_recent_entries_give_the_same_current_version_and_conflicts_as_the_whole_history(seed, monkeypatch):
    monkeypatch.setattr(summary_writer, "RECENT_VERSIONS_MAX", 2)
    rng, shelf, outcomes = random.Random(seed), Shelf(), Counter()
    computers = [Computer(shelf, device) for device in (LAPTOP, DESKTOP, SERVER)]
    for _ in range(90):
        computer, other = rng.sample(computers, 2)
        if (choice := rng.random()) < 0.4:
            computer.learn(other)
        elif choice < 0.75:
            computer.write(replaceable=rng.random() < 0.8)
        elif choice < 0.8:
            computer.merge(other)
        else:
            computer.change_at_random(rng)
        outcomes[check_recent_view(computer)] += 1
    assert outcomes[True] > 5


def overwritten(times, **options):
    computer = Computer(Shelf(), LAPTOP)
    for _ in range(times):
        computer.write(**options)
    return computer


@pytest.mark.gate
@pytest.mark.parametrize("replaceable", [True, False])
def test_reading_listing_and_checking_a_path_or_its_neighbours_skip_most_pages_of_a_long_history(replaceable):
    computer = overwritten(100, replaceable=replaceable)
    shelf, roots, current = computer.shelf, [*computer.roots.values()], computer.view().current

    def count_pages(steps, find_current=None):
        shelf.forget()
        found = shelf.drive(steps)
        assert find_current is None or find_current(found) == current
        return len(set(shelf.asked))

    most = count_pages(look_up(roots, PATH)) // 3
    assert count_pages(look_up(roots, PATH, recent=True), lambda view: view.current) < most
    assert count_pages(look_up_all(roots, ["b/a", PATH], recent=True), lambda views: views[PATH].current) < most
    assert count_pages(survey(roots, [PATH], recent=True), lambda found: found[PATH].current) < most
    assert count_pages(LiveCursor(roots, PathRange(), recent=True).next_paths(9), lambda views: views[1].current) < most
    assert count_pages(look_up_all(roots, ["b/b", "b/z"])) < most
    assert count_pages(survey(roots, ["b/b"])) < most


def test_a_summary_is_not_used_if_another_branch_of_a_fork_has_added_entries_to_its_history():
    computer = overwritten(13)
    assert computer.view(recent=True).summary is not None
    computer.entries = [version(PATH, 5, 77, lamport=99)]
    computer.commit()
    assert computer.view(recent=True) == computer.view()
    assert computer.view().current.lamport == 99


def test_a_path_that_was_shared_is_not_summarised():
    computer = overwritten(1)
    root = computer.view().current.root
    computer.begin()
    computer.entries = [Tombstone(PATH, computer.dot, 3, cap_roots=(CapRoot.of(root, current_root=root),)).as_entry()]
    computer.commit()
    for _ in range(13):
        computer.write()
    assert computer.view(recent=True).summary is None


def test_a_summary_has_its_frozen_encoding_and_sorts_before_earlier_ones():
    dot = HistorySummary.dot_for(Dot(LAPTOP, 7, 2), 9)
    summary = HistorySummary(PATH, dot, 9, (CoveredEntries(DESKTOP, 5, 30),), Remains.VERSIONS, 258)
    entry = summary.as_entry()
    assert dot == Dot(bytes.fromhex("00" * 8 + "fffffffffffffff5" + "01" * 16), 7, 2)
    assert [one.device.hex() for one in entry.removes] == [
        "8001010000000000000102" + "02" * 21,
        "81" + "02" * 11 + "0000000000000005" + "000000000000001e" + "00" * 4,
    ]
    assert decode_removal(entry) == summary
    assert dot < HistorySummary.dot_for(Dot(LAPTOP, 6, 0), 8) < Dot(LAPTOP, 1, 0)
    assert is_written_by(dot, LAPTOP) and not is_written_by(dot, DESKTOP)


@pytest.mark.parametrize("data", ["8003", "800002"], ids=["unknown remains", "too few devices"])
def test_a_malformed_summary_is_ignored(data):
    dots = (Dot(bytes.fromhex(data.ljust(64, "0")), 0, 0),)
    assert decode_removal(RemovalEntry(PATH, HistorySummary.dot_for(Dot(LAPTOP, 1, 0), 1), 1, dots)) is None
