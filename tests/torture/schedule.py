"""Which trouble comes when, and over whom: drawn from one integer, so that a run can be had again."""

from __future__ import annotations

import random
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

MEMBERS: Final = ("ann", "ben", "cleo", "dan")
SMALL_DISK: Final = "ben"
"""Whose machine has a disk that can be filled."""

LANES: Final[Mapping[str, Sequence[str]]] = {
    "processes": ("node killed", "commands killed"),
    "machine": ("disk full", "clock wrong", "few descriptors"),
    "network": ("cut off", "deaf", "split", "packets lost", "slow line", "connection flood"),
}
"""In a lane one trouble follows the other; those of different lanes come at once."""

_VICTIMS: Final[Mapping[str, Sequence[str]]] = {
    # A leak shows in a long life: the nodes of Ann, who puts and gets, and of Cleo, who keeps, live as long as the run.
    "node killed": ("ben", "dan"),
    "commands killed": ("ann", "ben"),
    "disk full": (SMALL_DISK,),
}
"""Whom a trouble befalls, if not anybody."""


@dataclass(frozen=True, slots=True)
class Trouble:
    """Something that befalls a member's machine after a pause, for a while, and more or less badly: from 0 to 1."""

    what: str
    member: str
    pause_seconds: float
    seconds: float
    badly: float


def troubles(seed: int, lane: str) -> Iterator[Trouble]:
    """The troubles of a lane, without end: each kind once before any comes again."""
    rng = random.Random(f"{seed} {lane}")
    while True:
        for what in rng.sample(LANES[lane], len(LANES[lane])):
            member = rng.choice(_VICTIMS.get(what, MEMBERS))
            yield Trouble(what, member, rng.uniform(0, 5), rng.uniform(0, 12), rng.random())
