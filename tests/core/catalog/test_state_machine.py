"""Catalogs of several devices against dictionaries: nothing added anywhere is lost, nothing removed comes back.

Some take over each other's catalogs, a little at a time, and do not read what they have.

Each device writes to its own tree, knowing as much of the others as it has heard of their heads, in any order.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TypeAlias

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from capsa.core.catalog.entries import Dot, Entry, RemovalEntry, StoredEntry
from capsa.core.catalog.entry_copy import next_entry_batch
from capsa.core.catalog.folds import MergedCatalogs, MergeProgress
from capsa.core.catalog.heads import Head, keep, make_head, newest, open_root
from capsa.core.catalog.live import PathCompleter
from capsa.core.catalog.pages import PageRef
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor, look_up, look_up_all
from capsa.core.ids import NetworkId, NodeId
from capsa.core.keys import OwnerKeys
from tests.core.catalog.samples import Shelf, version
from tests.variants import some

KEYS = OwnerKeys.from_entropy(bytes(32))
NETWORK = NetworkId(bytes(32))
NAMES = ["beach", "beach/sea", "beach/sky", "cat", "dog/1", "dog/2", "é"]
Versions: TypeAlias = dict[Dot, tuple[str, int]]
"""Key and Lamport time by dot."""

devices = st.integers(0, 2)
keys = st.lists(st.sampled_from(NAMES), min_size=1, max_size=3, unique=True)


@dataclass
class Said:
    """What a head stands for: all that its device has ever added and removed."""

    added: Versions = field(default_factory=dict)
    removed: frozenset[Dot] = frozenset()


class Device:
    """A home that writes."""

    def __init__(self, number: int) -> None:
        self.node = NodeId(bytes([number + 1]) * 32)
        self.heads: list[Head] = []
        """What it has heard of, and keeps."""
        self.gone: set[Dot] = set()
        """What it has ever seen removed."""
        self.folds = MergedCatalogs()

    @property
    def own(self) -> Head | None:
        return next((head for head in newest(self.heads).values() if head.device == self.node), None)

    @property
    def roots(self) -> list[PageRef | None]:
        own = self.own.digest if self.own else b""
        return [open_root(head, KEYS) for head in newest(self.heads).values() if not self.folds.whole(own, head)]


class CatalogMachine(RuleBasedStateMachine):
    """Three devices of one owner, and what each of their heads stands for."""

    @initialize()
    def begin(self) -> None:
        self.shelf = Shelf()
        self.devices = [Device(number) for number in range(3)]
        self.published: list[Head] = []
        self.said: dict[bytes, Said] = {}

    @rule(number=devices, names=keys, copied=st.booleans(), gap=st.integers(1, 3))
    def add(self, number: int, names: list[str], copied: bool, gap: int) -> None:
        self.publish(number, names, removing=False, adding=True, copied=copied, gap=gap)

    @rule(number=devices, names=keys, copied=st.booleans())
    def replace(self, number: int, names: list[str], copied: bool) -> None:
        self.publish(number, names, removing=True, adding=True, copied=copied)

    @rule(number=devices, names=keys, copied=st.booleans())
    def remove(self, number: int, names: list[str], copied: bool) -> None:
        self.publish(number, names, removing=True, adding=False, copied=copied)

    @rule(number=devices, names=keys, other=devices, leaves=st.integers(1, 3))
    def take_over(self, number: int, names: list[str], other: int, leaves: int) -> None:
        """With what it adds, whether the other is silent or not."""
        self.publish(number, names, removing=False, adding=True, copied=True, other=other, leaves=leaves)

    @rule(number=devices, which=st.integers(0, 99))
    def hear_of_a_head(self, number: int, which: int) -> None:
        """A new one, an old one, or one known already."""
        if self.published:
            self.hear(self.devices[number], self.published[which % len(self.published)])

    @rule(number=devices)
    def hear_of_all(self, number: int) -> None:
        for head in reversed(self.published):
            self.hear(self.devices[number], head)

    @invariant()
    def each_sees_what_it_has_heard_of(self) -> None:
        for device in self.devices:
            visible, removed = self.expected(device)
            assert self.seen(device) == visible
            assert device.gone.isdisjoint(visible), "nothing removed comes back"
            device.gone |= removed

    @invariant()
    def each_way_of_looking_tells_the_same(self) -> None:
        for device in self.devices:
            seen = self.seen(device)
            views = self.shelf.drive(look_up_all(device.roots, NAMES))
            assert {entry.dot for view in views.values() for entry in view.versions} == seen.keys()
            siblings = PathCompleter(device.roots, "")
            names = list(iter(lambda siblings=siblings: self.shelf.drive(siblings.next_name()), None))  # type: ignore[misc]
            assert names == sorted({path[: path.find("/") + 1] or path for path, _ in seen.values()})

    def teardown(self) -> None:
        """Once all have heard of everything, all see everything that was added and not removed, anywhere."""
        everything: Versions = {}
        for said in self.said.values():
            everything |= said.added
        removed = frozenset[Dot]().union(*(said.removed for said in self.said.values()))
        for number, device in enumerate(self.devices):
            self.hear_of_all(number)
            assert self.seen(device) == {dot: what for dot, what in everything.items() if dot not in removed}

    def hear(self, device: Device, head: Head) -> None:
        device.heads = keep([*device.heads, head])[::-1]  # whoever reads them may not rely on their order

    def expected(self, device: Device) -> tuple[Versions, frozenset[Dot]]:
        """What a device sees by the dictionaries, and what it has heard to be removed."""
        said = [self.said[head.digest] for head in newest(device.heads).values()]
        removed = frozenset[Dot]().union(*(one.removed for one in said))
        return {dot: what for one in said for dot, what in one.added.items() if dot not in removed}, removed

    def seen(self, device: Device) -> Versions:
        """What it sees in the trees, where the order within a key is that of Lamport times, then dots."""
        cursor = UnionCursor(device.roots, PathRange())
        found: Versions = {}
        while (view := self.shelf.drive(cursor.next_path())) is not None:
            order = [(entry.lamport, entry.dot) for entry in view.versions]
            assert order == sorted(order, reverse=True)
            found |= {entry.dot: (entry.key, entry.lamport) for entry in view.versions}
        return found

    def publish(
        self,
        number: int,
        names: list[str],
        *,
        removing: bool,
        adding: bool,
        copied: bool,
        gap: int = 1,
        other: int | None = None,
        leaves: int = 1,
    ) -> None:
        """Write to the device's own tree what it thinks right, knowing what it knows, and sign a head."""
        device = self.devices[number]
        before = device.own
        sequence = gap + (before.sequence if before else 0)
        lamport = 1 + max((head.lamport for head in newest(device.heads).values()), default=0)
        entries: list[Entry] = []
        for path in names:
            view = self.shelf.drive(look_up(device.roots, path))
            if removing and view.versions:
                dots = tuple(sorted(entry.dot for entry in view.versions))
                entries.append(RemovalEntry(path, Dot(device.node, sequence, len(entries)), lamport, dots))
            if adding:
                entries.append(version(path, sequence, len(entries), device=device.node, lamport=lamport))
        if not entries:
            return
        root = open_root(before, KEYS) if before else None
        taken: list[StoredEntry] = []
        folds: list[MergeProgress] = []
        heads = {head.device: head for head in newest(device.heads).values()}
        silent = None if other is None or other == number else heads.get(self.devices[other].node)
        if silent is not None:
            start = device.folds.taken.get(silent.digest, 0)
            taken += self.shelf.drive(next_entry_batch(root, open_root(silent, KEYS), start, leaves)).entries
            folds.append(MergeProgress(silent.digest, start + len(taken)))
        update = self.shelf.insert(root, entries, taken=taken)
        head = make_head(
            KEYS,
            NETWORK,
            device=device.node,
            sequence=sequence,
            lamport=lamport,
            previous=before.ref if before else None,
            root=update.root,
            entries=update.entries,
            complete=before.ref if before and copied else before.complete if before else None,
            seen={head.device: head.sequence for head in newest(device.heads).values()},
            created=0,
        )
        device.folds = device.folds.after(head.previous, head.digest, folds)
        self.note(before, head, entries)
        self.published.append(head)
        self.hear(device, head)

    def note(self, before: Head | None, head: Head, entries: list[Entry]) -> None:
        said = self.said[before.digest] if before else Said()
        added = {entry.dot: (entry.key, entry.lamport) for entry in entries if not isinstance(entry, RemovalEntry)}
        removed = [dot for entry in entries if isinstance(entry, RemovalEntry) for dot in entry.removes]
        self.said[head.digest] = Said(said.added | added, said.removed.union(removed))


def search(examples: int, steps: int) -> None:
    """Let hypothesis look for a sequence after which a device sees something else than it should."""
    run_state_machine_as_test(CatalogMachine, settings=settings(max_examples=examples, stateful_step_count=steps))


@pytest.mark.gate
def test_devices_and_dictionaries_agree() -> None:
    search(examples=some(40), steps=25)


@pytest.mark.long
def test_devices_and_dictionaries_agree_for_long() -> None:
    search(examples=150, steps=60)
