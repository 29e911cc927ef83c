"""Detect that this node is probably cut off from the network, because many other nodes went offline at once."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from capsa.core.peers.failure_detector import NodeState, NodeView

VANISHED_WITHIN_SECONDS: Final = 600.0
VANISHED_PERCENT: Final = 30
MEMBERS_MIN: Final = 3
"""The minimum number of other nodes for detecting a partition. With fewer, one failure would exceed the percentage."""
VANISHED_MIN: Final = 3
"""The minimum number of nodes that must go offline together before repair is postponed.

Fewer nodes are often switched off together. To postpone deletion, which is final, one node can be enough.
"""
CUT_OFF_SECONDS: Final = 3600.0
"""How long a node assumes that it is cut off, if the nodes that went offline together do not return."""
_CUT_OFF_PARTS: Final = 12
"""A node assumes that it is cut off for no longer than the setting `repair_after` divided by this number."""


class Vanished(Struct, frozen=True):
    """How many of the other nodes went offline at once. The count is 0 unless it suggests that this node is cut off."""

    nodes: int
    members: int

    def __bool__(self) -> bool:
        return self.nodes > 0


def find_vanished(views: Iterable[NodeView], *, least: int = 1, assumed_s: float = CUT_OFF_SECONDS) -> Vanished:
    """Count the nodes that went offline at once, from the failure detector's views (see `count_vanished`)."""
    # A peer without a node record was only a command. Its exit says nothing about the network.
    members = [view for view in views if view.record is not None]
    there = sum(view.state is not NodeState.GONE for view in members)
    silent = [view.seen_age_s for view in members if view.state is NodeState.GONE and view.seen_age_s is not None]
    return count_vanished(there, silent, least=least, assumed_s=assumed_s)


def cut_off_seconds(repair_after_s: float) -> float:
    """Return the seconds for which repair assumes that this node is cut off."""
    return min(CUT_OFF_SECONDS, repair_after_s / _CUT_OFF_PARTS)


def count_vanished(
    there: int, silent_seconds: Iterable[float], *, least: int = 1, assumed_s: float = CUT_OFF_SECONDS
) -> Vanished:
    """Count the nodes that went offline within the same ten minutes, if that suggests a network partition.

    They must be more than 30 % of the nodes, and `least` is their minimum number. `there` is the number of nodes that
    answer, and `silent_seconds` has the offline time of each other node. Nodes that have been offline for longer than
    `assumed_s` are ignored.
    """
    silent = sorted(seconds for seconds in silent_seconds if seconds <= assumed_s)
    members = there + len(silent)
    at_once = max(
        (bisect_right(silent, one + VANISHED_WITHIN_SECONDS) - place for place, one in enumerate(silent)), default=0
    )
    if members < MEMBERS_MIN or at_once < least or 100 * at_once <= VANISHED_PERCENT * members:
        return Vanished(0, members)
    return Vanished(at_once, members)
