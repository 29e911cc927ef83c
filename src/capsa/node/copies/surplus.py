"""Delete the copies on a server that the cluster has too many of, as after an outage or the addition of a host.

This job only chooses the blocks, from what the other nodes say that they have. `capsa.node.copies.rebalancer` deletes a
block after the holders that keep it have just read and proven it.

A pass over the store asks about every block, so it runs only if the checksums of what the nodes hold have changed.
In a busy cluster, passes that find nothing become ever rarer. No progress is saved: a restart leads to a new pass.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import AsyncIterator, Mapping, Sequence, Set
from typing import Final

from msgspec import Struct

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart
from capsa.core.copies.grades import pause_after_count
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import BlockId, NodeId
from capsa.core.messages import LIST_MAX, GetSums
from capsa.errors import CapsaError
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.blocks.pause import Pause
from capsa.node.context import Component, NodeContext
from capsa.node.copies.inventories import InventorySums
from capsa.node.copies.rebalancer import Rebalancer
from capsa.node.copies.survey import Survey, iterate_cooperatively
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.tables import REFILLING
from capsa.runtime import concurrently, loop_time
from capsa.suppression import suppress_and_log

_log = logging.getLogger(__name__)
_BACKOFF_MAX: Final = 24
"""The longest rest after passes that freed nothing, as a multiple of `Timing.surplus`."""
_COMPACTION_DIVISOR: Final = 20
"""The store is compacted tightly once the deleted bytes are as many as the stored bytes divided by this."""


class _Holdings(Struct, frozen=True):
    """A summary of what one node stores, which changes whenever a copy may have become surplus."""

    checksum: bytes
    zone: str


class _LocalBlocks(Struct, frozen=True):
    """The blocks of a claim part that this node stores."""

    part: ClaimPart
    indexes: Sequence[int]


class SurplusRemoval(Component):
    """Brings the number of copies of the owner's blocks back down to the wanted one, on a server of a cluster."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        survey: Survey,
        fetcher: Fetcher,
        sums: InventorySums,
        pause: Pause,
        rebalancer: Rebalancer,
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._peers = peers
        self._survey = survey
        self._fetcher = fetcher
        self._sums = sums
        self._pause = pause
        self._rebalancer = rebalancer
        self._worker = PeriodicWorker(
            self._look, pause=self._timing.surplus, log=_log, failure="deleting surplus copies postponed"
        )
        self._examined: Mapping[NodeId, _Holdings] = {}
        """What the nodes stored when the last whole pass began."""
        self._postponed: list[bytes] = []
        """The claim parts with copies here that seemed surplus, but could not be deleted."""
        self._backoff = 1
        """The number of looks from the last pass to the next one. It doubles for as long as the passes free nothing."""
        self._looks = 0
        """The number of looks since the last pass."""
        self._rest_until = -math.inf
        """The event loop time before which another pass would take too large a share of the time."""
        self._uncompacted_size = 0

    @property
    def is_on(self) -> bool:
        """Whether this node deletes surplus copies. In a bucket, reading them for the proofs would cost money."""
        return self._config.is_server and self._storage.bucket is None and not self._config.settings_error

    def on_connected(self, node: NodeId) -> None:
        """End the backoff if one of the owner's computers has returned or joined."""
        if self._peers.members.roster.owner_of(node) == self._config.owner:
            self._backoff = 1

    async def run(self) -> None:
        """Look for surplus copies regularly, and delete them, until cancelled."""
        await self._worker.run()

    # --- when a pass is due

    async def _look(self) -> None:
        self._looks += 1
        if self._looks < self._backoff or loop_time() < self._rest_until or await self._is_hindered():
            return
        holdings = await self._ask_for_holdings()
        if any(self._examined.get(node) != theirs for node, theirs in holdings.items()):
            if await self._run_pass(await self._storage.segments.parts_by_arrival(self._config.owner)):
                self._examined = self._find_asleep() | holdings
        elif self._postponed and self._backoff < _BACKOFF_MAX:
            await self._run_pass(self._postponed)

    async def _is_hindered(self) -> bool:
        servers = self._peers.servers
        # Release 0.6.0 may take a deleted copy for a loss, and make it again.
        if not servers.size() or servers.find_outdated():
            return True
        is_unusable = self._storage.segments.failure is not None or self._rebalancer.departure is not None
        return is_unusable or self._pause.is_on or bool(await self._on_disk(self._state.value, REFILLING))

    async def _ask_for_holdings(self) -> dict[NodeId, _Holdings]:
        """Return what this node and the nodes that answer store. They compute their checksums anyway, for audits."""
        peers = self._peers
        holdings = {self._config.node: _Holdings(self._sums.root(self._config.owner), self._config.zone)}

        async def ask(node: NodeId) -> None:
            known = self._examined[node].checksum if node in self._examined else b""
            with suppress_and_log(CapsaError, reason="The node's copies are looked at once it answers."):
                reply = await peers.links.ask(node, GetSums(self._config.owner, known))
                if (record := peers.members.record(node)) is not None:
                    holdings[node] = _Holdings(reply.root, record.zone)

        await concurrently(map(ask, sorted(set(peers.liveness.present()).intersection(peers.links.within_reach()))))
        return holdings

    def _find_asleep(self) -> dict[NodeId, _Holdings]:
        """Return what is known of the computers that are only switched off, so that their return causes no pass."""
        statuses, servers = self._peers.liveness.holders(), self._peers.servers.clustered()
        return {
            node: theirs
            for node, theirs in self._examined.items()
            if statuses.get(node) is HolderStatus.OFFLINE and node not in servers
        }

    # --- a pass

    async def _run_pass(self, digests: Sequence[bytes]) -> bool:
        """Delete the surplus copies in these claim parts; return False if that was interrupted."""
        freed, busy_seconds, postponed = 0, 0.0, list[bytes]()
        began = loop_time()
        async for batch in self._load(digests):
            if await self._is_hindered():
                return False
            for part, blocks in await self._find_candidates(batch):
                left = await self._delete(part, blocks)
                freed += sum(part.sizes[block] for block in blocks - left)
                if left:
                    postponed.append(part.digest)
            seconds = loop_time() - began
            busy_seconds += seconds
            await asyncio.sleep(seconds * (1 / self._config.repair_share - 1))
            began = loop_time()
        self._postponed, self._looks = postponed, 0
        self._backoff = 1 if freed else min(2 * self._backoff, _BACKOFF_MAX)
        if freed:
            _log.info("%d bytes of surplus copies were deleted here", freed)
            await self._compact(freed)
        else:
            self._rest_until = loop_time() + pause_after_count(busy_seconds)
        return True

    async def _load(self, digests: Sequence[bytes]) -> AsyncIterator[list[_LocalBlocks]]:
        """Yield the local blocks that other computers have stored, in batches that fill a request.

        The catalog is left out, because every server needs it.
        """
        batch, count = list[_LocalBlocks](), 0
        for digest in digests:
            part = await self._storage.readable_part(digest)
            if part is not None and part.home != self._config.node and not part.is_of_pages:
                batch.append(_LocalBlocks(part, await self._survey.claimed_here(part)))
                count += len(part.ids)
            if count >= LIST_MAX:
                yield batch
                batch, count = [], 0
        if batch:
            yield batch

    async def _find_candidates(self, batch: Sequence[_LocalBlocks]) -> list[tuple[ClaimPart, set[BlockId]]]:
        """Return the blocks of each claim part whose copies here are surplus, if the other nodes tell the truth."""
        found = await self._ask_who_has(sorted({one.part.ids[index] for one in batch for index in one.indexes}))
        candidates = []
        for one in batch:
            layout, blocks = self._survey.layout(one.part), set[BlockId]()
            async for index in iterate_cooperatively(one.indexes):
                block, _, item = one.part.blocks[index]
                holders = {node for node, theirs in found.items() if block in theirs}
                if len(holders) > item.copies:
                    wanted = Redundancy(item.copies, at_home=one.part.home in holders)
                    keepers = self._rebalancer.choose_keepers(one.part, layout.order(index), holders, wanted)
                    if self._config.node not in keepers:
                        blocks.add(block)
            if blocks:
                candidates.append((one.part, blocks))
        return candidates

    async def _ask_who_has(self, blocks: Sequence[BlockId]) -> dict[NodeId, set[BlockId]]:
        """Return which of the blocks each online node says that it has."""
        nodes = sorted(set(self._peers.liveness.present()).intersection(self._peers.links.within_reach()))
        found = {node: set[BlockId]() for node in nodes}
        for some in batched(blocks, LIST_MAX):
            for node, theirs in (await self._fetcher.find(dict.fromkeys(nodes, some))).items():
                found[node] |= theirs
        return found

    async def _delete(self, part: ClaimPart, blocks: Set[BlockId]) -> set[BlockId]:
        """Try to delete surplus copies of a claim part's blocks, and return the blocks that are still here."""
        # An earlier claim part may have listed the same blocks.
        if here := blocks - set(await self._store.missing(sorted(blocks))):
            with suppress_and_log(CapsaError, reason="The surplus copies stay until a later pass."):
                await self._rebalancer.delete_surplus(part, here)
        return set(blocks) - set(await self._store.missing(sorted(blocks)))

    async def _compact(self, freed: int) -> None:
        """Give the space back to the disk. The usual compaction would not, as the deleted blocks are spread thinly."""
        self._uncompacted_size += freed
        if self._uncompacted_size * _COMPACTION_DIVISOR >= (await self._store.stats()).size_bytes:
            while not self._pause.is_on and await self._storage.segments.compact_tightly():
                await self._store.look()
            self._uncompacted_size = 0
