"""Choose the nodes that should hold a block, and those to ask for it, by `capsa.core.copies.placement`."""

from __future__ import annotations

from collections.abc import Container
from typing import Protocol

from capsa.core.copies.placement import picks
from capsa.core.ids import BlockId, NodeId, OwnerId
from capsa.core.store.owner_limit import is_scarce
from capsa.node.members.membership import Members
from capsa.node.peers.links import Links


class Preference(Protocol):
    """Tells of a block which nodes may hold it, where some do already."""

    def __call__(self, block: BlockId, holds: Container[NodeId] = ()) -> list[NodeId]: ...


class Placement:
    """Picks and readers, at this moment."""

    def __init__(self, members: Members, links: Links) -> None:
        self._members = members
        self._links = links

    def preferring(self, home: NodeId, avoid: Container[NodeId] = ()) -> Preference:
        """What tells of each block of a home, as things are now, all nodes that may hold it: its picks first.

        Whether they can be reached is not looked at. A full node is one of them only if it is among those that hold
        the block, which are given with it. Nodes in `avoid` are left out.
        """
        orders = self._members.orders()
        owner, zone = self._home(home)

        def preferences(block: BlockId, holds: Container[NodeId] = ()) -> list[NodeId]:
            order = orders.of(block)
            return picks(
                order, copies=len(order), home=home, home_owner=owner, home_zone=zone, holds=holds, avoid=avoid
            )

        return preferences

    def takers(self) -> set[NodeId]:
        """The other nodes that take new blocks now, as far as they can be reached."""
        records = ((node, self._members.record(node)) for node in self._links.reachable())
        return {node for node, record in records if record is not None and record.capacity and not record.full}

    def spacious(self) -> set[NodeId]:
        """Those takers that have space for more copies than wanted: others would soon delete them (`Moving`)."""
        records = ((node, self._members.record(node)) for node in self.takers())
        return {
            node
            for node, record in records
            if record is not None and not is_scarce(capacity=record.capacity, used=record.capacity - record.free)
        }

    def full(self) -> set[NodeId]:
        """The other nodes that say that they are full, as far as they can be reached."""
        records = ((node, self._members.record(node)) for node in self._links.reachable())
        return {node for node, record in records if record is not None and record.full}

    def should_hold(self, node: NodeId, block: BlockId, copies: int, home: NodeId) -> bool:
        """Whether a node is among a block's picks, were all reachable, and had it room."""
        return node in self.preferring(home)(block, (node,))[:copies]

    def readers(self, block: BlockId) -> list[NodeId]:
        """Whom to ask for a block, in order: those that can be reached, and of these the trusted ones first."""
        reachable = self._links.reachable()
        order = [one.node for one in self._members.orders().of(block) if one.node in reachable]
        return sorted(order, key=self._links.distrusted)

    def _home(self, home: NodeId) -> tuple[OwnerId, str]:
        record = self._members.record(home)
        owner = self._members.roster.owner_of(home)
        return owner or OwnerId(b""), record.zone if record else ""
