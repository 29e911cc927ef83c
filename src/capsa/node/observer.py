"""What the node sees of itself and the others, for the log (`capsa.core.health.event_log`)."""

from __future__ import annotations

from capsa.core.health.event_log import Observation, OtherNode, TargetDisk
from capsa.core.health.targets import describe_contents
from capsa.core.ids import NodeId
from capsa.core.peers.failure_detector import NodeState
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.maintenance import Maintenance
from capsa.node.members.node_lists import other_lines
from capsa.node.peer_stack import PeerStack
from capsa.node.targets.keeper import TargetKeeper

_OWN = "this home"


class NodeObserver(Component):
    """Collects the node's state for the event log, without network requests and with almost no disk reads."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replication: ReplicationStack,
        maintenance: Maintenance,
        targets: TargetKeeper,
    ) -> None:
        super().__init__(context)
        self._peers = peers
        self._replication = replication
        self._maintenance = maintenance
        self._targets = targets

    async def look(self) -> Observation:
        """Return the current state of the peers, the block store, the repairs and the removable target disks."""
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
            disks=await self._disks(),
        )

    async def _disks(self) -> list[TargetDisk]:
        lines = [await self._targets.describe(record) for record in list(self._targets.registry.records.values())]
        return [
            TargetDisk(
                line.id,
                line.name,
                line.is_present,
                is_ready=line.is_current and not line.is_busy,
                contents=describe_contents(
                    lacks_snapshots=bool(line.lacks),
                    may_lack_inherited=line.may_lack_inherited,
                    lacks_other_computers=line.lacks_other_computers,
                    silent_servers=line.silent_servers,
                ),
            )
            for line in lines
            if line.address.kind.is_removable and not line.shares_disk
        ]

    def _copied(self) -> dict[str, int]:
        totals = {_OWN: self._replication.replicator.progress.total}
        for owner, size in self._replication.orphans.sent_for.items():
            name = self._peers.members.name_of(owner)
            totals[name] = totals.get(name, 0) + size
        return totals
