"""Handle requests about the bin (trash): find deleted blocks and old catalog heads, and restore the blocks."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final, TypeAlias
from weakref import WeakValueDictionary

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.catalog.heads import Head
from capsa.core.catalog.old_heads import (
    by_device,
    find_missed,
    find_needed,
    fit_into_reply,
    infer_thinned,
    thinning_interval,
)
from capsa.core.control.catalog import CheckExpiredHeads, ExpiredHeadsChecked, FindOldHeads
from capsa.core.control.claims import (
    BinHolders,
    BinShare,
    BinShares,
    BlockLocations,
    BlocksRestored,
    DescribeBin,
    LocateBlocks,
    RestoreBlocks,
)
from capsa.core.control.status import HoldersReply, NodeHolds
from capsa.core.ids import BlockId, Buffer, ClaimId, NodeId
from capsa.core.messages import LIST_MAX, GetOldHeads, Message, OldHeads, ThinnedHeads
from capsa.errors import CapsaError, IntegrityError, NotFoundError, UnreachableError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.copies.stack import ReplicationStack
from capsa.node.maintenance import Maintenance
from capsa.node.members.node_lists import name_silent
from capsa.node.peer_stack import PeerStack
from capsa.node.targets.keeper import TargetKeeper
from capsa.runtime import concurrently, flat_task_group
from capsa.suppression import log_suppressed

_RECENT_SECONDS: Final = 1.0
_RECENT_MAX: Final = 8
_UPDATE_SECONDS: Final = 2
"""For how long after a target's update its heads count as the state of that time, since times are rounded."""


class _LoadedBlock(Struct, frozen=True):
    """A block's verified content, and whether it had to be downloaded."""

    data: Buffer
    fetched: bool


_Outcome: TypeAlias = _LoadedBlock | NotFoundError | UnreachableError


class _History(Struct, frozen=True):
    """One node's answer to a request for the owner's old catalog heads."""

    heads: Sequence[Head] = ()
    first: int = 0
    """The Unix time at which the node's history begins; 0 if it has none."""
    failure: CapsaError | None = None
    """Why the node's history could not be read."""
    dropped_since: int = 0
    """If the node was dropping heads for lack of space at the requested time, the Unix time when it began; else 0."""
    thinned: Sequence[ThinnedHeads] = ()
    """The deleted heads among which a device's last head before the requested time was."""
    is_thinning_recorded: bool = True
    """Whether `thinned` is complete."""
    missed: Sequence[ThinnedHeads] = ()
    """The heads that may have been signed before the requested time, but reached the node later or never."""


class BinHandlers(Component):
    """Handles the control requests that inspect the bin (trash) and restore data from it."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        replication: ReplicationStack,
        maintenance: Maintenance,
        targets: TargetKeeper,
    ) -> None:
        super().__init__(context)
        self._targets = targets
        self._collector = maintenance.collector
        self._store = self._storage.store
        self._members = peers.members
        self._links = peers.links
        self._fetcher = replication.fetcher
        self._returning = replication.replicator.returning
        self._recent: dict[BlockId, Buffer] = {}
        self._block_locks = WeakValueDictionary[BlockId, asyncio.Lock]()
        self.handlers: Handlers = {
            LocateBlocks: self._whereabouts,
            BinHolders: self._holders,
            RestoreBlocks: self._restore_blocks,
            DescribeBin: self._describe,
            FindOldHeads: self._find_old_heads,
            CheckExpiredHeads: self._check_past,
        }

    async def _whereabouts(self, session: Session, message: LocateBlocks, payload: memoryview) -> Answer:
        blocks = [BlockId(block) for block in message.ids]
        since = await self._store.binned_since(blocks)
        missing = list(dict.fromkeys(await self._store.missing(blocks)))
        asked = self._members.others() if missing else []
        answers = await self._fetcher.find(dict.fromkeys(asked, missing))
        gone, found = set(missing), set[BlockId]().union(*answers.values())
        binned = tuple(index for index, block in enumerate(blocks) if block in since)
        return BlockLocations(
            here=tuple(index for index, block in enumerate(blocks) if block not in gone),
            binned=binned,
            since=tuple(max(0, since[blocks[index]]) for index in binned),
            elsewhere=tuple(index for index, block in enumerate(blocks) if block in found),
            silent=len(asked) - len(answers),
            bin_seconds=int(self._timing.bin_for(is_own=True)),
            silent_nodes=name_silent(self._members, answers) if missing else (),
        ), ()

    async def _describe(self, session: Session, message: DescribeBin, payload: memoryview) -> Answer:
        shares = []
        for owner, size, latest in (await self._storage.segments.bin_shares())[:LIST_MAX]:
            until = max(0, latest) + int(self._timing.bin_for(is_own=owner == self._config.owner))
            shares.append(BinShare(owner, self._members.name_of(owner), size, until))
        return BinShares(tuple(shares), await self._collector.measure_unconfirmed_retention()), ()

    async def _find_old_heads(self, session: Session, message: FindOldHeads, payload: memoryview) -> Answer:
        """Collect the owner's catalog heads from before a given time, from reachable nodes and targets.

        The owner's other computers are believed only if no other member has any history, because one may be stolen.
        If no head is found, and the local history is unreadable, this fails instead of reporting an empty history.
        """
        me, owner_of = self._config.node, self._members.roster.owner_of
        nodes = [node for node in (me, *self._links.within_reach()) if not message.nodes or node in message.nodes]
        answers = await concurrently(self._ask_heads(one, message.before) for one in nodes)
        told = {
            node: replace(one, heads=[head for head in one.heads if head.digest not in message.without])
            for node, one in zip(nodes, answers, strict=True)
        }
        if any(one.first for node, one in told.items() if owner_of(node) != self._config.owner):
            told = {node: one for node, one in told.items() if node == me or owner_of(node) != self._config.owner}
        on_targets = await self._targets.complete_heads(message.before) if not message.nodes else ()
        devices = by_device([*on_targets, *(head for one in told.values() for head in one.heads)])
        if not devices and me in told and (failure := told[me].failure):
            raise _unreadable_history(failure)
        first = min((one.first for one in told.values() if one.first), default=0)
        dropped_since = min((one.dropped_since for one in told.values() if one.dropped_since), default=0)
        thinned = await self._find_thinned(told, on_targets, message.before)
        return OldHeads(
            fit_into_reply([head.signed for head in heads] for heads in devices),
            first,
            dropped_since,
            thinned=tuple(thinned[:LIST_MAX]),
            is_thinning_recorded=True,
        ), ()

    async def _find_thinned(
        self, told: Mapping[NodeId, _History], on_targets: Sequence[Head], before: int
    ) -> list[ThinnedHeads]:
        """Return the thinned or missed heads that are needed for the state before a Unix time, and that no node has."""
        old = [*on_targets, *(head for one in told.values() for head in one.heads)]
        thinned = [heads for one in told.values() for heads in one.thinned]
        interval = thinning_interval(before, now=self._clock.now())
        if before > interval.start and any(one.first and not one.is_thinning_recorded for one in told.values()):
            answers = await concurrently(self._ask_heads(node, interval.stop) for node in told)
            thinned += infer_thinned(old, (head for one in answers for head in one.heads), interval)
        needed = find_needed(thinned, old, before)
        needed += find_missed(((one.heads, one.missed) for one in told.values()), old, before)
        if needed and on_targets:
            # A target keeps its last complete update, whose time a recovery suggests, even if the nodes thin it out.
            earlier = await self._targets.complete_heads(before - _UPDATE_SECONDS)
            exact = {head.device for head in on_targets if head not in earlier}
            return [one for one in needed if one.device not in exact]
        return needed

    async def _check_past(self, session: Session, message: CheckExpiredHeads, payload: memoryview) -> Answer:
        """Answer whether the catalog's state at a time beyond the bin's retention period is still reliably known.

        Only the computers that wrote the catalogs, and the backup targets, can confirm that. Any other node may have
        been offline while later states were published and expired.
        """
        me = self._config.node
        nodes = [me, *(node for node in self._links.within_reach() if not message.nodes or node in message.nodes)]
        answers = await concurrently(self._ask_heads(node, message.before) for node in nodes)
        known = {
            node: {head.device for head in history.heads}
            for node, history in zip(nodes, answers, strict=True)
            if 0 < history.first <= message.ripe
        }
        devices = set[NodeId]().union(*known.values())
        # A node that knows fewer devices than another has already discarded some catalog heads of that time.
        if any(some != devices for some in known.values()):
            return ExpiredHeadsChecked(False), ()
        kept = [True] if devices and devices <= known.keys() else []
        if not message.nodes:
            kept += await self._targets.check_history_reaches(message.before, message.ripe)
        return ExpiredHeadsChecked(bool(kept) and all(kept)), ()

    async def _ask_heads(self, node: NodeId, before: int) -> _History:
        """Return the owner's old catalog heads that a node keeps; none if it fails or does not support the request."""
        owner, now = self._config.owner, self._clock.now()
        try:
            reply: Message
            if node == self._config.node:
                reply = await self._on_disk(self._state.old_heads.reply, owner, before)
            else:
                reply = await self._links.ask(node, GetOldHeads(before))
            heads = [Head.parse(signed, self._config.network) for signed in reply.heads]
        except CapsaError as error:
            log_suppressed(error, reason="Other nodes and the targets may have the catalog's history.")
            return _History(failure=error)
        own, first = [head for head in heads if head.owner == owner], min(reply.first, max(1, int(now)))
        return _History(
            own,
            first,
            dropped_since=reply.dropped_since if reply.dropped_since < before else 0,
            thinned=reply.thinned,
            is_thinning_recorded=reply.is_thinning_recorded,
            missed=reply.missed,
        )

    async def _holders(self, session: Session, message: BinHolders, payload: memoryview) -> Answer:
        """Report which nodes have the given deleted blocks.

        Nodes give no proofs for their bins, so this is unverified.
        """
        blocks = [BlockId(block) for block in message.ids]
        held = await self._fetcher.find(dict.fromkeys(self._links.within_reach(), blocks))
        held[self._config.node] = {*await self._store.claimed(blocks), *await self._storage.segments.retained(blocks)}
        places = {node: tuple(i for i, block in enumerate(blocks) if block in has) for node, has in held.items() if has}
        lines = tuple(NodeHolds(*line) for line in places.items())
        return HoldersReply(lines, silent=name_silent(self._members, held)), ()

    async def _restore_blocks(self, session: Session, message: RestoreBlocks, payload: memoryview) -> Answer:
        blocks = [BlockId(block) for block in message.ids]
        if message.claim not in self._returning:
            self._returning.append(message.claim)
        async with flat_task_group() as group:
            tasks = {block: group.create_task(self._load_block_cached(block)) for block in dict.fromkeys(blocks)}
        outcomes = {block: task.result() for block, task in tasks.items()}
        had = {block: one for block, one in outcomes.items() if isinstance(one, _LoadedBlock)}
        # Local blocks are passed with their content too, so that any that were deleted meanwhile are stored again.
        if had:
            # All blocks were verified when they were loaded. If none has to be written, the store's hash check is
            # bypassed.
            store = self._store if await self._store.missing(list(had)) else self._storage.segments
            await store.put(ClaimId(message.claim), [(block, one.data) for block, one in had.items()])
        return BlocksRestored(
            sizes=tuple(len(had[block].data) if block in had else 0 for block in blocks),
            lost=tuple(index for index, block in enumerate(blocks) if isinstance(outcomes[block], NotFoundError)),
            fetched=tuple(index for index, block in enumerate(blocks) if block in had and had[block].fetched),
        ), ()

    async def _load_block_cached(self, block: BlockId) -> _Outcome:
        """Read or download a block through a short-lived cache, as every file in a pack requests the same block."""
        async with self._block_locks.setdefault(block, asyncio.Lock()):
            if (data := self._recent.get(block)) is not None:
                return _LoadedBlock(data, fetched=False)
            if isinstance(outcome := await self._load_block(block), _LoadedBlock):
                self._recent = dict([*self._recent.items(), (block, outcome.data)][-_RECENT_MAX:])
                asyncio.get_running_loop().call_later(_RECENT_SECONDS, lambda: self._recent.pop(block, None))
            return outcome

    async def _load_block(self, block: BlockId) -> _Outcome:
        """Read a block here if it is intact, else from a node that has it."""
        try:
            return _LoadedBlock(await self._store.get(block), fetched=False)
        except IntegrityError, NotFoundError:
            pass
        try:
            return _LoadedBlock(await self._fetcher.fetch_remote(block), fetched=True)
        except (NotFoundError, UnreachableError) as error:
            return error


def _unreadable_history(failure: CapsaError) -> CapsaError:
    """Return the error that tells the owner why this computer's history of the catalog cannot be used."""
    if not isinstance(failure, IntegrityError):
        return failure
    return IntegrityError(
        "This computer's history of the catalog is damaged.",
        "Check its disk, and try another time or a snapshot. If you have other computers, switch them on.",
    )
