"""Move other owners' blocks off this node.

Surplus copies are deleted when space is short, all blocks of an owner are moved when the operator evicts that owner,
and everything is moved before this node leaves the network. With `offload_when_full`, the copies for the owner's other
hosts are moved too (`capsa.node.copies.overflow`). The servers of a cluster delete the surplus copies of their owner's
blocks without waiting for a shortage (`capsa.node.copies.surplus`).

A block is deleted only after other nodes have just read and proven all wanted copies. While they are asked, this node
denies holding the block, so that two nodes never rely on each other and both delete it. An index that is rebuilt from
the segments may find deleted blocks again, which is harmless.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Container, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import Final, TypeAlias

from msgspec import Struct, field
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.core.claims import ClaimPart
from capsa.core.control.copies import Evict, Evicted, OwnerSize
from capsa.core.copies.holder_status import HolderStatus, bits_of
from capsa.core.copies.overflow import plan_replacement
from capsa.core.copies.plan import Need
from capsa.core.copies.redundancy import Redundancy
from capsa.core.copies.surplus import Holder, choose_keepers
from capsa.core.copies.watched import WatchedPart
from capsa.core.ids import ID_SIZE, BlockId, ClaimId, NodeId, OwnerId
from capsa.core.messages import LIST_MAX, GetPartHolders, GivenUp
from capsa.errors import CapsaError, IntegrityError, ProtocolError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.blocks.pause import Pause
from capsa.node.blocks.placement import Placement
from capsa.node.blocks.sender import BackoffList
from capsa.node.context import Component, NodeContext
from capsa.node.copies.copy_sender import CopySender, Delivery
from capsa.node.copies.inheritance import Inheritance
from capsa.node.copies.releases import PendingReleases
from capsa.node.copies.survey import Layout, Survey
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.copies import HeldBlocks
from capsa.runtime import concurrently
from capsa.suppression import suppress_and_log

_log = logging.getLogger(__name__)
_EVICTED: Final = "evicted"
_LEAVING: Final = "leaving"
_CROWDED_PERCENT: Final = 90
"""The usage of the space offered to other owners above which surplus copies are deleted."""
_ROOMY_PERCENT: Final = 80


class Backlog(Struct):
    """The progress of moving other owners' blocks away before this node leaves the network."""

    moving: int = 0
    """The bytes that this node has not tried to move yet."""
    stuck: int = 0
    """The bytes that cannot be moved, because no other node accepts them."""
    looked: bool = False
    """Whether this departing node has finished its first pass of trying to move every block to other nodes."""
    left_behind: set[BlockId] = field(default_factory=set)
    """Blocks that are safe on other nodes, but are still stored here."""

    @property
    def done(self) -> bool:
        """Whether this departing node has tried to move every block to other nodes, even if some were not accepted."""
        return self.looked and not self.moving


class _RemoteCopies(Struct, frozen=True):
    """The result of checking which local blocks of a claim part have enough copies on other nodes."""

    ready: Sequence[int]
    """The indexes of the blocks that may be deleted, because other nodes have proven all wanted copies."""
    needed: Sequence[int]
    """The indexes of the blocks that must stay on this node."""
    needs: Mapping[int, Need]
    """The missing copies, by index, of the blocks that could be deleted once more nodes hold them."""
    counts_home: bool
    """Whether the copy on the owner's node was counted, in which case that node must agree to the deletion."""
    holders: Mapping[int, Set[NodeId]]
    """The nodes that have proven that they store each block, by the block's index in the claim part."""

    def only_ready(self, indexes: Set[int]) -> _RemoteCopies:
        """Return a copy that limits the locally deletable blocks to the given indexes. All other blocks must stay."""
        ready = [index for index in self.ready if index in indexes]
        return replace(self, ready=ready, needed=sorted({*self.needed, *self.ready} - {*ready}))


_Finder: TypeAlias = Callable[[ClaimPart, Container[BlockId]], Awaitable[_RemoteCopies]]
"""Checks which of the given blocks of a claim part may be deleted here."""


class Rebalancer(Component):
    """Frees disk space by deleting other owners' blocks, after making sure that other nodes hold enough copies."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        placement: Placement,
        survey: Survey,
        sender: CopySender,
        releases: PendingReleases,
        pause: Pause,
        inheritance: Inheritance,
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._peers = peers
        self._placement = placement
        self._survey = survey
        self._sender = sender
        self._releases = releases
        self._pause = pause
        self._inheritance = inheritance
        # The first pass comes early, because the node may have been restarted with a smaller capacity.
        first = min(self._timing.confirm_returned, self._timing.collect)
        self._worker = PeriodicWorker(
            self._rebalance, pause=first, log=_log, failure="moving copies to other nodes postponed"
        )
        self._refusals = BackoffList()
        """Nodes that refused an owner's blocks in the current pass, for example because they evicted that owner too."""
        self._pending_deletion = frozenset[BlockId]()
        """Blocks that may be about to be deleted here."""
        self._handing_over = asyncio.Lock()
        """Is held while `_pending_deletion` is in use, because several jobs move blocks."""
        self.evicted: set[OwnerId] = set()
        self._stuck = set[OwnerId]()
        """Evicted owners whose remaining blocks could not be moved in the last attempt."""
        self.departure: Backlog | None = None
        """What is left to move before this node leaves the network; None if it stays."""
        self.handlers: Handlers = {Evict: self._evict}

    async def open(self) -> None:
        """Load the saved list of evicted owners, and whether this node is leaving the network."""
        packed = await self._on_disk(self._state.value, _EVICTED) or b""
        self.evicted |= {OwnerId(packed[at : at + ID_SIZE]) for at in range(0, len(packed), ID_SIZE)}
        if await self._on_disk(self._state.value, _LEAVING):
            self.departure = Backlog()

    async def depart(self, *, undo: bool = False) -> None:
        """Start leaving the network: refuse new blocks and move all blocks away, across restarts.

        `undo` cancels that.
        """
        if undo or self.departure is None:
            await self._on_disk(self._state.set_value, _LEAVING, b"" if undo else b"yes")
        # All blocks are checked again, because other nodes may have lost copies since the last pass.
        left_behind = self.departure.left_behind if self.departure else set[BlockId]()
        self.departure = None if undo else Backlog(left_behind=left_behind)
        self._worker.wake()

    async def _evict(self, session: Session, message: Evict, payload: memoryview) -> Answer:
        owners = {OwnerId(owner) for owner in message.owners}
        if self._config.owner in owners:
            raise RefusedError("Your own files cannot be evicted.", at_terminal("`capsa rm PATH` removes files."))
        if owners:
            changed = self.evicted - owners if message.undo else self.evicted | owners
            if len(changed) > LIST_MAX:
                raise RefusedError(f"At most {LIST_MAX} owners can be evicted.")
            await self._on_disk(self._state.set_value, _EVICTED, b"".join(sorted(changed)))
            self.evicted.clear()
            self.evicted.update(changed)
            self._stuck &= changed
            self._worker.wake()
            if message.undo:
                self._peers.links.renew(owners)
        held = (await self._store.stats()).size_bytes
        sizes = {owner: held - (await self._store.stats(owner)).size_bytes for owner in sorted(self.evicted)}
        stuck = tuple(owner for owner, size in sizes.items() if size and owner in self._stuck)
        return Evicted(tuple(OwnerSize(owner, size) for owner, size in sizes.items()), stuck), ()

    def check_not_evicted(self, owner: OwnerId) -> None:
        """Raise `RefusedError` if this node stores nothing for an owner, because of an eviction or because it is
        leaving.
        """
        if self.departure is not None:
            raise RefusedError("This node leaves the network, and stores nothing more.", "Other nodes do.")
        if owner in self.evicted:
            raise RefusedError("The operator of this node stores nothing for this owner.", "Other nodes do.")

    def is_leaving(self, block: BlockId) -> bool:
        """Whether a local block is about to disappear, so that other nodes must not count this copy."""
        return block in self._pending_deletion or (self.departure is not None and block in self.departure.left_behind)

    # --- which parts are due

    async def run(self) -> None:
        """Move copies away until cancelled."""
        await self._worker.run()

    def wake(self) -> None:
        """Wake the background job that moves other owners' blocks off this node."""
        self._worker.wake()

    async def _rebalance(self) -> None:
        if self._pause.is_on:
            return
        self._refusals.clear()
        if (departure := self.departure) is not None:
            self._worker.pause = self._timing.replicate
            await self._move_everything(departure)
            if not departure.stuck:
                self._worker.pause = self._timing.confirm
            return
        self._worker.pause = self._timing.collect
        for owner in sorted(self.evicted):
            await self._move_all(await self._store.parts(owner), surplus=False)
            if await self._keeps_any(owner) and owner in self.evicted:
                self._stuck.add(owner)
        if self._is_fuller_than(_CROWDED_PERCENT):
            await self._move_all(await self._store.parts(), surplus=True)

    async def _keeps_any(self, owner: OwnerId) -> bool:
        for digest in await self._store.parts(owner):
            if (part := await self._storage.readable_part(digest)) and await self._survey.claimed_here(part):
                return True
        return False

    def _is_fuller_than(self, percent: int) -> bool:
        return self._store.full or self._storage.guests.used * 100 > self._storage.capacity * percent

    async def _move_all(self, parts: Sequence[bytes], *, surplus: bool) -> None:
        freed = 0
        for digest in parts:
            if self._pause.is_on or (surplus and not self._is_fuller_than(_ROOMY_PERCENT)):
                break
            with _skipping_on_error():
                part = await self._storage.load_part(digest)
                is_own = part.home == self._config.node or part.owner == self._config.owner
                if not is_own and (size := await self._move(part, surplus=surplus)):
                    freed += size
                    self._stuck.discard(part.owner)
                    # Measure the usage again, so that the loop stops once enough space is free.
                    await self._storage.guests.measure()
        if freed:
            _log.info("%d bytes of others' blocks were deleted here: other nodes hold them", freed)

    async def _move_everything(self, departure: Backlog) -> None:
        """Move all blocks held for others to other nodes, and record in `departure` how many bytes cannot be moved."""
        sizes, seen = dict[bytes, int](), set[BlockId]()
        for digest in await self._store.parts():
            if (part := await self._storage.readable_part(digest)) is None:
                continue
            if part.owner == self._config.owner:
                sizes[digest] = 0
            elif self._peers.members.roster.is_member(part.owner):
                # Only members' blocks are moved, because no node accepts those of a former member.
                sizes[digest] = _size_of_new(part, await self._survey.claimed_here(part), seen)
        if not departure.looked:
            departure.moving = sum(sizes.values())
        stuck, seen = 0, set()
        for digest, size in sizes.items():
            # Stop if the departure was cancelled or restarted, or if the node is paused.
            if self.departure is not departure or self._pause.is_on:
                return
            if (part := await self._storage.readable_part(digest)) is not None:
                if part.owner != self._config.owner and await self._survey.claimed_here(part):
                    with _skipping_on_error():
                        await self._move(part, surplus=False)
                stuck += _size_of_new(part, await self._leave_behind(part, departure), seen)
            departure.moving = max(0, departure.moving - size)
        departure.moving, departure.stuck, departure.looked = 0, stuck, True

    # --- which blocks may go

    async def _find_elsewhere(self, part: ClaimPart, among: Container[BlockId], *, surplus: bool) -> _RemoteCopies:
        """Check which local blocks of a claim part have enough proven copies on other nodes to be deleted.

        Only blocks in `among` are checked. If `surplus` is true, blocks that placement assigns to this node must stay.
        """
        here = [index for index in await self._survey.claimed_here(part) if part.ids[index] in among]
        layout = self._survey.layout(part, without_me=True)
        # An owner's node that is offline cannot say whether it has offloaded its copy.
        wanted = {i: Redundancy(part.blocks[i][2].copies, at_home=layout.home is HolderStatus.PRESENT) for i in here}
        if surplus:
            order = self._survey.layout(part).order
            wanted = {i: one for i, one in wanted.items() if self._config.node not in order(i)[: one.before_drop]}
        return await self._prove(part, layout, here, wanted)

    async def _find_on_other_hosts(
        self, part: ClaimPart, among: Container[BlockId], *, receivers: Container[NodeId] = ()
    ) -> _RemoteCopies:
        """Check which local blocks of another of the owner's hosts may be deleted, wherever placement wants them.

        Only blocks in `among` are checked, and only `receivers` are offered the missing copies. That host may be giving
        up its own copy at the same time, so it has to prove that copy like any holder. Nothing moves without it.
        """
        me, members = self._config.node, self._peers.members
        here = [index for index in await self._survey.claimed_here(part) if part.ids[index] in among]
        layout = self._survey.layout(part, without_me=True)
        can_ask = bool(here) and not members.is_own(part) and layout.home is HolderStatus.PRESENT
        if not can_ask or (kept := await self._ask_how_kept(part)) is None:
            return _RemoteCopies((), here, {}, counts_home=False, holders={})
        # Any host may have a copy, because copies move to the emptier hosts.
        hosts = layout.present & members.other_computers()
        asked = {index: hosts.union(layout.likely_holders(index, layout.wanted(index) + 1)) for index in here}
        holders = (await self._survey.prove(part.ids, asked, for_deletion=True)).holders
        rule, ready, needs = self._placement.zone_rule(part.home, layout.statuses), list[int](), dict[int, Need]()
        for index in here:
            item = part.blocks[index][2]
            wanted = kept.range_of(item.claim, index, 1, item.copies).redundancy
            wanted = replace(wanted, at_home=wanted.at_home and part.home in holders[index])
            holders[index].discard(part.home)
            ranked = [node for node in layout.order(index) if node in receivers]
            need = plan_replacement(wanted, holders[index], ranked, rule, leaving_zone=rule.zone_of.get(me, ""))
            if need is not None and need.missing:
                needs[index] = need
            elif need is not None and wanted.may_drop(len(holders[index])):
                ready.append(index)
                if wanted.at_home:
                    holders[index].add(part.home)
        return _RemoteCopies(ready, sorted({*here} - {*ready}), needs, counts_home=True, holders=holders)

    async def _find_surplus_in_cluster(self, part: ClaimPart, among: Container[BlockId]) -> _RemoteCopies:
        """Check which of the blocks in `among` have all their copies on holders that keep them, without this server."""
        claimed, layout = set(await self._survey.claimed_here(part)), self._survey.layout(part)
        here = [index for index in sorted(claimed) if part.ids[index] in among]
        # A released claim may still be retained, and want more copies.
        retained = [i for i, (_, _, item) in enumerate(part.blocks) if item.retain_until and i not in claimed]
        wanted = await self._find_wanted(part, here, layout) if here else {}
        hosts = layout.present & self._peers.members.other_computers()
        asked = {index: hosts.union(layout.likely_holders(index, one.wanted)) for index, one in wanted.items()}
        proven = (await self._survey.prove(part.ids, asked, for_deletion=True)).holders
        keepers = dict[int, set[NodeId]]()
        for index, redundancy in wanted.items():
            counted = replace(redundancy, at_home=redundancy.at_home and part.home in proven[index])
            chosen = self.choose_keepers(part, layout.order(index), proven[index], counted)
            if self._config.node not in chosen:
                keepers[index] = chosen
        needed = sorted({*here, *retained} - keepers.keys())
        return _RemoteCopies([*keepers], needed, {}, counts_home=layout.home is HolderStatus.PRESENT, holders=keepers)

    async def _find_wanted(self, part: ClaimPart, indexes: Sequence[int], layout: Layout) -> dict[int, Redundancy]:
        """Return the copies that blocks of this owner need, by index. Blocks that must stay in any case are left out.

        Those are this node's own blocks, and the blocks of a computer that cannot be asked.
        """
        items = {index: part.blocks[index][2] for index in indexes}
        if self._inheritance.is_shared(part):
            # Release 0.6.0 does not count its own share, and would make the copies again, even if it is off now.
            if None in self._peers.servers.roles().values():
                return {}
            return {index: Redundancy(item.copies, at_home=False) for index, item in items.items()}
        can_ask = not self._peers.members.is_own(part) and layout.home is HolderStatus.PRESENT
        if not can_ask or (kept := await self._ask_how_kept(part)) is None:
            return {}
        return {index: Redundancy(item.copies, not kept.offloaded >> index & 1) for index, item in items.items()}

    def choose_keepers(
        self, part: ClaimPart, order: Sequence[NodeId], holders: Set[NodeId], wanted: Redundancy
    ) -> set[NodeId]:
        """Return the nodes whose copies of a block stay, among this node and the other `holders`.

        `order` is the block's placement order. A node that is not in it stores nothing for others, and does not count.
        """
        me, servers = self._config.node, self._peers.servers.clustered()

        def describe(node: NodeId) -> Holder | None:
            if (record := self._peers.members.record(node)) is None:
                return None
            return Holder(node, OwnerId(record.owner), record.zone, node in servers, record.full)

        ranked = [describe(node) for node in dict.fromkeys((*order, me)) if node == me or node in holders]
        if None in ranked:
            return {me}
        home = describe(part.home) if wanted.at_home else None
        return choose_keepers([*filter(None, ranked)], wanted=wanted.before_drop + wanted.at_home, home=home)

    async def _ask_how_kept(self, part: ClaimPart) -> WatchedPart | None:
        """Ask the host that stored a claim part which blocks it has offloaded; None if it does not track the part."""
        reply = await self._peers.links.ask(part.home, GetPartHolders((part.digest,), ()))
        if len(reply.reports) != 1:
            raise ProtocolError("A node sent an unexpected answer when asked for the holders of claims.")
        if (report := reply.reports[0]) is None:
            return None
        kept = WatchedPart(part.home)
        kept.learn(report, (), sender=part.home, silent=())
        return kept

    async def _find_left_behind(self, part: ClaimPart) -> _RemoteCopies:
        """Check the remote copies of the blocks that a departing node keeps on disk until it has left.

        Such blocks are retained after a release, are used by other claims too, or belong to another computer of this
        owner. Blocks that this node claims itself are skipped, because it tracks their copies. A revoked computer's
        blocks are checked, because two remaining computers that leave together would rely on each other.
        """
        is_home = part.home == self._config.node
        retained = await self._survey.retained_here(part)
        here = sorted({*retained, *(() if is_home else await self._survey.claimed_here(part))})
        layout = self._survey.layout(part, retained=bool(retained), without_me=True)
        at_home = self._peers.members.is_own(part) or layout.home is HolderStatus.PRESENT
        # A former member's blocks want no copies, because no node would accept them.
        member = self._peers.members.roster.is_member(part.owner)
        wanted = {index: Redundancy(part.blocks[index][2].copies if member else 0, at_home) for index in here}
        return await self._prove(part, layout, here, wanted)

    async def _prove(
        self, part: ClaimPart, layout: Layout, here: Sequence[int], wanted: Mapping[int, Redundancy]
    ) -> _RemoteCopies:
        """Ask other nodes for proofs of storage, to decide which local blocks of a claim part may be deleted.

        `here` lists the indexes of all local blocks. `wanted` has the required copies of each candidate for deletion,
        by its index. All other blocks must stay.
        """
        asked = {index: layout.likely_holders(index, one.before_drop) for index, one in wanted.items()}
        holders = (await self._survey.prove(part.ids, asked, for_deletion=True)).holders
        needs = {
            index: layout.need(index, one.before_drop, holders[index])
            for index, one in wanted.items()
            if not one.may_drop(len(holders[index]))
        }
        ready = [index for index in wanted if index not in needs]
        return _RemoteCopies(ready, sorted({*here} - {*ready}), needs, layout.home is HolderStatus.PRESENT, holders)

    @asynccontextmanager
    async def _handed_over(
        self,
        part: ClaimPart,
        find: Callable[[], Awaitable[_RemoteCopies]],
        *,
        send: bool = True,
        is_urgent: bool = False,
    ) -> AsyncIterator[_RemoteCopies]:
        """Upload a claim part's missing copies to other nodes, and yield which local blocks can then be deleted.

        Blocks that seem deletable are proven a second time. During that check and within the context, this node denies
        holding them. If two nodes move the same blocks at once, at least one therefore sends a copy to a third node, or
        sees that the other keeps its copy. Other blocks are never denied, or their owner would count them as lost.

        Urgent uploads are not throttled, and also go to nodes that have refused blocks earlier in this pass.
        """
        failed, refusals = set[NodeId](), BackoffList() if is_urgent else self._refusals
        has_asked_for_releases = False
        while True:
            found = await find()
            async with self._handing_over:
                self._pending_deletion = frozenset(_blocks_at(part, found.ready))
                try:
                    if found.ready:
                        found = (await find()).only_ready(set(found.ready))
                    if not send or not (planned := self._sender.choose(part, found.needs, refusals, failed)):
                        yield found
                        return
                finally:
                    self._pending_deletion = frozenset()
            if not has_asked_for_releases:
                # This node may have missed a release, and a receiver that knows it would not keep the blocks.
                has_asked_for_releases = True
                if await self._releases.learn(part, {node: set(indexes) for node, indexes in planned.items()}):
                    continue
            delivery = Delivery(part, share=1.0 if is_urgent else self._config.repair_share)
            await self._sender.send(delivery, planned, refusals)
            failed |= delivery.failed
            # If a receiver has failed, the next round sends its copies to other nodes.
            send = bool(delivery.failed)

    # --- deleting blocks

    async def hand_over(self, part: ClaimPart, receivers: Container[NodeId]) -> None:
        """Move the copies that this host holds for another of the owner's hosts to `receivers`.

        Surplus copies are deleted even without a receiver. Raises if that host objects, or does not answer.
        """
        await self._move_found(part, partial(self._find_on_other_hosts, receivers=receivers), is_urgent=True)

    async def delete_surplus(self, part: ClaimPart, blocks: Set[BlockId]) -> None:
        """Delete those of the given blocks of the owner's claim part that the cluster does not need on this server.

        Raises if a holder's copy is not intact, or if the computer that stored the blocks objects.
        """
        await self._move_found(part, self._find_surplus_in_cluster, among=blocks, surplus=True)

    async def _move(self, part: ClaimPart, *, surplus: bool) -> int:
        """Move another owner's blocks off this node. With `surplus`, only excess copies are deleted."""
        move = partial(self._move_found, part, partial(self._find_elsewhere, surplus=surplus), surplus=surplus)
        try:
            return await move()
        except IntegrityError:
            # A holder that has just found its copy damaged says now that it lacks the block, and is sent a new copy.
            return await move()

    async def _move_found(
        self,
        part: ClaimPart,
        find: _Finder,
        *,
        among: Container[BlockId] | None = None,
        surplus: bool = False,
        is_urgent: bool = False,
    ) -> int:
        """Move a claim part's blocks off this node, and return the number of bytes freed.

        A block is deleted once `find` says that other nodes have enough copies, unless another claim needs it here.
        `among` limits the blocks. With `surplus`, nothing is uploaded.
        """
        if surplus and not self._can_notify(part.home):
            return 0
        find_all = partial(find, part, part.sizes if among is None else among)
        async with self._handed_over(part, find_all, send=not surplus, is_urgent=is_urgent) as found:
            free = _blocks_at(part, found.ready) - _blocks_at(part, found.needed)
            parts = [(part, found)]
            # Other claims of the owner may want more copies of the same blocks.
            for digest in await self._storage.segments.parts_sharing(part.digest, sorted(free)):
                other = await self._storage.load_part(digest)
                if surplus and not self._can_notify(other.home):
                    return 0
                sharing = await find(other, free)
                free -= _blocks_at(other, sharing.needed)
                parts.append((other, sharing))
            if free:
                for each, elsewhere in parts:
                    await self._prepare_deletion(
                        each, elsewhere, [index for index, block in enumerate(each.ids) if block in free]
                    )
                claims = [item.claim for each, _ in parts for item in each.items]
                async with self._inheritance.deleting(free):
                    await self._storage.segments.give_up(sorted(free), part.owner, claims)
            return sum(part.sizes[block] for block in free)

    async def find_surplus(
        self, part: ClaimPart, blocks: Set[BlockId], *, hand_over: bool = False
    ) -> tuple[set[BlockId], set[ClaimId]]:
        """Find which of the given blocks may be deleted here, although the owner's other computers also pin them.

        Returns the blocks that those computers do not need on this node, and those computers' claims (pins) on them.

        This node stores all claims of those computers in order to count their copies. Such a claim keeps any block that
        this computer stores with the same content, even if this node was never meant to hold it. A block that
        placement assigns to this node stays, except with `offload_when_full`.

        With `hand_over`, those computers also agree to count without this node. Until it has deleted the blocks, the
        caller must then deny that it holds them. After any failure, the result is empty.
        """
        is_anywhere = self._config.offload_when_full
        find: _Finder = self._find_on_other_hosts if is_anywhere else partial(self._find_elsewhere, surplus=True)
        try:
            free, surveyed = set(await self._store.claimed(sorted(blocks))), list[tuple[ClaimPart, _RemoteCopies]]()
            sharing = await self._storage.segments.parts_sharing(part.digest, sorted(blocks))
            for digest in await self._on_disk(self._state.copies.unknown, sharing):
                other = await self._storage.load_part(digest)
                if not self._peers.members.is_own(other) and self._can_notify(other.home):
                    found = await find(other, free)
                    free -= _blocks_at(other, found.needed)
                    surveyed.append((other, found))
                else:
                    free.difference_update(other.ids)
            for other, found in surveyed if hand_over else ():
                if indexes := [index for index in found.ready if other.ids[index] in free]:
                    await self._prepare_deletion(other, found, indexes)
        except CapsaError as error:
            _log.debug("blocks that another computer claims stay here for now: %s", error.message)
            return set(), set()
        # The survey leaves out released claims, but a retention outlasts the release.
        return free, {item.claim for other, _ in surveyed for item in other.items if not item.retain_until}

    async def _leave_behind(self, part: ClaimPart, departure: Backlog) -> set[int]:
        """Replicate the blocks that a departing node does not delete; return the indexes that still lack copies."""
        async with self._handed_over(part, partial(self._find_left_behind, part)) as found:
            needed = set(found.needed)
            new = [index for index in found.ready if part.ids[index] not in departure.left_behind]
            if new:
                try:
                    await self._prepare_deletion(part, found, new)
                except CapsaError as error:
                    _log.debug("an owner's node still needs this node: %s", error.message)
                    needed.update(new)
            # From now on, no node that leaves as well may rely on this one.
            departure.left_behind |= _blocks_at(part, found.ready)
            departure.left_behind -= _blocks_at(part, needed)
            return needed

    async def _prepare_deletion(self, part: ClaimPart, found: _RemoteCopies, indexes: Sequence[int]) -> None:
        """Prepare to delete blocks: have their other holders read them and take the claim part, and notify the owner.

        Raises if any step fails, in which case the blocks must be kept.
        """
        # The holders have proven only samples so far.
        asked = {index: found.holders.get(index, frozenset()) for index in indexes}
        intact = (await self._survey.prove(part.ids, asked, deep=True, for_deletion=True)).holders
        if any(not intact[index].issuperset(holders) for index, holders in asked.items()):
            raise IntegrityError("Another holder has not proven that its copy is intact.")
        held = defaultdict[NodeId, list[int]](list)
        for index in indexes:
            for node in sorted(found.holders.get(index, frozenset()) - {part.home}):
                held[node].append(index)
        for node, some in held.items():
            await self._sender.share_part(part, node, some)
        if found.counts_home:
            await self._notify_owner_node(part, indexes)
        elif self._inheritance.is_shared(part):
            await self._survey.record(part.digest, {node: HeldBlocks(0, bits_of(some)) for node, some in held.items()})
            await self._notify_other_computers(part, indexes)

    def _can_notify(self, home: NodeId) -> bool:
        """Whether an owner's node is lost, or can be notified that this node is deleting its copies."""
        lost = self._peers.liveness.holders().get(home, HolderStatus.LOST) is HolderStatus.LOST
        return lost or self._peers.links.is_in_contact(home)

    async def _notify_owner_node(self, part: ClaimPart, indexes: Sequence[int]) -> None:
        """Notify the owner's node that blocks will be deleted here. Raises if it objects, as for offloaded blocks."""
        session = await self._peers.links.session(part.home)
        await session.call(GivenUp(part.digest, tuple(indexes)), timeout=self._timing.ask)

    async def _notify_other_computers(self, part: ClaimPart, indexes: Sequence[int]) -> None:
        """Notify the owner's computers that inherited blocks will be deleted here. Each of them counts the copies."""

        async def notify(node: NodeId) -> None:
            with suppress_and_log(CapsaError, reason="That computer's next audit finds out where the copies are."):
                await self._peers.links.ask(node, GivenUp(part.digest, tuple(indexes)))

        online = self._peers.members.other_computers().intersection(self._peers.liveness.present())
        await concurrently(map(notify, sorted(online)))


@contextmanager
def _skipping_on_error() -> Iterator[None]:
    """Log and suppress an error in moving one claim part, so that one unreachable owner does not block the others."""
    try:
        yield
    except CapsaError as error:
        _log.debug("blocks of a claim stay here for now: %s", error.message)


def _size_of_new(part: ClaimPart, indexes: Iterable[int], seen: set[BlockId]) -> int:
    """Return the size of the given blocks that are not in `seen`, and add them, so that shared blocks count once."""
    new = _blocks_at(part, indexes) - seen
    seen |= new
    return sum(part.sizes[block] for block in new)


def _blocks_at(part: ClaimPart, indexes: Iterable[int]) -> set[BlockId]:
    return {part.ids[index] for index in indexes}
