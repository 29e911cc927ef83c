"""Draw from a seed what an owner's devices do to packed files, and what goes wrong meanwhile."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

from capsa.testing.swarm.snapshots.plans import DEVICES, OTHERS, Act, Does, SnapshotsPlan
from capsa.testing.world.sources import dice

_SECONDS: Final = 30.0
_STEPS_MAX: Final = 200
"""The latest message at which a command is killed: about the length of a compaction followed by a snapshot."""


class Deed(StrEnum):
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


TROUBLES: Final = (Does.AWAY, Does.POWER, Does.HALVES, Does.HEAL, Does.FULL, Does.LOST)


def draw_packs(seed: int) -> SnapshotsPlan:
    """Generate the packs workload's plan for a seed. The first device acts most, often during a compaction."""
    chance = dice(seed, "plan of packs")
    devices, others = DEVICES[: chance.choice((1, 2, 2, 3))], OTHERS[:2]
    troubles = chance.sample(TROUBLES, chance.randint(0, 3))
    deeds = [Deed.PUT, Deed.REMOVE, Deed.COMPACT, Deed.SNAPSHOT, *chance.sample(tuple(Deed), 5)]
    acts = [Act(at, does, devices[0], chance.randrange(2**32)) for at, does in enumerate((Deed.PUT, Deed.REMOVE))]
    for _ in range(chance.randint(8, 16)):
        does: StrEnum = chance.choice(troubles if troubles and chance.random() < 0.2 else deeds)
        homes = (*devices, *others) if isinstance(does, Does) else (devices[0], *devices)
        steps = chance.randint(2, chance.choice((_STEPS_MAX // 3, _STEPS_MAX))) if chance.random() < 0.3 else 0
        is_beside = acts[-1].does is Deed.COMPACT and chance.random() < 0.6
        at = acts[-1].at + chance.uniform(-0.02, 0.1) if is_beside else chance.uniform(2, _SECONDS)
        acts.append(Act(at, does, chance.choice(homes), chance.randrange(2**32), steps))
    return SnapshotsPlan(seed, devices, others, tuple(sorted(acts, key=lambda act: act.at)))
