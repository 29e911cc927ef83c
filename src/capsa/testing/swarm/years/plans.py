"""Draw from a seed what an owner does over the years, and what happens to the computers.

Acts do not depend on each other: one that cannot be done is left out. So a plan can be shrunk.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from capsa.testing.world.sources import dice

DESKS: Final = ("home", "work")
"""Where the owner has a computer: first `home1`, after its loss `home2`."""
FRIENDS: Final = ("ben", "cat", "dan", "eve", "fay", "gus", "hal", "ida", "joe")
SECONDS: Final = 70.0
"""Within which acts begin, but for losses and what follows them."""
_DEEDS: Final = (2, 5)
_TROUBLES_MAX: Final = 3
_SEEDS_PER_THEFT: Final = 6
_STEPS_MAX: Final = 60
_RECOVERY_SECONDS: Final = 6.0
"""How long a command waits that asks all members, the lost computer among them."""


class Does(StrEnum):
    """A kind of act."""

    PUT = "store files"
    MIRROR = "change a folder, and mirror it"
    NIGHT = "change a folder, and have it backed up"
    REMOVE = "remove files"
    OFFLOAD = "offload files"
    FETCH_BACK = "fetch offloaded files back"
    SNAPSHOT = "make a snapshot"
    FORGET = "forget snapshots"
    READ = "read all files"
    DRILL = "drill"

    LOSE = "a computer is lost"
    RECOVER = "recover on a new computer"
    REPLACE = "replace a lost computer"
    REVOKE_LOST = "revoke a lost computer"
    RESTORE = "restore the folder"
    FIND = "a lost computer is found"
    STEAL = "a thief destroys all, and the computer"
    REWIND = "restore all as it was before the theft"

    OFF = "switched off for a while"
    OFFLINE = "without network for a while"
    FULL = "disk full"
    WIPE = "a store is lost"
    VANISH = "a friend's computer is lost"
    LEAVE = "a friend leaves"
    EVICT = "a friend evicts the owner"
    REVOKE = "revoke friends"
    INVITE = "a friend joins"
    MONTHS = "all computers sleep for months"


class Seen(StrEnum):
    """Rare events."""

    SHORT_PUT = "a put ended short of copies"
    GREEN = "a verdict was green"
    GREEN_LOCKED = "a verdict was green with locked keys"
    EXCUSED = "a verdict could not know of a loss yet"
    LOST_AT_WORK = "a computer was lost within a command"
    REPLACED_TWICE = "a successor was replaced"
    FOUND_REVOKED = "a revoked computer was found"
    HEIR_MIRRORED = "a mirror removed a file of a lost computer"
    RESUMED = "a backup was resumed"
    RESCUED = "a revocation fetched last copies"
    DESTROYED = "files were destroyed, and counted"
    VERSION_BACK = "a version came back after a theft"
    SNAPSHOT_BACK = "a snapshot came back after a theft"


MUST_HAPPEN: Final = (*Does, *Seen)
EVERY_DAY: Final = tuple(Does)[: tuple(Does).index(Does.LOSE)]
_OF_FRIENDS: Final = (Does.FULL, Does.WIPE, Does.VANISH, Does.LEAVE, Does.EVICT)
_TROUBLES: Final = tuple(Does)[tuple(Does).index(Does.OFF) :]


class Act(Struct, frozen=True):
    """Something that happens `at` seconds after the beginning, at a desk or a friend's; `chance` seeds the details.

    A command with `steps` is killed at that message to or from its node; if it is `fatal`, its computer is lost then.
    """

    at: float
    does: Does
    place: str
    chance: int
    steps: int = 0
    fatal: bool = False


class YearsPlan(Struct, frozen=True):
    """A whole run; `copies` exclude the home's. With `one_folder`, all desks store their folders under one key."""

    seed: int
    copies: int
    desks: tuple[str, ...]
    friends: tuple[str, ...]
    one_folder: bool
    acts: tuple[Act, ...]

    def has(self, *kinds: Does) -> bool:
        """Whether all of these kinds of acts are planned."""
        return set(kinds) <= {act.does for act in self.acts}


def draw_years(seed: int) -> YearsPlan:
    """Return the plan of a seed."""
    chance = dice(seed, "plan of years")
    copies, desks = chance.choice((1, 1, 1, 2)), DESKS[: chance.choice((1, 1, 2))]
    friends = FRIENDS[: copies + chance.choice((0, 1, 1))]
    backup = chance.choice((Does.MIRROR, Does.NIGHT))
    deeds = [Does.PUT, backup, *chance.sample(EVERY_DAY[3:], 3)]
    acts = [_act(chance, chance.uniform(0, 5), does, chance.choice(desks)) for does in deeds[:2]]
    for _ in range(chance.randint(*_DEEDS)):
        acts.append(_act(chance, chance.uniform(5, SECONDS), chance.choice(deeds), chance.choice(desks)))
    for does in chance.choices(_TROUBLES, k=chance.randint(0, _TROUBLES_MAX)):
        places = friends if does in _OF_FRIENDS else (*desks, *friends) if does in {Does.OFF, Does.OFFLINE} else desks
        acts.append(Act(chance.uniform(0, SECONDS), does, chance.choice(places), chance.randrange(2**32)))
    at = chance.uniform(5, SECONDS / 2)
    for _ in range(chance.choice((1, 1, 2))):
        loss = [*_loss(chance, at, chance.choice(desks), desks, deeds)]
        acts, at = acts + loss, chance.uniform(loss[1].at, loss[-1].at + 15)
    if seed % _SEEDS_PER_THEFT == 1:
        thief = dice(seed, "plan of a theft")
        acts += _theft(thief, thief.uniform(15, at + 30), thief.choice(desks), backup)
    return YearsPlan(seed, copies, desks, friends, chance.random() < 0.3, tuple(sorted(acts, key=lambda act: act.at)))


def _act(chance: random.Random, at: float, does: Does, desk: str) -> Act:
    steps = chance.randint(1, _STEPS_MAX) if chance.random() < 0.1 else 0
    return Act(at, does, desk, chance.randrange(2**32), steps)


def _loss(chance: random.Random, at: float, desk: str, desks: Sequence[str], deeds: Sequence[Does]) -> Iterator[Act]:
    """Yield the loss of a computer, and what the owner does about it."""
    if chance.random() < 0.4:
        yield Act(at, chance.choice(deeds), desk, chance.randrange(2**32), chance.randint(1, _STEPS_MAX), fatal=True)
    else:
        yield Act(at, Does.LOSE, desk, chance.randrange(2**32))
    yield Act(at := at + chance.uniform(1, 10), Does.RECOVER, desk, chance.randrange(2**32))
    at += _RECOVERY_SECONDS
    if chance.random() < 0.25:
        yield Act(at + chance.uniform(-5, 20), Does.FIND, desk, chance.randrange(2**32))
    ending = chance.choice((Does.REPLACE, Does.REPLACE, Does.REPLACE, Does.REVOKE_LOST))
    for does in (ending, Does.RESTORE, deeds[1]):
        at += chance.uniform(1, 5)
        if chance.random() < 0.85:
            yield _act(chance, at, does, desk)
        if does is ending and chance.random() < 0.3:  # the other computer does the same, at the same time
            yield from (_act(chance, at, does, other) for other in desks if other != desk)
        at += _RECOVERY_SECONDS * (does is Does.REPLACE)


def _theft(chance: random.Random, at: float, desk: str, backup: Does) -> Iterator[Act]:
    """Yield a theft, and what the owner does about it."""
    yield _act(chance, at - chance.uniform(1, 10), chance.choice((Does.PUT, Does.SNAPSHOT, backup)), desk)
    yield Act(at, Does.STEAL, desk, chance.randrange(2**32))
    yield Act(at := at + chance.uniform(15, 45), Does.RECOVER, desk, chance.randrange(2**32))
    for does, share in ((Does.REPLACE, 0.7), (Does.REWIND, 1), (Does.RESTORE, 0.5), (backup, 0.5)):
        at += _RECOVERY_SECONDS + chance.uniform(1, 5)
        if chance.random() < share:
            yield (act := _act(chance, at, does, desk))
            if does is Does.REWIND and act.steps:
                yield Act(at := at + _RECOVERY_SECONDS, does, desk, act.chance)


def describe_years(plan: YearsPlan) -> Iterator[str]:
    """Yield a line for the network, and one for each act."""
    yield f"{', '.join(plan.desks)}; {', '.join(plan.friends)}; {plan.copies} copies besides the home's"
    for act in plan.acts:
        end = f", {'lost' if act.fatal else 'killed'} at step {act.steps}" * bool(act.steps)
        yield f"{act.at:8.3f} {act.place:<5} {act.does}{end}"
