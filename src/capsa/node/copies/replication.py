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
from capsa.node.settings import NodeConfig
from capsa.node.storage import Storage
from capsa.node.store.allowance import PageAllowance
from capsa.node.store.balances import Balances
from capsa.node.store.former_members import FormerMemberClaims
from capsa.node.store.owner_limits import OwnerLimits
from capsa.runtime import Clock, Entropy, Workers


class Replication:
    """The parts that move blocks, and those that know where they are."""

    def __init__(
        self,
        config: NodeConfig,
        *,
        storage: Storage,
        peers: PeerStack,
        workers: Workers,
        clock: Clock,
        entropy: Entropy,
    ) -> None:
        store, members, links = storage.store, peers.members, peers.links
        self.transfers = transfers = TransferTotals()
        self.placement = placement = Placement(members, links)
        self.fetcher = Fetcher(store, members, links, placement, transfers, config.timing)
        self.uplink = uplink = Uplink(period_size=config.uplink_period)
        self.sending = BlockSender(
            config,
            links=links,
            placement=placement,
            standings=peers.standings,
            transfers=transfers,
            uplink=uplink,
        )
        self.arrivals = Arrivals(config, storage=storage, sending=self.sending, transfers=transfers)
        self.replicator = Replicator(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            fetcher=self.fetcher,
            sending=self.sending,
            arrivals=self.arrivals,
            transfers=transfers,
            workers=workers,
            clock=clock,
            entropy=entropy,
        )
        self.prover = Prover(store=store, links=links, entropy=entropy, timing=config.timing)
        self.summing = InventorySums(config, storage=storage)
        self.holders = Auditor(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            prover=self.prover,
            replicator=self.replicator,
            comparing=InventoryComparer(config, storage=storage, peers=peers),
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
            holders=self.holders,
            workers=workers,
        )
        self.releases = PendingReleases(config, storage=storage, peers=peers, sending=self.sending, workers=workers)
        self.shortages = shortages = Shortages(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            prover=self.prover,
            releases=self.releases,
            clock=clock,
        )
        receipts = Receipts(config, sending=self.sending, entropy=entropy)
        self.orphans = OrphanRepair(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            sending=self.sending,
            shortages=shortages,
            receipts=receipts,
            entropy=entropy,
            workers=workers,
        )
        self._orphan_watch = OrphanAuditor(
            config,
            storage=storage,
            peers=peers,
            shortages=shortages,
            comparing=InventoryComparer(config, storage=storage, peers=peers),
            repair=self.orphans,
        )
        self.moving = Rebalancer(
            config,
            storage=storage,
            peers=peers,
            placement=placement,
            sending=self.sending,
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
            sending=self.sending,
            shortages=shortages,
            receipts=receipts,
            workers=workers,
            clock=clock,
        )
        self._serving = config.serving
        self._listening = peers.listening

    def met(self, session: Session) -> None:
        """Continue with what waited for this node: a session with it opened."""
        self.sending.met(session.peer.node)
        self.holders.met(session.peer.node)
        self.replicator.wake()
        self.releases.wake()

    async def open(self) -> None:
        """Recall for whom this node stores nothing, and which lost nodes were made up for."""
        await self.moving.open()
        self._listening.is_leaving = lambda: self.moving.departure is not None
        await self.orphans.open()

    async def run(self) -> None:
        """Complete copies and hand on releases until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self.arrivals.run())
            group.create_task(self.replicator.run())
            group.create_task(self.holders.run())
            group.create_task(self.releases.run())
            if self._serving:
                group.create_task(self.summing.run())
                group.create_task(self.orphans.run())
                group.create_task(self._orphan_watch.run())
                group.create_task(self.moving.run())
                group.create_task(self.last_copies.run())
                group.create_task(self.offloader.run())
