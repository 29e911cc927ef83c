"""What copies blocks to other nodes and back, and keeps the copies of this home's claims complete."""

from __future__ import annotations

import asyncio

from capsa.core.copies.uplink import Uplink
from capsa.net.session import Session
from capsa.node.blocks.arrivals import Arrivals
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.prover import Prover
from capsa.node.blocks.receipts import Receipts
from capsa.node.blocks.sender import BlockSender
from capsa.node.blocks.transfers import TransferTotals
from capsa.node.context import NodeContext
from capsa.node.copies.audit import Auditor
from capsa.node.copies.inventory_comparer import InventoryComparer
from capsa.node.copies.inventory_sums import InventorySums
from capsa.node.copies.last_copies import LastCopies
from capsa.node.copies.offload import Offloader
from capsa.node.copies.orphan_audit import OrphanAuditor
from capsa.node.copies.orphans import OrphanRepair
from capsa.node.copies.rebalancer import Rebalancer
from capsa.node.copies.releases import PendingReleases
from capsa.node.copies.replicator import Replicator
from capsa.node.copies.shortages import Shortages
from capsa.node.peers.stack import PeerStack
from capsa.node.store.allowance import PageAllowance
from capsa.node.store.balances import Balances
from capsa.node.store.former_members import FormerMemberClaims
from capsa.node.store.owner_limits import OwnerLimits


class Replication:
    """The parts that move blocks, and those that know where they are."""

    def __init__(self, context: NodeContext, peers: PeerStack) -> None:
        config, storage = context.config, context.storage
        workers, clock, entropy = context.workers, context.clock, context.entropy
        store, members, links = storage.store, peers.members, peers.links
        self.transfers = transfers = TransferTotals()
        self.placement = placement = Placement(members, links)
        self.fetcher = Fetcher(store, members, links, placement, transfers, config.timing)
        self.uplink = uplink = Uplink(period_size=config.uplink_period)
        self.sender = BlockSender(
            config,
            links=links,
            placement=placement,
            reputations=peers.reputations,
            transfers=transfers,
            uplink=uplink,
        )
        self.arrivals = Arrivals(config, storage=storage, sender=self.sender, transfers=transfers)
        self.replicator = Replicator(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            fetcher=self.fetcher,
            sender=self.sender,
            arrivals=self.arrivals,
            transfers=transfers,
            workers=workers,
            clock=clock,
            entropy=entropy,
        )
        self.prover = Prover(store=store, links=links, entropy=entropy, timing=config.timing)
        self.sums = InventorySums(config, storage=storage)
        self.auditor = Auditor(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            prover=self.prover,
            replicator=self.replicator,
            comparer=InventoryComparer(config, storage=storage, peers=peers),
            workers=workers,
            clock=clock,
            entropy=entropy,
        )
        self.offloader = Offloader(
            config,
            storage=storage,
            peers=peers,
            prover=self.prover,
            fetcher=self.fetcher,
            replicator=self.replicator,
            auditor=self.auditor,
            workers=workers,
        )
        self.releases = PendingReleases(config, storage=storage, peers=peers, sender=self.sender, workers=workers)
        self.shortages = shortages = Shortages(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            prover=self.prover,
            releases=self.releases,
            clock=clock,
        )
        receipts = Receipts(config, sender=self.sender, entropy=entropy)
        self.orphans = OrphanRepair(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            sender=self.sender,
            shortages=shortages,
            receipts=receipts,
            entropy=entropy,
            workers=workers,
        )
        self._orphan_auditor = OrphanAuditor(
            config,
            storage=storage,
            peers=peers,
            shortages=shortages,
            comparer=InventoryComparer(config, storage=storage, peers=peers),
            repair=self.orphans,
        )
        self.rebalancer = Rebalancer(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            sender=self.sender,
            shortages=shortages,
            receipts=receipts,
            workers=workers,
        )
        self.balances = Balances(config, storage=storage, peers=peers, workers=workers)
        self.former_members = FormerMemberClaims(
            config, storage=storage, members=peers.members, workers=workers, clock=clock
        )
        self.allowance = PageAllowance(storage, workers)
        self.limits = OwnerLimits(config, storage=storage, balances=self.balances)
        self.last_copies = LastCopies(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            sender=self.sender,
            shortages=shortages,
            receipts=receipts,
            workers=workers,
            clock=clock,
        )
        self._serving = config.serving
        self._listeners = peers.listeners

    def met(self, session: Session) -> None:
        """Continue with what waited for this node: a session with it opened."""
        self.sender.met(session.peer.node)
        self.auditor.met(session.peer.node)
        self.replicator.wake()
        self.releases.wake()

    async def open(self) -> None:
        """Recall for whom this node stores nothing, and which lost nodes were made up for."""
        await self.rebalancer.open()
        self._listeners.is_leaving = lambda: self.rebalancer.departure is not None
        await self.orphans.open()

    async def run(self) -> None:
        """Complete copies and hand on releases until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self.arrivals.run())
            group.create_task(self.replicator.run())
            group.create_task(self.auditor.run())
            group.create_task(self.releases.run())
            if self._serving:
                group.create_task(self.sums.run())
                group.create_task(self.orphans.run())
                group.create_task(self._orphan_auditor.run())
                group.create_task(self.rebalancer.run())
                group.create_task(self.last_copies.run())
                group.create_task(self.offloader.run())
