"""Draw from a seed what an owner's devices do to packed files, and what goes wrong meanwhile."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

from capsa.testing.swarm.snapshots.plans import DEVICES, OTHERS, Action, ActionKind, SnapshotsPlan
from capsa.testing.world.sources import seeded_rng

_SECONDS: Final = 30.0
_STEPS_MAX: Final = 200
"""The maximum number of messages after which the simulation kills a command to inject a crash.

It is about the length of a compaction followed by a snapshot.
"""


class PackActionKind(StrEnum):
    """The kinds of actions in the packs workload, apart from machine and network faults."""

    PUT = "store files"
    RETAIN = "store files again, and retain them"
    MOVE = "move files"
    REMOVE = "remove files"
    BRING_BACK = "bring files back from the bin"
    SHARE = "share files"
    SNAPSHOT = "make a snapshot"
    FORGET = "forget a snapshot"
    COMPACT = "rewrite packs"
    EMPTY = "empty all bins"
    INDEX = "the index of pieces is deleted or garbled"


FAULTS: Final = (
    ActionKind.AWAY,
    ActionKind.POWER,
    ActionKind.HALVES,
    ActionKind.HEAL,
    ActionKind.FULL,
    ActionKind.LOST,
)


def draw_packs(seed: int) -> SnapshotsPlan:
    """Generate the packs workload's plan for a seed. The first device acts most, often during a compaction."""
    rng = seeded_rng(seed, "plan of packs")
    devices, others = DEVICES[: rng.choice((1, 2, 2, 3))], OTHERS[:2]
    faults = rng.sample(FAULTS, rng.randint(0, 3))
    operations = [
        PackActionKind.PUT,
        PackActionKind.REMOVE,
        PackActionKind.COMPACT,
        PackActionKind.SNAPSHOT,
        *rng.sample(tuple(PackActionKind), 5),
    ]
    actions = [
        Action(at, kind, devices[0], rng.randrange(2**32))
        for at, kind in enumerate((PackActionKind.PUT, PackActionKind.REMOVE))
    ]
    for _ in range(rng.randint(8, 16)):
        kind: StrEnum = rng.choice(faults if faults and rng.random() < 0.2 else operations)
        homes = (*devices, *others) if isinstance(kind, ActionKind) else (devices[0], *devices)
        steps = rng.randint(2, rng.choice((_STEPS_MAX // 3, _STEPS_MAX))) if rng.random() < 0.3 else 0
        is_beside = actions[-1].kind is PackActionKind.COMPACT and rng.random() < 0.6
        at = actions[-1].at + rng.uniform(-0.02, 0.1) if is_beside else rng.uniform(2, _SECONDS)
        actions.append(Action(at, kind, rng.choice(homes), rng.randrange(2**32), steps))
    return SnapshotsPlan(seed, devices, others, tuple(sorted(actions, key=lambda action: action.at)))
