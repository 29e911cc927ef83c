"""Draw from a seed who is invited, who is revoked and by whom, and what goes wrong meanwhile.

Acts do not depend on each other: one that cannot be done, such as the revocation of somebody who never joined, is left
out. So a plan can be shrunk.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from capsa.testing.world.sources import dice

FOUNDERS: Final = ("ann", "ben", "cat", "dan", "eve", "fay")
"""Who may be there from the beginning: the first founds the network."""
SECONDS: Final = 100.0
"""Duration of all acts, before all is healed."""
_KINDS_MIN: Final = 4
_ACTS: Final = (6, 16)
_HOMES_MAX: Final = 8


class Does(StrEnum):
    """A kind of act."""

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


_COMMANDS: Final = (Does.ROTATE, Does.AWAY, Does.LEAVE)
"""Drawn on their own, after all others."""
_COMMANDS_MAX: Final = 4
_WITHOUT_COMMANDS: Final = 5
"""One life in so many has none of them: some bugs show only where the copies of few nodes are made elsewhere."""
_NEWCOMERS: Final = {Does.INVITE, Does.LEAK, Does.DEVICE, Does.INVITE_AGAIN}


class Act(Struct, frozen=True):
    """Something that happens `at` seconds after the beginning at `home`, maybe to the owner or device of `other`.

    `new` names the home that comes into being, if one does; `chance` is the seed of the details.
    """

    at: float
    does: Does
    home: str
    other: str
    new: str
    chance: int


class MembersPlan(Struct, frozen=True):
    """A whole run. `first` founds the network and has invited those in `homes`; `copies` exclude the home's."""

    seed: int
    copies: int
    homes: tuple[str, ...]
    acts: tuple[Act, ...]

    def has(self, *kinds: Does) -> bool:
        """Whether all of these kinds of acts are planned."""
        return set(kinds) <= {act.does for act in self.acts}


def draw_members(seed: int) -> MembersPlan:
    """Return the plan of a seed."""
    chance = dice(seed, "plan of members")
    homes = FOUNDERS[: chance.choice((4, 4, 5, 5, 6))]
    acts = _acts(chance, homes)
    more = list[Act]()
    if seed % _WITHOUT_COMMANDS:
        names = (*homes, *(act.new for act in acts if act.new))
        more += _commands(dice(seed, "commands of members"), names)
    return MembersPlan(seed, 2, homes, tuple(sorted((*acts, *more), key=lambda act: act.at)))


def _acts(chance: random.Random, homes: tuple[str, ...]) -> list[Act]:
    others = [does for does in Does if does not in _COMMANDS]
    kinds = chance.sample(others, chance.randint(_KINDS_MIN, len(others) // 2))
    kinds += [Does.INVITE, Does.REVOKE]
    times = sorted(chance.uniform(0, SECONDS) for _ in range(chance.randint(*_ACTS)))
    names, acts = list(homes), list[Act]()
    for at in times:
        does = chance.choice(kinds)
        if does in _NEWCOMERS and len(names) >= _HOMES_MAX:
            does = Does.PUT
        home, other = chance.sample(names, 2)
        new = f"new{len(names) - len(homes) + 1}" if does in _NEWCOMERS else ""
        acts.append(Act(at, does, home, other, new, chance.randrange(2**32)))
        names += [new] * bool(new)
    return acts


def _commands(chance: random.Random, names: Sequence[str]) -> Iterator[Act]:
    for _ in range(chance.randint(0, _COMMANDS_MAX)):
        home = chance.choice(names)
        yield Act(chance.uniform(0, SECONDS), chance.choice(_COMMANDS), home, home, "", chance.randrange(2**32))
