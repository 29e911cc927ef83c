"""Decide in how many zones (failure domains) the copies of a block must be, and which nodes can add a missing zone."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Final, Self

from msgspec import Struct

from capsa.core.copies.placement import Candidate
from capsa.core.copies.plan import Need
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import NodeId

_EVERY_BLOCK: Final = -1
"""The bit mask in which all bits are set."""


class ZoneRule(Struct, frozen=True):
    """The zones in which the copies of one node's blocks can be. As in placement, having no zone counts as a zone."""

    home_zone: str
    """The zone of the node that stored the blocks."""
    zone_of: Mapping[NodeId, str]
    """The zone of each other node that stores copies, and is not lost."""
    other_owners: int = 0
    """The number of other owners among these nodes. Placement gives each a copy before it looks at zones."""

    @classmethod
    def for_home(cls, home: Candidate, nodes: Iterable[Candidate]) -> Self:
        """Return the rule for the blocks that `home` stored. `nodes` are all nodes that are not lost."""
        others = [one for one in nodes if one.node != home.node and one.capacity > 0]
        owners = {one.owner for one in others} - {home.owner}
        return cls(home.zone, {one.node: one.zone for one in others}, len(owners))

    @property
    def has_one_zone(self) -> bool:
        """Whether all nodes are in the same zone, so that there is nothing to check."""
        return all(zone == self.home_zone for zone in self.zone_of.values())

    def including(self, home: NodeId) -> ZoneRule:
        """Return this rule with the storing node as one holder among the others."""
        return ZoneRule(self.home_zone, {**self.zone_of, home: self.home_zone}, self.other_owners)

    def goal(self, redundancy: Redundancy) -> int:
        """Return the number of zones that placement gives every block while all nodes are online and have space."""
        chosen_by_zone = max(0, redundancy.elsewhere - self.other_owners)
        return min(len(self.zones(self.zone_of, redundancy)), chosen_by_zone + redundancy.at_home)

    def zones(self, holders: Iterable[NodeId], redundancy: Redundancy) -> set[str]:
        """Return the zones of a block's remote holders, and of its local copy if it has one."""
        zones = {self.zone_of[node] for node in holders if node in self.zone_of}
        return zones | {self.home_zone} if redundancy.at_home else zones

    def in_too_few_zones(self, held: Mapping[NodeId, int], redundancy: Redundancy) -> int:
        """Return a bit mask of the blocks that have all their copies, but in fewer zones than the goal.

        `held` has a bit mask of blocks for each holder.
        """
        counting = {node: bits for node, bits in held.items() if node in self.zone_of}
        by_zone = defaultdict[str, int](int, {self.home_zone: _EVERY_BLOCK} if redundancy.at_home else {})
        for node, bits in counting.items():
            by_zone[self.zone_of[node]] |= bits
        complete = _in_at_least(redundancy.elsewhere, counting.values())
        return complete & ~_in_at_least(self.goal(redundancy), by_zone.values())

    def widen(self, need: Need, redundancy: Redundancy, goal: int, takers: Iterable[NodeId]) -> Need:
        """Return a block's need with the further copies that bring it into `goal` zones, as far as that is possible.

        `takers` are the nodes that would accept a copy, best first. Copies that are missing anyway go to the new zones.
        """
        zones, added = self.zones(need.holders, redundancy), list[NodeId]()
        for node in takers:
            if len(zones) < goal and node in self.zone_of and self.zone_of[node] not in zones:
                zones.add(self.zone_of[node])
                added.append(node)
        if not added:
            return need
        preferred = list(dict.fromkeys([*sorted(need.holders), *added, *need.preferred]))
        return Need(max(need.wanted, len(need.holders) + len(added)), need.holders, preferred)


def _in_at_least(count: int, masks: Iterable[int]) -> int:
    """Return the bits that are set in at least `count` of the masks."""
    # Entry n has the bits that at least n of the masks seen so far have.
    at_least = [_EVERY_BLOCK] + [0] * count
    for mask in masks:
        for number in range(count, 0, -1):
            at_least[number] |= at_least[number - 1] & mask
    return at_least[count]
