"""Generate the plan of a membership run from a seed: invites, revocations and faults.

An impossible action, such as revoking somebody who never joined, is skipped. Any subset of a plan is therefore valid,
which allows shrinking.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from capsa.testing.world.sources import seeded_rng

FOUNDERS: Final = ("ann", "ben", "cat", "dan", "eve", "fay")
"""The names of the possible initial members. The first one founds the network."""
SECONDS: Final = 100.0
"""The simulated time during which actions start, before the faults are healed."""
_KINDS_MIN: Final = 4
_ACTIONS: Final = (6, 16)
_HOMES_MAX: Final = 8


class ActionKind(StrEnum):
    """The kinds of actions and faults in the membership workload."""

    PUT = "store a file"
    INVITE = "invite somebody"
    LEAK = "an invite leaks, and a thief uses it first"
    DEVICE = "come back on a second device"
    REVOKE = "revoke an owner"
    REVOKE_WITH_INVITEES = "revoke an owner with all whom it invited"
    REVOKE_EACH_OTHER = "two revoke each other"
    REVOKE_DEVICE = "revoke a device"
    INVITE_AGAIN = "invite somebody again"
    BACK_UP = "back up a home"
    RESTORE = "restore a home from its backup"
    HALVES = "the network falls into halves"
    HEAL = "the halves meet again"
    CLOCK = "a clock is a day off"
    POWER = "power cut"
    FLAP = "a node comes and goes"
    MOVE = "a node listens elsewhere"
    REPLAY = "somebody sends old records, heads and statements"
    GONE = "a node is gone for ever"
    ROTATE = "change the network's secret"
    AWAY = "announce an absence, and be away"
    LEAVE = "a computer leaves the network"


_COMMANDS: Final = (ActionKind.ROTATE, ActionKind.AWAY, ActionKind.LEAVE)
"""The simulated actions that are added to a test plan last, and drawn from a separate random stream."""
_COMMANDS_MAX: Final = 4
_WITHOUT_COMMANDS: Final = 5
"""Test plans whose seeds are multiples of this number contain no `ROTATE`, `AWAY` or `LEAVE` actions.

Some bugs only show if few nodes have their copies replaced.
"""
_NEWCOMERS: Final = {ActionKind.INVITE, ActionKind.LEAK, ActionKind.DEVICE, ActionKind.INVITE_AGAIN}


class Action(Struct, frozen=True):
    """One planned action or fault of the membership workload."""

    at: float
    """The start time, in simulated seconds since the run began."""
    kind: ActionKind
    home: str
    """The computer that performs the action, or suffers the fault."""
    other: str
    """A second computer that is involved, such as the subject of a revocation."""
    new: str
    """The name of the computer that the action creates; empty if it creates none."""
    seed: int
    """The random seed for the action's details."""


class MembersPlan(Struct, frozen=True):
    """The cluster and the actions of one membership run."""

    seed: int
    copies: int
    """The number of remote copies of each file."""
    homes: tuple[str, ...]
    """The initial computers. The first one founds the network, and has invited the others."""
    actions: tuple[Action, ...]

    def has(self, *kinds: ActionKind) -> bool:
        """Whether the plan includes all of the given kinds of actions."""
        return set(kinds) <= {action.kind for action in self.actions}


def draw_members(seed: int) -> MembersPlan:
    """Generate the membership workload's plan for a seed."""
    rng = seeded_rng(seed, "plan of members")
    homes = FOUNDERS[: rng.choice((4, 4, 5, 5, 6))]
    actions = _actions(rng, homes)
    more = list[Action]()
    if seed % _WITHOUT_COMMANDS:
        names = (*homes, *(action.new for action in actions if action.new))
        more += _commands(seeded_rng(seed, "commands of members"), names)
    return MembersPlan(seed, 2, homes, tuple(sorted((*actions, *more), key=lambda action: action.at)))


def _actions(rng: random.Random, homes: tuple[str, ...]) -> list[Action]:
    others = [kind for kind in ActionKind if kind not in _COMMANDS]
    kinds = rng.sample(others, rng.randint(_KINDS_MIN, len(others) // 2))
    kinds += [ActionKind.INVITE, ActionKind.REVOKE]
    times = sorted(rng.uniform(0, SECONDS) for _ in range(rng.randint(*_ACTIONS)))
    names, actions = list(homes), list[Action]()
    for at in times:
        kind = rng.choice(kinds)
        if kind in _NEWCOMERS and len(names) >= _HOMES_MAX:
            kind = ActionKind.PUT
        home, other = rng.sample(names, 2)
        new = f"new{len(names) - len(homes) + 1}" if kind in _NEWCOMERS else ""
        actions.append(Action(at, kind, home, other, new, rng.randrange(2**32)))
        names += [new] * bool(new)
    return actions


def _commands(rng: random.Random, names: Sequence[str]) -> Iterator[Action]:
    for _ in range(rng.randint(0, _COMMANDS_MAX)):
        home = rng.choice(names)
        yield Action(rng.uniform(0, SECONDS), rng.choice(_COMMANDS), home, home, "", rng.randrange(2**32))
