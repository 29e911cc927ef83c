"""Choose the nodes that should hold a block, and those to ask for it, by `capsa.core.copies.placement`."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping
from typing import Protocol

from capsa.core.copies.holder_status import HolderStatus
from capsa.core.copies.placement import Candidate, picks
from capsa.core.copies.zones import ZoneRule
from capsa.core.ids import BlockId, NodeId, OwnerId
from capsa.core.members.statements import NodeRecord
from capsa.core.store.owner_limits import is_scarce
from capsa.node.members.membership import Members
from capsa.node.peers.disks import PeerDisks
from capsa.node.peers.links import Links


class Preference(Protocol):
    """A function that ranks the candidate holders of a block, best first.

    A full node is included only if it is in `holds`, the nodes that already have the block.
    """

    def __call__(self, block: BlockId, holds: Container[NodeId] = ()) -> list[NodeId]: ...


class Placement:
    """Chooses the nodes to store a block on or read it from, based on the current membership."""

    def __init__(self, members: Members, links: Links, disks: PeerDisks) -> None:
        self._members = members
        self._links = links
        self._disks = disks

    def preferring(self, home: NodeId, avoid: Container[NodeId] = ()) -> Preference:
        """Return a function that ranks holders, online or not, for blocks that the node `home` stored.

        Nodes in `avoid` are excluded.
        """
        orders = self._members.orders()
        record = self._members.record(home)
        owner, zone = self._members.roster.owner_of(home) or OwnerId(b""), record.zone if record else ""

        def preferences(block: BlockId, holds: Container[NodeId] = ()) -> list[NodeId]:
            order = orders.of(block)
            return picks(
                order, copies=len(order), home=home, home_owner=owner, home_zone=zone, holds=holds, avoid=avoid
            )

        return preferences

    def zone_rule(self, home: NodeId, statuses: Mapping[NodeId, HolderStatus]) -> ZoneRule:
        """Return the zones for the blocks that the node `home` stored. `statuses` tell which other nodes are lost."""
        nodes = {
            node: Candidate(node, OwnerId(record.owner), record.zone, record.capacity)
            for node in self._members.records_by_node()
            if (record := self._members.record(node)) is not None
        }
        counting = (one for node, one in nodes.items() if statuses.get(node) is not HolderStatus.LOST)
        unannounced = Candidate(home, self._members.roster.owner_of(home) or OwnerId(b""), "", 0)
        return ZoneRule.for_home(nodes.get(home, unannounced), counting)

    def takers(self) -> set[NodeId]:
        """Return the reachable nodes that take new blocks now."""
        return self._reachable(lambda record: record.capacity > 0 and not record.full)

    def spacious(self) -> set[NodeId]:
        """Return the reachable nodes with enough free space for extra copies. Other nodes would soon delete them."""
        return self.takers() - self._reachable(
            lambda one: is_scarce(capacity=one.capacity, used=one.capacity - one.free)
        )

    def full(self) -> set[NodeId]:
        """Return the reachable nodes that say that they are full."""
        return self._reachable(lambda record: record.full)

    def _reachable(self, test: Callable[[NodeRecord], bool]) -> set[NodeId]:
        return {node for node in self._links.reachable() if (record := self._members.record(node)) and test(record)}

    def should_hold(self, node: NodeId, block: BlockId, copies: int, home: NodeId) -> bool:
        """Whether placement would assign a block to `node`, if all nodes were online and that node had space.

        The full computers of the same owner keep their places, or the first host that is added to a full cluster would
        take all its data.
        """
        owner_of = self._members.roster.owner_of
        holds = {node, *self._members.other_computers()} if owner_of(home) == owner_of(node) else {node}
        return node in self.preferring(home)(block, holds)[:copies]

    def readers(self, block: BlockId) -> list[NodeId]:
        """Return the reachable nodes in the order in which to ask them for a block.

        Silent servers, and nodes whose disks hang or crawl, come last. Before them come the nodes that have recently
        failed to deliver.
        """
        reachable = self._links.reachable()
        order = [one.node for one in self._members.orders().of(block) if one.node in reachable]
        return sorted(order, key=lambda node: (node in self._disks.states, self._links.distrusted(node)))

    def group_readers(self, blocks: Iterable[BlockId], copies: int) -> dict[NodeId, list[BlockId]]:
        """Choose a reachable node to ask for each block, so that few nodes are asked.

        A block goes to the first of its `readers`, unless a node that is asked anyway is likely to have it. That is
        assumed of one node more than the number of remote `copies`, because the node that stored it has a copy too.
        """
        asked: dict[NodeId, list[BlockId]] = {}
        for block in blocks:
            if likely := self.readers(block)[: copies + 1]:
                asked.setdefault(next((node for node in likely if node in asked), likely[0]), []).append(block)
        return asked
