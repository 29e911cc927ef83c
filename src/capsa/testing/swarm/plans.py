"""Generate the plan of the default workload from a seed: the nodes, their actions, and the faults.

Each seed first selects a subset of the kinds of actions and faults, because a run with few kinds explores them more
deeply ("Swarm testing", Groce et al., ISSTA 2012). The steps do not depend on each other, so a plan can be shrunk.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.sources import seeded_rng

NAMES: Final = ("ann", "ben", "cat", "dan", "eve", "fay", "gus", "hal", "ida")
SECONDS: Final = 60.0
"""The simulated time during which actions and faults start, before the cluster is healed."""

_SIZES: Final = (3, 3, 3, 3, 4, 4, 4, 5, 5, 6, 9)
_PATHS: Final = ("kanarie", "kanarie 2", "folder/kanarie", "folder/kanarie 2", "folder/deep/kanarie")
_CONTENT_SIZES: Final = (0, 1, 100, 500, 1_000, 3_000, 9_000, 30_000)


class ActionKind(StrEnum):
    """The kinds of file operations in the default workload."""

    PUT = "put"
    FOLDER = "put a folder"
    GET = "get"
    RANGE = "get a range"
    GET_BY_CAP = "get by cap elsewhere"
    REMOVE = "remove"


class FaultKind(StrEnum):
    """The kinds of faults that the default workload injects."""

    CRASH = "power cut"
    CRASH_AT_STEP = "power cut at a step of the disk"
    RESTART = "restart"
    STOP = "node stopped"
    PARTITION = "partition"
    ONE_WAY = "one-way partition"
    HEAL = "wires whole again"
    LOSE = "connections lost"
    SLOW = "slow link"
    SHAKY = "link that breaks connections"
    SYNC_FAILS = "sync fails"
    DISK_ERRS = "disk errs once"
    DISK_FULL = "disk full"
    DISK_SLOW = "slow disk"
    ROT = "bit rot"
    PHANTOM = "write lost or misdirected"
    CLOCK_JUMPS = "clock jumps"
    CLOCK_DRIFTS = "clock drifts"
    LOST_STORE = "store lost"


class Action(Struct, frozen=True):
    """One planned file operation on one computer."""

    at: float
    """The start time, in simulated seconds since the run began."""
    home: str
    kind: ActionKind
    path: str
    content: int
    """The seed of the file's content. The same seed gives the same bytes."""
    size: int
    copies: int | None = None
    private: bool = False
    new_version: bool = True
    wait: bool = True
    retain: int = 0
    killed_after: float | None = None
    """The seconds after which the command is killed if it still runs; None to let it finish."""


class Fault(Struct, frozen=True):
    """One planned fault on one computer."""

    at: float
    kind: FaultKind
    home: str
    seed: int
    """The random seed for the fault's details."""


class Plan(Struct, frozen=True):
    """The cluster, the actions and the faults of one run of the default workload."""

    seed: int
    copies: int
    homes: tuple[str, ...]
    """The names of the computers, in the order in which they join."""
    devices: tuple[tuple[str, str], ...]
    """Pairs of an additional computer and the first computer of the same owner."""
    bare: tuple[str, ...]
    """The computers that store no blocks for others."""
    liars: tuple[tuple[str, tuple[Lie, ...]], ...]
    """The Byzantine nodes, each with the ways in which it misbehaves until the faults end."""
    actions: tuple[Action, ...]
    faults: tuple[Fault, ...]
    recovers: bool
    """Whether the first owner recovers all files on a new computer at the end."""
    leaves: str = ""
    """The computer that is lost permanently at the end; empty if there is none."""

    @property
    def writers(self) -> tuple[str, ...]:
        """The computers on which the plan stores or removes files."""
        writing = {
            action.home
            for action in self.actions
            if action.kind in (ActionKind.PUT, ActionKind.FOLDER, ActionKind.REMOVE)
        }
        return tuple(name for name in self.homes if name in writing)


def draw(seed: int) -> Plan:
    """Generate the default workload's plan for a seed."""
    rng = seeded_rng(seed, "plan")
    size = rng.choice(_SIZES)
    homes = NAMES[:size]
    owners = homes[: rng.choice((1, 1, 2, 2, 3))]
    devices = ((homes[-1], homes[0]),) if size > 3 and rng.random() < 0.3 else ()
    others = [name for name in homes if name not in owners and name not in dict(devices)]
    bare = (others.pop(),) if len(others) > 2 and rng.random() < 0.3 else ()
    liars = ((others[0], tuple(_some(list(Lie), rng))),) if others and rng.random() < 0.15 else ()
    copies = rng.randint(1, max(1, min(3, size - len(bare) - len(liars) - 1)))
    writing = (*owners, *(device for device, _ in devices))
    return Plan(
        seed=seed,
        copies=copies,
        homes=homes,
        devices=devices,
        bare=bare,
        liars=liars,
        actions=_actions(rng, writing, copies),
        faults=_faults(rng, homes),
        recovers=(recovers := rng.random() < 0.15),
        leaves=rng.choice(homes) if size > 3 and not liars and not recovers and rng.random() < 0.4 else "",
    )


def _some[T](kinds: Sequence[T], rng: random.Random) -> list[T]:
    """Return a random sample of one to six items."""
    return rng.sample(list(kinds), rng.randint(1, min(len(kinds), 6)))


def _actions(rng: random.Random, homes: Sequence[str], copies: int) -> tuple[Action, ...]:
    kinds = [ActionKind.PUT, *_some(list(ActionKind), rng)]
    private, short, retained, killed = (rng.random() < 0.25 for _ in range(4))
    actions = []
    for _ in range(rng.randint(3, 10)):
        kind = rng.choice(kinds)
        actions.append(
            Action(
                at=rng.uniform(0, SECONDS),
                home=rng.choice(homes),
                kind=kind,
                path="folder" if kind is ActionKind.FOLDER else rng.choice(_PATHS),
                content=rng.randrange(6),
                size=rng.choice(_CONTENT_SIZES),
                copies=rng.randint(0, copies) if short and rng.random() < 0.5 else None,
                private=private and rng.random() < 0.5,
                new_version=rng.random() < 0.7,
                wait=rng.random() < 0.8,
                retain=rng.choice((100, 1_000)) if retained and rng.random() < 0.7 else 0,
                killed_after=rng.expovariate(4) if killed and rng.random() < 0.5 else None,
            )
        )
    return tuple(sorted(actions, key=lambda action: action.at))


def _faults(rng: random.Random, homes: Sequence[str]) -> tuple[Fault, ...]:
    kinds = _some(list(FaultKind), rng)
    faults = [
        Fault(rng.uniform(0, SECONDS), rng.choice(kinds), rng.choice(homes), rng.randrange(2**32))
        for _ in range(rng.randint(0, 12))
    ]
    return tuple(sorted(faults, key=lambda fault: fault.at))
