"""The goals: what each figure is to come to, and at which amount. A goal that is missed is told, and fails nothing."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from benchmarks.figures import Unit


@dataclass(frozen=True, slots=True)
class Goal:
    """A bound that a figure is to keep: it is at least, or at most, that much."""

    bound: float
    at_least: bool

    def met_by(self, value: float) -> bool:
        """Whether a figure keeps it."""
        return value >= self.bound if self.at_least else value <= self.bound

    def __str__(self) -> str:
        return f"{'≥' if self.at_least else '≤'} {self.bound:g}"


def _at_least(bound: float) -> Goal:
    return Goal(bound, at_least=True)


def _at_most(bound: float) -> Goal:
    return Goal(bound, at_least=False)


GOALS: Final = {
    "start": {Unit.MILLISECONDS: _at_most(500), Unit.RESIDENT_MB: _at_most(60)},
    # a file of 1 GiB; what is sent of bytes that are everywhere already are pages of the catalog
    "put": {Unit.SHARE: _at_least(0.75), Unit.STEPS: _at_most(1.3), Unit.RESIDENT_MB: _at_most(150)},
    "get": {Unit.SHARE: _at_least(0.40), Unit.STEPS: _at_most(1.7), Unit.RESIDENT_MB: _at_most(150)},
    "put, stored already": {Unit.SHARE: _at_least(1.6), Unit.SENT_MB: _at_most(0.1)},
    "get, two holders gone": {Unit.SHARE: _at_least(0.9)},
    # 1 MiB of a file of 5 GiB
    "middle, warm": {Unit.MILLISECONDS: _at_most(6)},
    "middle, warm, one block": {Unit.MILLISECONDS: _at_most(6)},
    # files of 5 and 20 GiB, beside one of 1 GiB
    "put, larger": {Unit.SHARE: _at_least(0.9), Unit.RESIDENT_MB: _at_most(150)},
    "get, larger": {Unit.SHARE: _at_least(0.9), Unit.RESIDENT_MB: _at_most(150)},
    # 1,000 and 100,000 files of 16 KiB
    "put small": {Unit.FILES_PER_SECOND: _at_least(3000)},
    "put small without extensions": {Unit.SHARE: _at_least(0.95)},
    "get small": {Unit.FILES_PER_SECOND: _at_least(6000)},
    # 1 GiB in eight parts
    "8 puts at once": {Unit.SHARE: _at_least(0.9)},
    "8 gets at once": {Unit.SHARE: _at_least(0.9)},
    "small gets beside them, p99": {Unit.MILLISECONDS: _at_most(60)},
    # 100 Mbit/s, 50 ms there and back
    "put over a slow uplink": {Unit.SHARE: _at_least(0.85)},
    "put small over a slow uplink": {Unit.SHARE: _at_least(0.85)},
    "ls": {Unit.MILLISECONDS: _at_most(150)},
}
"""By what was done, then by unit."""


def goal_of(name: str, unit: Unit) -> Goal | None:
    """The goal of a figure, if it has one, by the name of its line: it is told beside other amounts, too."""
    return GOALS.get(name.partition(":")[0], {}).get(unit)
