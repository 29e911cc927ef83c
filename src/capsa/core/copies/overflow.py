"""Decide which hosts take data from a host that runs full, and whether a copy can leave that host.

These rules only keep the moves useful. What makes a deletion safe is the proofs of `capsa.node.copies.rebalancer`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set

from capsa.core.copies.plan import Need
from capsa.core.copies.redundancy import Redundancy
from capsa.core.copies.zones import ZoneRule
from capsa.core.ids import NodeId


def find_emptier(announced: Mapping[NodeId, int], *, free: int, size: int, gap: int) -> set[NodeId]:
    """Return the hosts to which a host with `free` bytes may move `size` bytes. `announced` has their free bytes.

    A receiver must have more free space by more than the size, so that every move evens out the two disks, and no data
    moves back and forth. `gap` is the least difference, because announcements are rounded and a little old.
    """
    return {node for node, theirs in announced.items() if theirs - free > max(size, gap)}


def plan_replacement(
    redundancy: Redundancy, holders: Set[NodeId], receivers: Sequence[NodeId], rule: ZoneRule, *, leaving_zone: str
) -> Need | None:
    """Return the copies that must be made before a block's copy in `leaving_zone` is deleted; None if it has to stay.

    `holders` are the other nodes that have the block, apart from the node that stored it. `receivers` may get a copy,
    and the best comes first. The block must end with all its copies, and must lose no zone that it needs.
    """
    candidates = [node for node in receivers if node not in holders]
    zones_now = len(rule.zones(holders, redundancy) | {leaving_zone})
    # The goal for a block with a local copy also applies to an offloaded block, whose local copy may be the one to go.
    goal = min(zones_now, rule.goal(Redundancy(redundancy.wanted - 1)))
    need = rule.widen(Need(redundancy.before_drop, holders, candidates), redundancy, goal, candidates)
    has_zones = len(rule.zones([*holders, *candidates], redundancy)) >= goal
    return need if has_zones and need.missing <= len(candidates) else None
