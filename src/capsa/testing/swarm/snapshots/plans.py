"""Generate the plan of a snapshots run from a seed: operations on files and snapshots, and faults.

An impossible action is skipped. Any subset of a plan is therefore valid, which allows shrinking.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum
from itertools import count, islice
from typing import Final
from zlib import crc32

from msgspec import Struct

from capsa.testing.world.sources import seeded_rng

DEVICES: Final = ("ann", "ann2", "ann3")
"""The names of the computers of the owner who makes snapshots."""
OTHERS: Final = ("ben", "cat", "dan")
SECONDS: Final = 120.0
"""The simulated time during which actions start, before the faults are healed."""
PREFIXES: Final = ("", "", "a", "b")
_KINDS_MIN: Final = 3
_ACTIONS: Final = (8, 24)
_KILLED_ONE_IN: Final = 4
_STEPS_MAX: Final = 80
"""The latest message at which a command is killed. A snapshot of a few files takes about fifty messages."""


def _paths(folder: str, *, ending: bool) -> Iterator[str]:
    """Yield paths that do, or do not, end a page of a snapshot's listing, so that small listings have several pages."""
    names = (f"{folder}/kanarie {number}" for number in count())
    return (name for name in names if (crc32(name.encode()) % 128 == 0) is ending)


PATHS: Final = tuple(
    sorted(path for folder in "abc" for ending in (True, False) for path in islice(_paths(folder, ending=ending), 3))
)


class ActionKind(StrEnum):
    """The kinds of actions and faults in the snapshots workload."""

    PUT = "store files"
    REMOVE = "remove files"
    BRING_BACK = "bring files back from the bin"
    SNAPSHOT = "make a snapshot"
    FORGET = "forget a snapshot"
    FORGET_OLD = "forget all but the newest snapshots"
    AWAY = "a device is off for a month"
    TAKEN_FOR_GONE = "a device is taken for gone, and comes back"
    POWER = "power cut"
    HALVES = "the network falls into halves"
    HEAL = "the halves meet again"
    CLOCK = "a clock is a week off"
    FULL = "disk full"
    LOST = "a store is lost"
    BACK_UP = "back up a home"
    RESTORE = "restore a home from its backup"


FAULTS: Final = tuple(kind for kind in ActionKind if kind not in tuple(ActionKind)[:6])


class Action(Struct, frozen=True):
    """One planned action or fault of the snapshots or packs workload."""

    at: float
    """The start time, in simulated seconds since the run began."""
    kind: StrEnum
    home: str
    seed: int
    """The random seed for the action's details."""
    steps: int = 0
    """The number of messages to or from its node at which the command is killed; 0 to let it finish."""


class SnapshotsPlan(Struct, frozen=True):
    """The cluster and the actions of one run of the snapshots or packs workload."""

    seed: int
    devices: tuple[str, ...]
    """The computers of the owner under test."""
    others: tuple[str, ...]
    """The computers of other members, which hold copies."""
    actions: tuple[Action, ...]

    def has(self, *kinds: StrEnum) -> bool:
        """Whether the plan includes all of the given kinds of actions."""
        return set(kinds) <= {action.kind for action in self.actions}


def draw_snapshots(seed: int) -> SnapshotsPlan:
    """Generate the snapshots workload's plan for a seed."""
    rng = seeded_rng(seed, "plan of snapshots")
    devices = DEVICES[: rng.choice((1, 2, 2, 2, 3))]
    others = OTHERS[: 3 if len(devices) == 1 else 2]
    faults = rng.sample(FAULTS, rng.randint(0, 4))
    operations = [
        ActionKind.PUT,
        ActionKind.SNAPSHOT,
        ActionKind.SNAPSHOT,
        *rng.sample(tuple(ActionKind)[:6], _KINDS_MIN),
    ]
    actions = []
    for _ in range(rng.randint(*_ACTIONS)):
        kind = rng.choice(faults if faults and rng.random() < 0.25 else operations)
        anywhere = kind in (ActionKind.POWER, ActionKind.FULL, ActionKind.LOST, ActionKind.CLOCK) and rng.random() < 0.5
        home = rng.choice(others if anywhere else devices)
        steps = 2 * rng.randint(1, _STEPS_MAX // 2) if rng.randrange(_KILLED_ONE_IN) == 0 else 0
        actions.append(Action(rng.uniform(0, SECONDS), kind, home, rng.randrange(2**32), steps))
    return SnapshotsPlan(seed, devices, others, tuple(sorted(actions, key=lambda action: action.at)))
