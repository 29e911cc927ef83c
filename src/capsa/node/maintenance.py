"""Run garbage collection, scrubbing, repair and refilling of the store."""

from __future__ import annotations

import asyncio
import logging

from capsa.node.context import NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.peers.stack import PeerStack
from capsa.node.state.active_puts import ActivePuts
from capsa.node.store.block_repair import BlockRepairer
from capsa.node.store.collector import Collector
from capsa.node.store.refill import Refiller
from capsa.node.store.scrubber import Scrubber

_log = logging.getLogger(__name__)


class Maintenance:
    """All that is done for what lies here already."""

    def __init__(self, context: NodeContext, peers: PeerStack, replication: ReplicationStack) -> None:
        config, storage, workers, clock = context.config, context.storage, context.workers, context.clock
        state, guests = storage.state, storage.guests
        self.active_puts = ActivePuts(state, workers)
        self._segments = storage.segments
        self._peers = peers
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
            former_members=replication.former_members,
            released=storage.released,
            discarded=guests.measure,
            settle_pending=storage.segments.settle_pending,
        )
        wanted = replication.offloader.without_unneeded
        self._repairer = repairer = BlockRepairer(context, replication.fetcher, wanted)
        self.scrubber = Scrubber(config, store=guests, state=state, workers=workers, clock=clock, found=repairer.wake)
        self._refiller = Refiller(context, peers, replication)

    async def run(self) -> None:
        """Care for the store until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self.collector.run())
            group.create_task(self.scrubber.run())
            group.create_task(self._repairer.run())
            group.create_task(self._refiller.run())
            group.create_task(self._tell_of_losses())

    async def _tell_of_losses(self) -> None:
        """End all sessions when files of the store are lost: with the next one, a home asks for proof of its copies."""
        while True:
            await self._segments.lost_files.wait()
            self._segments.lost_files.clear()
            if (failure := self._segments.pins.failure) is not None:
                _log.warning("%s %s", failure.message, failure.hint)
            self._repairer.wake()
            members = self._peers.members
            self._peers.links.renew({owner for node in members.others() if (owner := members.roster.owner_of(node))})
