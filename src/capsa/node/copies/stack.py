"""Put together the components that move blocks and keep copies complete, and run their jobs."""

from __future__ import annotations

from capsa.core.ids import NodeId
from capsa.net.session import Session
from capsa.node.blocks.arrivals import IncomingBlocks
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.blocks.pause import MachineProbe, Pause
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.sender import BlockSender
from capsa.node.blocks.transfers import TransferTotals
from capsa.node.context import NodeContext
from capsa.node.copies.audit import Auditor
from capsa.node.copies.census import Census
from capsa.node.copies.claim_recovery import ClaimRecovery
from capsa.node.copies.copy_sender import CopySender
from capsa.node.copies.damage import KnownDamage
from capsa.node.copies.inheritance import Inheritance
from capsa.node.copies.inheritance_search import InheritanceSearch
from capsa.node.copies.inventories import InventorySums
from capsa.node.copies.last_copies import LastCopies
from capsa.node.copies.last_count import LastFileCount
from capsa.node.copies.offload import Offloader
from capsa.node.copies.orphans import OrphanRepair
from capsa.node.copies.overflow import Overflow
from capsa.node.copies.rebalancer import Rebalancer
from capsa.node.copies.releases import PendingReleases
from capsa.node.copies.replicator import Replicator
from capsa.node.copies.shared_repair import SharedRepair
from capsa.node.copies.surplus import SurplusRemoval
from capsa.node.copies.survey import Survey
from capsa.node.copies.writers import Writers
from capsa.node.copies.zones import ZoneWatch
from capsa.node.peer_stack import PeerStack
from capsa.runtime import TaskGroup


class ReplicationStack:
    """Creates, connects and runs the components that transfer blocks, track their copies and repair them."""

    def __init__(self, context: NodeContext, peers: PeerStack, probe: MachineProbe | None = None) -> None:
        context.storage.copy_rule = peers.members.copy_rule
        self.transfers = transfers = TransferTotals()
        self.placement = placement = Placement(peers.members, peers.links, peers.disks)
        self.fetcher = fetcher = Fetcher(context, peers, placement, transfers)
        self.pause = Pause(context, probe)
        self.pause.on_resumed = self._accept_again
        self.sender = sender = BlockSender(context, peers, placement, transfers, self.pause)
        peers.disks.on_improved = self._use_again
        self.arrivals = IncomingBlocks(context, sender, transfers)
        self.survey = survey = Survey(context, peers, placement, fetcher)
        copy_sender = CopySender(context, peers.links, placement, fetcher, sender, transfers)
        self.releases = PendingReleases(context, peers, sender)
        self.inheritance = inheritance = Inheritance(context, peers, survey, fetcher, copy_sender, self.releases)
        self.zones = ZoneWatch(context, peers, placement)
        shared_repair = SharedRepair(context, peers, placement, sender, survey, copy_sender, fetcher, inheritance)
        self.replicator = Replicator(
            context,
            peers,
            placement,
            sender,
            self.arrivals,
            survey,
            copy_sender,
            inheritance,
            shared_repair,
            self.zones,
            self.releases,
        )
        self.inheritance_search = InheritanceSearch(context, peers, inheritance, self.replicator)
        self.replicator.awaits_offline_nodes = self.inheritance_search.awaits_offline_nodes
        peers.members.on_change = self.inheritance_search.wake
        self.sums = InventorySums(context)
        self.census = Census(context, peers, placement, self.releases)
        self.last_count = LastFileCount(context, peers, self.census, self.inheritance_search)
        self.damage = KnownDamage(context, peers, self.replicator, self.census, inheritance)
        fetcher.on_lacking = self.damage.record_missing
        self.auditor = Auditor(
            context, peers, placement, survey, self.replicator, inheritance, self.damage, self.releases
        )
        self.writers = Writers(
            context,
            peers,
            self.replicator,
            auditor=self.auditor,
            damage=self.damage,
            zones=self.zones,
            search=self.inheritance_search,
        )
        self.rebalancer = Rebalancer(
            context, peers, placement, survey, copy_sender, self.releases, self.pause, inheritance
        )
        self.offloader = Offloader(
            context, peers, placement, survey, fetcher, self.replicator, self.auditor, self.rebalancer, inheritance
        )
        self.overflow = Overflow(context, peers, sender, self.pause, self.offloader, self.rebalancer)
        self.surplus = SurplusRemoval(context, peers, survey, fetcher, self.sums, self.pause, self.rebalancer)
        self.orphans = OrphanRepair(context, peers, survey, copy_sender, self.releases)
        self.last_copies = LastCopies(context, peers, placement, survey, copy_sender)
        self.claim_recovery = ClaimRecovery(context, peers, survey, self.releases)
        self._serving = context.config.serving
        self._listeners = peers.listeners
        self._peers = peers

    def on_connected(self, session: Session) -> None:
        """Notify the replication jobs that a peer has connected, so that work that waited for it continues."""
        self.sender.clear_refusals(session.peer.node)
        self.auditor.on_connected(session.peer.node)
        self.census.on_connected(session.peer.node)
        self.surplus.on_connected(session.peer.node)
        self.replicator.wake()
        self.releases.wake()
        self.inheritance_search.wake()

    def _use_again(self, node: NodeId) -> None:
        """Send a node the copies and releases that it missed while it was passed over."""
        self.sender.clear_timeouts(node)
        self.replicator.wake()
        self.releases.wake()

    def _resume(self) -> None:
        self.replicator.wake()
        self.releases.wake()
        self.rebalancer.wake()

    def _accept_again(self) -> None:
        """Resume after an automatic pause, and reconnect to all peers so that they retry their refused uploads."""
        self._peers.links.renew(self._peers.members.roster.members)
        self._resume()

    async def open(self) -> None:
        """Load the components' saved state: the pause, evictions, finished repairs and search progress."""
        await self.pause.open()
        await self.rebalancer.open()
        self._listeners.is_leaving = lambda: self.rebalancer.departure is not None
        await self.orphans.open()
        await self.inheritance_search.open()

    async def run(self) -> None:
        """Run all background jobs of replication until cancelled."""
        async with TaskGroup() as group:
            group.create_task(self.arrivals.run())
            group.create_task(self.replicator.run())
            group.create_task(self.auditor.run())
            group.create_task(self.releases.run())
            group.create_task(self.inheritance_search.run())
            group.create_task(self.census.run())
            if self.overflow.is_on:
                group.create_task(self.overflow.run())
            if self._serving and self.surplus.is_on:
                group.create_task(self.surplus.run())
            if self._serving:
                group.create_task(self.sums.run())
                group.create_task(self.orphans.run())
                group.create_task(self.orphans.audit())
                group.create_task(self.rebalancer.run())
                group.create_task(self.last_copies.run())
                group.create_task(self.offloader.run())
                group.create_task(self.pause.run(self._resume))
                group.create_task(self.pause.watch())
            await self.zones.run()
