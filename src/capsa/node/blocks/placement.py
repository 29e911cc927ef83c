"""Choose the nodes that should hold a block, and those to ask for it, by `capsa.core.copies.placement`."""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Protocol

from capsa.core.copies.placement import picks
from capsa.core.ids import BlockId, NodeId, OwnerId
from capsa.core.members.statements import NodeRecord
from capsa.core.store.owner_limits import is_scarce
from capsa.node.members.membership import Members
from capsa.node.peers.links import Links


class Preference(Protocol):
    """Returns all nodes that may hold a block, its picks first; a full one only if it `holds` the block already."""

    def __call__(self, block: BlockId, holds: Container[NodeId] = ()) -> list[NodeId]: ...


class Placement:
    """Placement among the members as they are now."""

    def __init__(self, members: Members, links: Links) -> None:
        self._members = members
        self._links = links

    def preferring(self, home: NodeId, avoid: Container[NodeId] = ()) -> Preference:
        """Return the preference for the blocks of a home, reachable or not, without the nodes in `avoid`."""
        orders = self._members.orders()
        record = self._members.record(home)
        owner, zone = self._members.roster.owner_of(home) or OwnerId(b""), record.zone if record else ""

        def preferences(block: BlockId, holds: Container[NodeId] = ()) -> list[NodeId]:
            order = orders.of(block)
            return picks(
                order, copies=len(order), home=home, home_owner=owner, home_zone=zone, holds=holds, avoid=avoid
            )

        return preferences

    def takers(self) -> set[NodeId]:
        """Return the reachable nodes that take new blocks now."""
        return self._reachable(lambda record: record.capacity > 0 and not record.full)

    def spacious(self) -> set[NodeId]:
        """Return the takers that have space for more copies than wanted: others' rebalancers would soon delete them."""
        return self.takers() - self._reachable(
            lambda one: is_scarce(capacity=one.capacity, used=one.capacity - one.free)
        )

    def full(self) -> set[NodeId]:
        """Return the reachable nodes that say that they are full."""
        return self._reachable(lambda record: record.full)

    def _reachable(self, test: Callable[[NodeRecord], bool]) -> set[NodeId]:
        return {node for node in self._links.reachable() if (record := self._members.record(node)) and test(record)}

    def should_hold(self, node: NodeId, block: BlockId, copies: int, home: NodeId) -> bool:
        """Whether a node is among a block's picks, were all reachable, and had it room."""
        return node in self.preferring(home)(block, (node,))[:copies]

    def readers(self, block: BlockId) -> list[NodeId]:
        """Return the reachable nodes in the order in which to ask them for a block, the trusted ones first."""
        reachable = self._links.reachable()
        order = [one.node for one in self._members.orders().of(block) if one.node in reachable]
        return sorted(order, key=self._links.distrusted)
