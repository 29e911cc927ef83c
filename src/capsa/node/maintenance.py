"""Put together what looks after the store: limits, garbage collection, scrubbing, repair and refilling."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.store.collection import is_upkeep_due
from capsa.errors import CapsaError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.peer_stack import PeerStack
from capsa.node.store.active_puts import ActivePuts
from capsa.node.store.block_repair import BlockRepairer
from capsa.node.store.collector import Collector
from capsa.node.store.former_members import FormerMemberClaims
from capsa.node.store.outages import follow_outages
from capsa.node.store.owner_limits import Balances, OwnerLimits
from capsa.node.store.page_allowance import PageAllowance
from capsa.node.store.refill import Refiller
from capsa.node.store.replaced_pages import ReplacedPages
from capsa.node.store.scrubber import Scrubber
from capsa.runtime import concurrently, loop_time

COMMAND_SECONDS: Final = 10.0
"""The longest time by which maintenance delays the end of a command. The next command continues the work."""
_SCRUB_SECONDS: Final = 2.0
"""The time that a command spends on scrubbing the block store once a day, if no node is running."""
_MAINTAINED: Final = "maintained"
_MAINTAINED_SIZE_MAX: Final = 256

_log = logging.getLogger(__name__)


class _Maintained(Struct, frozen=True, array_like=True):
    """When commands last finished each part of the daily maintenance, in Unix times; 0 stands for never."""

    collected: int = 0
    """When the expired blocks were deleted from the bin, and the store was compacted."""
    scrubbed: int = 0
    """When a part of the block store was last scrubbed."""


class Maintenance(Component):
    """Creates and runs the block store's maintenance: quotas, garbage collection, scrubbing and repair."""

    def __init__(self, context: NodeContext, peers: PeerStack, replication: ReplicationStack) -> None:
        super().__init__(context)
        self.active_puts = ActivePuts(context)
        self.balances = Balances(context, peers)
        self.limits = OwnerLimits(context, self.balances)
        self.allowance = PageAllowance(context)
        self.former_members = FormerMemberClaims(context, peers.members)
        self._segments = context.storage.segments
        self._bucket = context.storage.bucket
        self._peers = peers
        self.collector = Collector(context, peers, self.active_puts, self.former_members)
        self.replaced_pages = ReplacedPages(context, peers, self.collector)
        replication.releases.on_stored = self.replaced_pages.note_release
        wanted = replication.offloader.without_unneeded
        self._repairer = repairer = BlockRepairer(context, replication.fetcher, replication.pause, wanted)
        self.scrubber = Scrubber(context, found=repairer.wake)
        self.refiller = Refiller(context, peers, replication, self.limits)

    async def run(self) -> None:
        """Maintain the store until cancelled."""
        jobs = (self.collector, self.replaced_pages, self.scrubber, self._repairer, self.refiller)
        running = [*(job.run() for job in jobs), self._tell_of_losses()]
        if (bucket := self._bucket) is not None:
            running.append(follow_outages(lambda: bucket.outage, self._peers.pool))
        await concurrently(running)

    async def run_due(self) -> None:
        """Do the maintenance that is due, for at most `COMMAND_SECONDS`, in a node that runs only for a command.

        A failure is only logged, because the command's own work is done. A store in a bucket is left to a running
        node, since nothing may be deleted there in the first minutes after a start. With invalid settings, nothing is
        done.
        """
        if self._bucket is not None or self._config.settings_error:
            return
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(COMMAND_SECONDS):
                    await self._do_due()
        except CapsaError as error:
            _log.warning("maintenance postponed: %s", error.message)

    async def _do_due(self) -> None:
        done = await self._load_value(_MAINTAINED, _Maintained, size_max=_MAINTAINED_SIZE_MAX) or _Maintained()
        now = int(self._clock.now())
        is_daily = is_upkeep_due(now, done.collected)
        # A release cannot wait for the daily round, because the bin's period starts only when blocks enter the bin.
        if (is_daily or self._storage.released.is_set()) and await self._may_collect():
            self._storage.released.clear()
            await self.replaced_pages.collect()
            is_collected = await self.collector.collect(discarding=is_daily)
            if await self.collector.delete_own_removed() or is_daily:
                await self.collector.compact_all()
            if is_daily and is_collected:
                await self._save_value(_MAINTAINED, done := replace(done, collected=now))
        if is_upkeep_due(now, done.scrubbed):
            # The time is saved before the scrub, so that a failing scrub is not repeated by every command.
            await self._save_value(_MAINTAINED, replace(done, scrubbed=now))
            # A store that was empty needs no scrub, because this command has just written and checked all its blocks.
            if not self._storage.was_empty:
                await self.scrubber.scrub_until(loop_time() + _SCRUB_SECONDS)
            await self._repairer.mend()

    async def _may_collect(self) -> bool:
        """Whether garbage collection is safe, because no lost claims still have to be fetched by a running node."""
        return not (self._peers.members.others() and await self.refiller.is_due())

    async def _tell_of_losses(self) -> None:
        """Reconnect to all peers whenever files of the block store are lost, which makes owners audit their copies."""
        while True:
            await self._segments.lost_files.wait()
            self._segments.lost_files.clear()
            if (failure := self._segments.pins.failure) is not None:
                _log.warning("%s %s", failure.message, failure.hint)
            self._repairer.wake()
            members = self._peers.members
            self._peers.links.renew({owner for node in members.others() if (owner := members.roster.owner_of(node))})
