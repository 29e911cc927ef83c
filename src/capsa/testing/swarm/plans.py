"""Draw a plan from a seed: the members of a network, what they do, and what goes wrong.

Each seed first draws the kinds of deeds and troubles that it has at all: a run with few kinds explores them more deeply
than one with all ("Swarm testing", Groce et al., ISSTA 2012). A plan can be shrunk and run again, since its parts do
not depend on each other.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from enum import StrEnum
from typing import Final, TypeVar

from msgspec import Struct

from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.sources import dice

T = TypeVar("T")

NAMES: Final = ("ann", "ben", "cat", "dan", "eve", "fay", "gus", "hal", "ida")
SECONDS: Final = 60.0
"""Duration of deeds and troubles, before all is healed."""

_SIZES: Final = (3, 3, 3, 3, 4, 4, 4, 5, 5, 6, 9)
_PATHS: Final = ("kanarie", "kanarie 2", "folder/kanarie", "folder/kanarie 2", "folder/deep/kanarie")
_CONTENT_SIZES: Final = (0, 1, 100, 500, 1_000, 3_000, 9_000, 30_000)


class Does(StrEnum):
    """A kind of deed."""

    PUT = "put"
    FOLDER = "put a folder"
    GET = "get"
    RANGE = "get a range"
    GET_BY_CAP = "get by cap elsewhere"
    REMOVE = "remove"


class Befalls(StrEnum):
    """A kind of trouble."""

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


class Deed(Struct, frozen=True):
    """Something that an owner does at a home, `at` seconds after the beginning.

    `content` names the bytes by a number: the same number is the same bytes. A command with `killed_after` seconds is
    killed then, if it still runs.
    """

    at: float
    home: str
    does: Does
    key: str
    content: int
    size: int
    copies: int | None = None
    private: bool = False
    new_version: bool = True
    wait: bool = True
    retain: int = 0
    killed_after: float | None = None


class Trouble(Struct, frozen=True):
    """Something that goes wrong; `chance` is the seed of its details."""

    at: float
    befalls: Befalls
    home: str
    chance: int


class Plan(Struct, frozen=True):
    """A whole run: `homes` in the order of their joining.

    `devices` maps further devices to the first home of their owner. `bare` homes store nothing for others, `holders`
    put nothing; `liars` lie until the end of the troubles. If `recovers`, the first owner recovers on a new device at
    the end. The home that `leaves`, if any does, is gone for good after that.
    """

    seed: int
    copies: int
    homes: tuple[str, ...]
    devices: tuple[tuple[str, str], ...]
    bare: tuple[str, ...]
    liars: tuple[tuple[str, tuple[Lie, ...]], ...]
    deeds: tuple[Deed, ...]
    troubles: tuple[Trouble, ...]
    recovers: bool
    leaves: str = ""

    @property
    def writers(self) -> tuple[str, ...]:
        """Return the homes at which something is put or removed."""
        writing = {deed.home for deed in self.deeds if deed.does in (Does.PUT, Does.FOLDER, Does.REMOVE)}
        return tuple(name for name in self.homes if name in writing)


def draw(seed: int) -> Plan:
    """Return the plan of a seed."""
    chance = dice(seed, "plan")
    size = chance.choice(_SIZES)
    homes = NAMES[:size]
    owners = homes[: chance.choice((1, 1, 2, 2, 3))]
    devices = ((homes[-1], homes[0]),) if size > 3 and chance.random() < 0.3 else ()
    others = [name for name in homes if name not in owners and name not in dict(devices)]
    bare = (others.pop(),) if len(others) > 2 and chance.random() < 0.3 else ()
    liars = ((others[0], tuple(_some(list(Lie), chance))),) if others and chance.random() < 0.15 else ()
    copies = chance.randint(1, max(1, min(3, size - len(bare) - len(liars) - 1)))
    writing = (*owners, *(device for device, _ in devices))
    return Plan(
        seed=seed,
        copies=copies,
        homes=homes,
        devices=devices,
        bare=bare,
        liars=liars,
        deeds=_deeds(chance, writing, copies),
        troubles=_troubles(chance, homes),
        recovers=(recovers := chance.random() < 0.15),
        leaves=chance.choice(homes) if size > 3 and not liars and not recovers and chance.random() < 0.4 else "",
    )


def _some(kinds: Sequence[T], chance: random.Random) -> list[T]:
    """Return some of them, at least one."""
    return chance.sample(list(kinds), chance.randint(1, min(len(kinds), 6)))


def _deeds(chance: random.Random, homes: Sequence[str], copies: int) -> tuple[Deed, ...]:
    kinds = [Does.PUT, *_some(list(Does), chance)]
    private, short, retained, killed = (chance.random() < 0.25 for _ in range(4))
    deeds = []
    for _ in range(chance.randint(3, 10)):
        does = chance.choice(kinds)
        deeds.append(
            Deed(
                at=chance.uniform(0, SECONDS),
                home=chance.choice(homes),
                does=does,
                key="folder" if does is Does.FOLDER else chance.choice(_PATHS),
                content=chance.randrange(6),
                size=chance.choice(_CONTENT_SIZES),
                copies=chance.randint(0, copies) if short and chance.random() < 0.5 else None,
                private=private and chance.random() < 0.5,
                new_version=chance.random() < 0.7,
                wait=chance.random() < 0.8,
                retain=chance.choice((100, 1_000)) if retained and chance.random() < 0.7 else 0,
                killed_after=chance.expovariate(4) if killed and chance.random() < 0.5 else None,
            )
        )
    return tuple(sorted(deeds, key=lambda deed: deed.at))


def _troubles(chance: random.Random, homes: Sequence[str]) -> tuple[Trouble, ...]:
    kinds = _some(list(Befalls), chance)
    troubles = [
        Trouble(chance.uniform(0, SECONDS), chance.choice(kinds), chance.choice(homes), chance.randrange(2**32))
        for _ in range(chance.randint(0, 12))
    ]
    return tuple(sorted(troubles, key=lambda trouble: trouble.at))
