"""Make missing copies of blocks whose homes are gone, or no longer count them: orphans.

A home makes the missing copies of its own files (`capsa.node.copies.replicator`). When it is gone, or too old to do so,
the holders of its blocks do it: they keep the signed claims, for which any node accepts copies. All who have a block,
the home included, do it for claims that were released and are still retained. Of the holders of a block, the first in
placement order sends it. Two that both believe to be first make no more copies than wanted, because they choose the
same receivers. What was interrupted is found again by asking; stored is only for which lost nodes all was made up, so
that a restart does not ask for everything again.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import Counter
from collections.abc import Sequence
from typing import Final

from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import GONE, bits_of
from capsa.core.ids import ID_SIZE, BlockId, Buffer, NodeId, OwnerId
from capsa.core.members.features import REPAIR
from capsa.errors import CapsaError, IntegrityError, NoSpaceError, NotFoundError, ProtocolError, RefusedError
from capsa.node.blocks.answers import PartBlock
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.progress import CopyProgress
from capsa.node.blocks.receipts import Receipts
from capsa.node.blocks.sender import BlockSender
from capsa.node.context import Component, NodeContext
from capsa.node.copies.shortages import Shortage, Shortages
from capsa.node.peers.stack import PeerStack
from capsa.node.periodic import PeriodicWorker

_log = logging.getLogger(__name__)
_MADE_UP: Final = "made up for"
"""Under which the state notes the ids of the lost nodes whose copies were all made again."""
_OUTDATED_TIMES: Final = 24 * 7
"""For how many times `Timing.confirm` an outdated node gets no copies for an owner because it did not keep some."""
_SAMPLED: Final = 8
"""Claim parts that are checked each time when nothing seems to lack copies."""


class OrphanRepair(Component):
    """Makes copies for homes that are gone."""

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
        self._liveness = peers.liveness
        self._links = peers.links
        self._features = peers.features
        self._placement = placement
        self._sender = sender
        self._shortages = shortages
        self._receipts = receipts
        self._lost: set[NodeId] = set()
        self._takers: set[NodeId] = set()
        """The nodes that were lost, and those that took blocks, when all parts were looked at last."""
        self._made_up: set[NodeId] = set()
        """What the state says of lost nodes for which all copies were made again."""
        self._looked_at = -math.inf
        self._unfinished = False
        self._waiting = False
        """Whether copies can be made only once another node takes blocks: until then, looking again is in vain."""
        self._failed: dict[NodeId, float] = {}
        """Until when a node gets no copies because it did not keep what it was sent."""
        self._refused: dict[tuple[NodeId, OwnerId], float] = {}
        """Until when a node gets no copies of an owner's blocks because it refused some."""
        self._sent: dict[bytes, dict[NodeId, int]] = {}
        """Which blocks of a part nodes got from here, as bits by index, until it is seen that they kept them."""
        self._unread: CapsaError | None = None
        """Why a block could not be read here last."""
        self.progress = CopyProgress()
        self.sent_for: Counter[OwnerId] = Counter()
        """Bytes of copies made since the node started, by owner."""
        self._repairing = asyncio.Lock()
        self._worker = PeriodicWorker(
            self._attend, pause=self._timing.replicate, log=_log, failure="copies for absent homes postponed"
        )
        self._hurried: dict[OwnerId, asyncio.Event] = {}
        """Owners for whom `hurry` was called, and what to set afterwards."""
        self._in_a_hurry = False

    async def open(self) -> None:
        """Recall for which lost nodes all copies were made again."""
        packed = await self._on_disk(self._state.value, _MADE_UP) or b""
        self._lost = self._made_up = {NodeId(packed[at : at + ID_SIZE]) for at in range(0, len(packed), ID_SIZE)}

    async def hurry(self, owner: OwnerId) -> None:
        """Make the missing copies of an owner's blocks now, as far as this node has to; return afterwards."""
        if self._config.serving:  # else nothing runs that would do it
            done = self._hurried.setdefault(owner, asyncio.Event())
            self._worker.wake()
            await done.wait()

    async def run(self) -> None:
        """Look after orphans until cancelled."""
        await self._worker.run()

    async def _attend(self) -> None:
        hurried, self._hurried = self._hurried, {}
        self._in_a_hurry = bool(hurried)
        try:
            for owner in hurried:
                await self._repair(await self._store.parts(owner), as_first=True)
            if not hurried:
                await self._look()
        finally:
            for done in hurried.values():
                done.set()

    async def _look(self) -> None:
        """Look at all parts when another node is lost, and when what lacked copies may get some; else at a sample."""
        lost = {node for node, status in self._liveness.holders().items() if status in GONE}
        takers, now = self._takers_now(), asyncio.get_running_loop().time()
        is_time = now - self._looked_at >= self._timing.confirm
        if lost - self._lost or (self._unfinished and is_time) or (self._waiting and takers - self._takers):
            self._looked_at, self._unfinished, self._waiting = now, True, False
            self._unfinished = not await self._repair(await self._store.parts(), as_first=True)
            self._takers = takers
        elif is_time:
            self._looked_at = now
            self._unfinished = not await self._repair(self._sample(await self._store.parts()), as_first=False)
        self._lost = lost
        if lost != self._made_up and not (self._unfinished or self._waiting):
            await self._on_disk(self._state.set_value, _MADE_UP, b"".join(sorted(lost)))
            self._made_up = lost

    async def check(self, parts: Sequence[bytes]) -> bool:
        """Make the missing copies of these parts; whether nothing is missing now."""
        return await self._repair(parts, as_first=False)

    async def _repair(self, parts: Sequence[bytes], *, as_first: bool) -> bool:
        async with self._repairing:
            return await self._repair_next(parts, as_first=as_first)

    async def _repair_next(self, parts: Sequence[bytes], *, as_first: bool) -> bool:
        """Make the missing copies of these parts, those of the rarest blocks first; whether nothing is missing now."""
        found: list[tuple[int, int, bytes]] = []
        whole = True
        for digest in parts:
            if (shortage := await self._find(digest, as_first=as_first)) is not None:
                whole &= not shortage.unsure
                self._waiting |= shortage.waiting
                if shortage.receivers:
                    found.append((shortage.least, shortage.size, digest))
        whole &= not found  # whether the copies were kept is checked next time
        if self._liveness.vanished() and not self._in_a_hurry:  # this node may be cut off: the others have theirs
            found = [line for line in found if line[0] == 1]
        left = sum(size for _, size, _ in found)
        self.progress.begin(left)
        try:
            for _, size, digest in sorted(found):
                shortage = await self._find(digest, as_first=as_first)  # others may have sent copies meanwhile
                while shortage is not None and not await self._send_all(shortage):
                    shortage = await self._find(digest, as_first=as_first)  # others take what one did not
                left -= size
                self.progress.left = left
        finally:
            self.progress.begin(0)
        return whole

    async def _find(self, digest: bytes, *, as_first: bool) -> Shortage | None:
        try:
            shortage = await self._shortages.find(digest, self._takers_of, as_first=as_first)
        except (IntegrityError, NotFoundError):
            return None  # the store repairs it; or all of it was released
        if shortage is not None:
            for node, sent in self._sent.pop(digest, {}).items():
                if sent & bits_of(shortage.lacking.get(node, ())):
                    self._pass_over(node)
        return shortage

    async def _send_all(self, shortage: Shortage) -> bool:
        """Send copies to their receivers, one after the other; whether all took them."""
        taken = True
        for node, indexes in shortage.receivers.items():
            try:
                await self._send(node, shortage.part, indexes, at_once=self._in_a_hurry or shortage.least == 1)
                self._sent.setdefault(shortage.part.digest, {})[node] = bits_of(indexes)
            except CapsaError as error:
                if error is self._unread:
                    _log.warning("a block that lacks copies cannot be read: %s", error.message)
                    continue
                taken = False
                if isinstance(error, NoSpaceError | RefusedError):
                    self._refused[node, shortage.part.owner] = self._later()
                elif isinstance(error, ProtocolError) and self._features.lacks(node, REPAIR):
                    # It may know that the claim was released, and be too old to say so.
                    self._refused[node, shortage.part.owner] = self._later(_OUTDATED_TIMES)
                else:
                    self._pass_over(node)
                _log.debug("node %s did not take copies: %s", node.hex()[:8], error.message)
        return taken

    async def _send(self, node: NodeId, part: ClaimPart, indexes: Sequence[int], *, at_once: bool) -> None:
        """Send blocks until the node gives a receipt for them. Unless `at_once`, the line stays free in between."""
        sent = await self._receipts.give(
            await self._links.session(node),
            part,
            [PartBlock.of(part, index) for index in indexes],
            read=self._read,
            share=1.0 if at_once else self._config.repair_share,
            progress=self.progress,
        )
        self.sent_for[part.owner] += sent

    async def _read(self, block: BlockId) -> Buffer:
        try:
            data: Buffer = await self._store.get(block)
            return data
        except CapsaError as error:
            self._unread = error  # the receiver's disk may fail in the same way
            raise

    def _pass_over(self, node: NodeId) -> None:
        self._failed[node] = self._later()

    def _later(self, times: int = 1) -> float:
        return asyncio.get_running_loop().time() + times * self._timing.confirm

    def _takers_now(self) -> set[NodeId]:
        """The nodes that take copies of all owners' blocks."""
        now = asyncio.get_running_loop().time()
        refusing = {node for (node, _), until in self._refused.items() if until > now}
        return self._able() - refusing

    def _takers_of(self, owner: OwnerId) -> set[NodeId]:
        now = asyncio.get_running_loop().time()
        return {node for node in self._able() if self._refused.get((node, owner), 0.0) <= now}

    def _able(self) -> set[NodeId]:
        now = asyncio.get_running_loop().time()
        able = self._placement.takers() & self._sender.willing()
        return {node for node in able if self._failed.get(node, 0.0) <= now}

    def _sample(self, parts: Sequence[bytes]) -> list[bytes]:
        drawn = {int.from_bytes(self._entropy.take(8), "big") % len(parts) for _ in range(_SAMPLED if parts else 0)}
        return [parts[place] for place in sorted(drawn)]
