"""Run garbage collection, scrubbing, repair and refilling of the store."""

from __future__ import annotations

import asyncio
import logging

from capsa.node.copies.claim_recovery import ClaimRecovery
from capsa.node.copies.replication import Replication
from capsa.node.peers.stack import PeerStack
from capsa.node.settings import NodeConfig
from capsa.node.state.active_puts import ActivePuts
from capsa.node.storage import Storage
from capsa.node.store.block_repair import BlockRepairer
from capsa.node.store.collector import Collector
from capsa.node.store.refill import Refiller
from capsa.node.store.scrubber import Scrubber
from capsa.runtime import Clock, Workers

_log = logging.getLogger(__name__)


class Maintenance:
    """All that is done for what lies here already."""

    def __init__(
        self,
        config: NodeConfig,
        *,
        storage: Storage,
        peers: PeerStack,
        copying: Replication,
        workers: Workers,
        clock: Clock,
    ) -> None:
        state, guests, fetcher = storage.state, storage.guests, copying.fetcher
        self.active_puts = ActivePuts(state, workers)
        self._segments = storage.segments
        self._peers = peers
        store = storage.store
        self.collector = Collector(
            config,
            store=guests,
            state=state,
            members=peers.members,
            clocks=peers.clocks,
            duplicates=peers.duplicates,
            workers=workers,
            clock=clock,
            active=self.active_puts,
            former_members=copying.former_members,
            released=storage.released,
            discarded=guests.measure,
            settle_pending=storage.segments.settle_pending,
        )
        wanted = copying.offloader.without_unneeded
        self._mender = mender = BlockRepairer(
            config, store=store, fetcher=fetcher, wanted=wanted, mended=guests.measure
        )
        self.scrubber = Scrubber(config, store=guests, state=state, workers=workers, clock=clock, found=mender.wake)
        reclaimer = ClaimRecovery(
            config,
            storage=storage,
            peers=peers,
            placement=copying.placement,
            shortages=copying.shortages,
            workers=workers,
        )
        self._refiller = Refiller(
            config,
            store=store,
            guests=guests,
            state=state,
            members=peers.members,
            links=peers.links,
            placement=copying.placement,
            fetcher=fetcher,
            evicted=copying.moving.evicted,
            fetching=copying.limits.fetching,
            reclaimer=reclaimer,
            workers=workers,
        )

    async def run(self) -> None:
        """Care for the store until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self.collector.run())
            group.create_task(self.scrubber.run())
            group.create_task(self._mender.run())
            group.create_task(self._refiller.run())
            group.create_task(self._tell_of_losses())

    async def _tell_of_losses(self) -> None:
        """End all sessions when files of the store are lost: with the next one, a home asks for proof of its copies."""
        while True:
            await self._segments.lost_files.wait()
            self._segments.lost_files.clear()
            if (failure := self._segments.pins.failure) is not None:
                _log.warning("%s %s", failure.message, failure.hint)
            self._mender.wake()
            members = self._peers.members
            self._peers.links.renew({owner for node in members.others() if (owner := members.roster.owner_of(node))})
