"""Make one copy more of blocks that would be on no node that is up, once this one has left.

Copies on nodes that are away count until `repair_after`, for home machines sleep. But where all others that hold a
block are away, and this node usually leaves before they are back, the block goes at once to a node that stays. That
copy is kept: when the same nodes sleep again, nothing is sent.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence, Set

from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import HolderStatus, bits_of, indexes_of
from capsa.core.ids import NodeId
from capsa.errors import CapsaError
from capsa.node.blocks.answers import PartBlock
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.receipts import Receipts
from capsa.node.blocks.sender import BlockSender
from capsa.node.context import Component, NodeContext
from capsa.node.copies.shortages import Shortages
from capsa.node.peers.stack import PeerStack
from capsa.node.peers.uptime import UptimeHistory
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.copies import HeldBlocks

_log = logging.getLogger(__name__)


class LastCopies(Component):
    """Sees to it that a block is on a node that is up, as far as nodes come and go as usual."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        placement: Placement,
        sender: BlockSender,
        shortages: Shortages,
        receipts: Receipts,
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._released_in = context.storage.segments.released_in
        self._copies = self._state.copies
        self._liveness = peers.liveness
        self._links = peers.links
        self._placement = placement
        self._sender = sender
        self._shortages = shortages
        self._receipts = receipts
        self._uptime = UptimeHistory(context, peers)
        self._made_up = set[NodeId]()
        """The nodes that are back late, and whose blocks have been looked at."""
        self._failed = set[NodeId]()
        """Receivers that took no copies since others went away."""

    async def run(self) -> None:
        """Look who comes and goes, and copy what would be left alone, until cancelled."""
        await self._uptime.open()
        failure = "copies of what other nodes have that are away postponed"
        await PeriodicWorker(self._observe, pause=self._uptime.every_s, log=_log, failure=failure).run()

    async def _observe(self) -> None:
        try:
            await self._uptime.observe()
        finally:  # a disk that takes nothing new may hold last copies
            await self._look()

    async def _look(self) -> None:
        late = self._uptime.back_late()
        self._made_up &= late
        self._failed = self._failed if late else set()
        able = self._placement.spacious() & self._sender.willing() - self._failed
        receivers = {node for node in able if self._uptime.stays(node)}
        if late > self._made_up and receivers:
            own = set(await self._on_disk(self._copies.known_parts))
            whole = True
            for digest in await self._store.parts():
                if (part := await self._storage.readable_part(digest)) is None:
                    continue  # the store repairs it; or all of it was released
                find = self._find_own if digest in own else self._shortages.find_alone
                for node, indexes in (await find(part, late, receivers)).items():
                    whole &= await self._send(node, part, indexes)
            if whole:
                self._made_up = late

    async def _find_own(self, part: ClaimPart, late: Set[NodeId], receivers: Set[NodeId]) -> dict[NodeId, list[int]]:
        """Return the blocks of this home's part that only it and nodes in `late` hold, by who may get them."""
        statuses, released = self._liveness.holders(), set(await self._released_in(part.digest))
        away = there = 0
        for node, bits in (await self._on_disk(self._copies.held, part.digest)).items():
            if node in late:
                away |= bits
            elif statuses.get(node, HolderStatus.LOST) in (HolderStatus.PRESENT, HolderStatus.OFFLINE):
                there |= bits
        preferring, found = self._placement.preferring(part.home), dict[NodeId, list[int]]()
        alone = indexes_of(away & ~there)
        offloaded = set(await self._store.missing([part.blocks[index][0] for index in alone]))
        for index in alone:
            block, _, item = part.blocks[index]
            receiver = next((node for node in preferring(block) if node in receivers), None)
            if receiver is not None and item.claim not in released and block not in offloaded:
                found.setdefault(receiver, []).append(index)
        return found

    async def _send(self, node: NodeId, part: ClaimPart, indexes: Sequence[int]) -> bool:
        """Copy blocks to a node; whether that is done."""
        held = list[int]()
        try:
            sent = await self._receipts.give(
                await self._links.session(node),
                part,
                [PartBlock.of(part, index) for index in indexes],
                read=self._store.get,
                held=lambda pieces: held.extend(piece.index for piece in pieces),
            )
            _log.debug("%d bytes were copied to node %s: other nodes that have them are away", sent, node.hex()[:8])
        except CapsaError as error:
            self._failed.add(node)
            _log.debug("node %s did not take copies: %s", node.hex()[:8], error.message)
        if held and part.home == self._config.node:
            answer, now = HeldBlocks(bits_of(held), bits_of(held)), self._clock.now()
            statuses = self._liveness.holders()
            await self._on_disk(self._copies.note, part.digest, {node: answer}, statuses, now)
        return len(held) == len(indexes)
