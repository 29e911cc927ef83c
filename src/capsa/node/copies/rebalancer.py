"""Move copies of other owners' blocks away from this node: surplus ones when space is short, and all of an owner whom
the operator evicts.

A block is deleted here only after other nodes proved, at that moment, that they hold all copies that are wanted. While
they are asked, this node says that it does not hold the block, so that two nodes never rely on each other, and both
delete. An index that is made anew from the segments may find such blocks again, which does no harm.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence, Set
from contextlib import suppress
from typing import Final

from msgspec import Struct, field

from capsa.core.claims import ClaimPart
from capsa.core.control.copies import Evict, Evicted, EvictedOwner
from capsa.core.copies.holder_status import HolderStatus
from capsa.core.copies.plan import distinct_size
from capsa.core.ids import ID_SIZE, BlockId, NodeId, OwnerId
from capsa.core.members.features import REPAIR
from capsa.core.messages import LIST_MAX, GivenUp, Message
from capsa.errors import CapsaError, IntegrityError, NoSpaceError, NotFoundError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import MessageHandler, Session
from capsa.node.blocks.answers import PartBlock
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.receipts import Receipts
from capsa.node.blocks.sender import BlockSender
from capsa.node.context import Component, NodeContext
from capsa.node.copies.shortages import Elsewhere, Shortages
from capsa.node.peers.stack import PeerStack
from capsa.node.periodic import PeriodicWorker

_log = logging.getLogger(__name__)
_EVICTED: Final = "evicted"
_LEAVING: Final = "leaving"
_CROWDED_PERCENT: Final = 90
"""How full the space for others may be before surplus copies go."""
_ROOMY_PERCENT: Final = 80


class Backlog(Struct):
    """Bytes for others that are here: still to be `moving`, and `stuck`, as no other node takes them.

    `looked` says whether all was tried at least once. Others were found to hold the blocks `left_behind`, which are
    still here.
    """

    moving: int = 0
    stuck: int = 0
    looked: bool = False
    left_behind: set[BlockId] = field(default_factory=set)

    @property
    def done(self) -> bool:
        """Whether nothing is left to be tried."""
        return self.looked and not self.moving


class Rebalancer(Component):
    """Frees space of others' blocks that other nodes hold."""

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
        self._peers = peers
        self._placement = placement
        self._sender = sender
        self._shortages = shortages
        self._receipts = receipts
        pause = min(self._timing.confirm_returned, self._timing.collect)  # it may have been started with less space
        self._worker = PeriodicWorker(
            self._rebalance, pause=pause, log=_log, failure="moving copies to other nodes postponed"
        )
        self._refused: set[tuple[NodeId, OwnerId]] = set()
        """Nodes that take nothing of an owner, such as others that evicted them, until all is looked at again."""
        self.leaving: set[BlockId] = set()
        """Blocks that may be about to be deleted here: nobody may count on them."""
        self.evicted: set[OwnerId] = set()
        self.departure: Backlog | None = None
        """What is left to move before this node leaves the network; None if it stays."""

    async def open(self) -> None:
        """Recall who was evicted."""
        packed = await self._on_disk(self._state.value, _EVICTED) or b""
        self.evicted |= {OwnerId(packed[at : at + ID_SIZE]) for at in range(0, len(packed), ID_SIZE)}
        if await self._on_disk(self._state.value, _LEAVING):
            self.departure = Backlog()

    async def depart(self, *, undo: bool = False) -> None:
        """Take nothing more for others, and move everything away, also after a restart; or do so no longer."""
        if undo or self.departure is None:
            await self._on_disk(self._state.set_value, _LEAVING, b"" if undo else b"yes")
        # Others may have lost copies since all was looked at last.
        left_behind = self.departure.left_behind if self.departure else set[BlockId]()
        self.departure = None if undo else Backlog(left_behind=left_behind)
        self._worker.wake()

    @property
    def handlers(self) -> Mapping[type[Message], MessageHandler]:
        """Return what answers each kind of message."""
        return {Evict: self._evict}

    async def _evict(self, session: Session, message: Evict, payload: memoryview) -> Answer:
        owners = {OwnerId(owner) for owner in message.owners}
        if self._config.owner in owners:
            raise RefusedError("This home's own files cannot be evicted.", "'capsa rm' removes files.")
        if owners:
            changed = self.evicted - owners if message.undo else self.evicted | owners
            if len(changed) > LIST_MAX:
                raise RefusedError(f"At most {LIST_MAX} owners can be evicted.")
            await self._on_disk(self._state.set_value, _EVICTED, b"".join(sorted(changed)))
            self.evicted.clear()
            self.evicted.update(changed)
            self._worker.wake()
            if message.undo:
                self._peers.links.renew(owners)
        held = (await self._storage.store.stats()).size_bytes
        sizes = {owner: held - (await self._storage.store.stats(owner)).size_bytes for owner in sorted(self.evicted)}
        return Evicted(tuple(EvictedOwner(owner, size) for owner, size in sizes.items())), ()

    def check_welcome(self, owner: OwnerId) -> None:
        """Raise `RefusedError` for an owner who was evicted."""
        if self.departure is not None:
            raise RefusedError("This node leaves the network, and stores nothing more.", "Other nodes do.")
        if owner in self.evicted:
            raise RefusedError("The operator of this node stores nothing for this owner.", "Other nodes do.")

    async def run(self) -> None:
        """Move copies away until cancelled."""
        await self._worker.run()

    async def _rebalance(self) -> None:
        self._refused.clear()
        if (departure := self.departure) is not None:
            self._worker.pause = self._timing.replicate
            await self._move_everything(departure)
            if not departure.stuck:
                self._worker.pause = self._timing.confirm
            return
        self._worker.pause = self._timing.collect
        for owner in sorted(self.evicted):
            await self._move_all(await self._storage.store.parts(owner), surplus=False)
        if self._is_fuller_than(_CROWDED_PERCENT):
            await self._move_all(await self._storage.store.parts(), surplus=True)

    async def _move_everything(self, departure: Backlog) -> None:
        """Move all that is here for others, as far as others take it, and count what only this node would keep."""
        sizes = dict[bytes, int]()
        for digest in await self._storage.store.parts():
            with suppress(IntegrityError, NotFoundError):  # the store repairs it; or all of it was released
                part = await self._storage.load_part(digest)
                is_own = part.owner == self._config.owner
                if is_own or self._peers.members.roster.is_member(part.owner):  # no node takes a former one's
                    sizes[digest] = 0 if is_own else await self._shortages.size_here(part)
        if not departure.looked:
            departure.moving = sum(sizes.values())
        stuck = 0
        for digest, size in sizes.items():
            if self.departure is not departure:  # it was called off
                return
            with suppress(IntegrityError, NotFoundError):
                part = await self._storage.load_part(digest)
                if size:
                    try:
                        await self._move(part, surplus=False)
                    except CapsaError as error:  # its home may not answer; others do
                        _log.debug("blocks of a claim stay here for now: %s", error.message)
                stuck += await self._leave_behind(part, departure)
            departure.moving = max(0, departure.moving - size)
        departure.moving, departure.stuck, departure.looked = 0, stuck, True

    async def _leave_behind(self, part: ClaimPart, departure: Backlog) -> int:
        """Have others hold what is not deleted here, such as retained blocks; the bytes that too few of them hold."""
        takers, sent = self._takers_for(part), False
        while True:
            before = self.leaving
            self.leaving = before | {block for block, _, _ in part.blocks}
            try:
                found = await self._shortages.find_left_behind(part, takers)
                if sent or not found.receivers:
                    needed = {*found.needed, *await self._leave_to_home(part, found, departure)}
                    # From now on, no node that leaves as well may rely on this one.
                    departure.left_behind |= _blocks_at(part, [index for index in found.ready if index not in needed])
                    departure.left_behind -= _blocks_at(part, sorted(needed))
                    return distinct_size(part, needed)
            finally:
                self.leaving = before
            failed = {node for node, some in found.receivers.items() if not await self._send(node, part, some)}
            takers -= failed
            sent = not failed

    async def _leave_to_home(self, part: ClaimPart, found: Elsewhere, departure: Backlog) -> Sequence[int]:
        """Tell a home that it has to count without this node; return the blocks for which it does not agree."""
        new = [index for index in found.ready if part.blocks[index][0] not in departure.left_behind]
        if new and found.counts_home:
            try:
                await self._tell_home(part, new)
            except CapsaError as error:
                _log.debug("a home does not do without this node for now: %s", error.message)
                return new
        return ()

    def is_leaving(self, block: BlockId) -> bool:
        """Whether nobody may count on a block here."""
        return block in self.leaving or (self.departure is not None and block in self.departure.left_behind)

    def _takers_for(self, part: ClaimPart) -> set[NodeId]:
        takers = self._placement.takers() & self._sender.willing()
        return {node for node in takers if (node, part.owner) not in self._refused}

    def _is_fuller_than(self, percent: int) -> bool:
        return self._storage.store.full or self._storage.guests.used * 100 > self._config.capacity * percent

    async def _move_all(self, parts: Sequence[bytes], *, surplus: bool) -> None:
        freed = 0
        for digest in parts:
            if surplus and not self._is_fuller_than(_ROOMY_PERCENT):
                break
            try:
                part = await self._storage.load_part(digest)
                if part.home == self._config.node or part.owner == self._config.owner:
                    continue
                if size := await self._move(part, surplus=surplus):
                    freed += size
                    await self._storage.guests.measure()  # which tells when there is room again
            except CapsaError as error:  # its home may not answer; others do
                _log.debug("blocks of a claim stay here for now: %s", error.message)
        if freed:
            _log.info("%d bytes of others' blocks were deleted here: other nodes hold them", freed)

    async def _move(self, part: ClaimPart, *, surplus: bool) -> int:
        """Delete those blocks of a part that others hold, once they have been sent what they lack; the bytes freed.

        Others are asked what they lack while this node says that it holds nothing. Of two nodes that move the same
        blocks away at the same time, at least one then sends a copy to a third, or sees that the other stays.
        """
        if surplus and not self._can_tell(part.home):
            return 0
        blocks = {block: size for block, size, _ in part.blocks}
        takers, sent = self._takers_for(part), surplus
        while True:
            before = self.leaving
            self.leaving = before | blocks.keys()
            try:
                found = await self._shortages.find_elsewhere(part, takers, surplus=surplus, among=blocks)
                if sent or not found.receivers:
                    free = await self._give_up(part, found, takers, surplus=surplus)
                    return sum(blocks[block] for block in free)
            finally:
                self.leaving = before
            failed = {node for node, some in found.receivers.items() if not await self._send(node, part, some)}
            takers -= failed  # the next ones get the copies
            sent = not failed

    async def _give_up(self, part: ClaimPart, found: Elsewhere, takers: Set[NodeId], *, surplus: bool) -> set[BlockId]:
        """Delete the blocks of a part that were found elsewhere, unless another claim needs them here; return them."""
        free = _blocks_at(part, found.ready) - _blocks_at(part, found.needed)
        parts, to_tell = [part], [part] if found.counts_home else []
        # Other claims of the owner may want more copies of the same blocks.
        for digest in await self._storage.segments.parts_sharing(part.digest, sorted(free)):
            other = await self._storage.load_part(digest)
            if surplus and not self._can_tell(other.home):
                return set()
            found = await self._shortages.find_elsewhere(other, takers, surplus=surplus, among=free)
            free -= _blocks_at(other, found.needed)
            parts.append(other)
            to_tell += [other] if found.counts_home else []
        if free:
            for each in to_tell:
                await self._tell_home(each, [index for index, (block, _, _) in enumerate(each.blocks) if block in free])
            claims = [item.claim for each in parts for item in each.items]
            await self._storage.segments.give_up(sorted(free), part.owner, claims)
        return free

    def _can_tell(self, home: NodeId) -> bool:
        """Whether a home is gone, or can be told that it has to count without this node."""
        lost = self._peers.liveness.holders().get(home, HolderStatus.LOST) is HolderStatus.LOST
        return lost or self._peers.features.can(home, REPAIR)

    async def _tell_home(self, part: ClaimPart, indexes: Sequence[int]) -> None:
        """Raise what keeps it from agreeing, such as `RefusedError` for blocks that it offloaded."""
        session = await self._peers.links.session(part.home)
        if self._peers.features.can(part.home, REPAIR):  # an older one offloads nothing
            await session.call(GivenUp(part.digest, tuple(indexes)), timeout=self._timing.ask)

    async def _send(self, node: NodeId, part: ClaimPart, indexes: Sequence[int]) -> bool:
        """Send a node blocks of a part; false if it did not take them all."""
        pieces = [PartBlock.of(part, index) for index in indexes]
        try:
            session = await self._peers.links.session(node)
            share = self._config.repair_share
            await self._receipts.give(session, part, pieces, read=self._storage.store.get, share=share)
            return True
        except CapsaError as error:
            if isinstance(error, RefusedError | NoSpaceError):  # it may refuse this owner's blocks, and take ours
                self._refused.add((node, part.owner))
            else:
                self._sender.notice_failure(node, error)
            _log.debug("node %s did not take copies: %s", node.hex()[:8], error.message)
            return False


def _blocks_at(part: ClaimPart, indexes: Sequence[int]) -> set[BlockId]:
    return {part.blocks[index][0] for index in indexes}
