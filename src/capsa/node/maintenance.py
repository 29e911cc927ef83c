"""Put together what looks after the store: limits, garbage collection, scrubbing, repair and refilling."""

from __future__ import annotations

import logging

from capsa.node.context import NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.peer_stack import PeerStack
from capsa.node.store.block_repair import BlockRepairer
from capsa.node.store.collector import ActivePuts, Collector
from capsa.node.store.former_members import FormerMemberClaims
from capsa.node.store.outages import follow_outages
from capsa.node.store.owner_limits import Balances, OwnerLimits
from capsa.node.store.page_allowance import PageAllowance
from capsa.node.store.refill import Refiller
from capsa.node.store.scrubber import Scrubber
from capsa.runtime import concurrently

_log = logging.getLogger(__name__)


class Maintenance:
    """The components that bound what the store takes, and keep what it has intact."""

    def __init__(self, context: NodeContext, peers: PeerStack, replication: ReplicationStack) -> None:
        self.active_puts = ActivePuts(context)
        self.balances = Balances(context, peers)
        self.limits = OwnerLimits(context, self.balances)
        self.allowance = PageAllowance(context)
        self.former_members = FormerMemberClaims(context, peers.members)
        self._segments = context.storage.segments
        self._bucket = context.storage.bucket
        self._peers = peers
        self.collector = Collector(context, peers, self.active_puts, self.former_members)
        wanted = replication.offloader.without_unneeded
        self._repairer = repairer = BlockRepairer(context, replication.fetcher, replication.pause, wanted)
        self.scrubber = Scrubber(context, found=repairer.wake)
        self.refiller = Refiller(context, peers, replication, self.limits)

    async def run(self) -> None:
        """Maintain the store until cancelled."""
        jobs = (self.collector, self.scrubber, self._repairer, self.refiller)
        running = [*(job.run() for job in jobs), self._tell_of_losses()]
        if (bucket := self._bucket) is not None:
            running.append(follow_outages(lambda: bucket.outage, self._peers.pool))
        await concurrently(running)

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
