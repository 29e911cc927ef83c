"""What the node sees of itself and the others, for the log (`capsa.core.health.event_log`)."""

from __future__ import annotations

from capsa.core.health.event_log import Observation, OtherNode
from capsa.core.ids import NodeId
from capsa.core.peers.failure_detector import NodeState
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.maintenance import Maintenance
from capsa.node.members.node_lists import other_lines
from capsa.node.peer_stack import PeerStack

_OWN = "this home"


class NodeObserver(Component):
    """Looks at the node's components; it asks no other node, and reads next to nothing from the disk."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, replication: ReplicationStack, maintenance: Maintenance
    ) -> None:
        super().__init__(context)
        self._peers = peers
        self._replication = replication
        self._maintenance = maintenance

    async def look(self) -> Observation:
        """Return how things are now."""
        scrub = await self._maintenance.scrubber.progress()
        finished = 0 if scrub.under_way else scrub.finished
        failure, members = self._storage.segments.failure, self._peers.members
        return Observation(
            others=tuple(
                OtherNode(NodeId(line.node), line.name, line.state == NodeState.ALIVE, line.seen_seconds_ago)
                for line in other_lines(members, self._config.node)
            ),
            full=await self._storage.is_full(),
            failure=failure.message if failure else "",
            scrub_finished=finished,
            scrub_size=scrub.read,
            scrub_damaged=scrub.damaged,
            copied=self._copied(),
        )

    def _copied(self) -> dict[str, int]:
        totals = {_OWN: self._replication.replicator.progress.total}
        for owner, size in self._replication.orphans.sent_for.items():
            name = self._peers.members.name_of(owner)
            totals[name] = totals.get(name, 0) + size
        return totals
