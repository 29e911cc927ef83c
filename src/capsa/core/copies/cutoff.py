"""Decide whether this node is probably cut off: many others vanished at once, and so many do not fail together."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from capsa.core.peers.failure_detector import NodeState, NodeView

VANISHED_WITHIN_SECONDS: Final = 600.0
VANISHED_PERCENT: Final = 30
MEMBERS_MIN: Final = 3
"""In a smaller network, single nodes exceed the percentage."""
VANISHED_MIN: Final = 3
"""Before repair waits: fewer are often switched off together. For deletion, which is final, one can be enough."""
CUT_OFF_SECONDS: Final = 3600.0
"""How long a node assumes that it is cut off, if those that vanished at once do not come back."""
_CUT_OFF_PARTS: Final = 12
"""The same as a part of `repair_after`, where that is shorter."""


class Vanished(Struct, frozen=True):
    """How many of the other members vanished at once; 0 unless they are so many that this node may be cut off."""

    nodes: int
    members: int

    def __bool__(self) -> bool:
        return self.nodes > 0


def find_vanished(views: Iterable[NodeView], *, least: int = 1, assumed_s: float = CUT_OFF_SECONDS) -> Vanished:
    """Return how many members went silent at once, as `count_vanished` has it."""
    # What has no record was a command, which comes and goes without anything having happened to the network.
    members = [view for view in views if view.record is not None]
    there = sum(view.state is not NodeState.GONE for view in members)
    silent = [view.seen_age_s for view in members if view.state is NodeState.GONE and view.seen_age_s is not None]
    return count_vanished(there, silent, least=least, assumed_s=assumed_s)


def assumed_for(repair_after_s: float) -> float:
    """Return the seconds for which repair assumes that this node is cut off."""
    return min(CUT_OFF_SECONDS, repair_after_s / _CUT_OFF_PARTS)


def count_vanished(
    there: int, silent_seconds: Iterable[float], *, least: int = 1, assumed_s: float = CUT_OFF_SECONDS
) -> Vanished:
    """Return how many members vanished within ten minutes, if these are at least `least` and over 30 %.

    `there` counts those that answer; `silent_seconds` says for how long each of the others has been silent. Those that
    have been silent for longer than `assumed_s` are no members here: they left before.
    """
    silent = sorted(seconds for seconds in silent_seconds if seconds <= assumed_s)
    members = there + len(silent)
    at_once = max(
        (bisect_right(silent, one + VANISHED_WITHIN_SECONDS) - place for place, one in enumerate(silent)), default=0
    )
    if members < MEMBERS_MIN or at_once < least or 100 * at_once <= VANISHED_PERCENT * members:
        return Vanished(0, members)
    return Vanished(at_once, members)
