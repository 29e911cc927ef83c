"""Offload this node's files: delete their local copies once other nodes hold all the wanted copies.

A block is deleted only after the wanted number of nodes have just read all of it, and proven that. Before that, its
claims are recorded as offloaded (`capsa.node.state.offloaded`), so that any later remote loss is repaired remotely. If
the node crashes in between, it deletes the blocks at its next start.

An offloaded claim needs one extra remote copy. A claim that is stored *without a local copy* does not. Its blocks stay
on this disk until their copies are proven, and are not downloaded again when copies are missing, because they may not
fit. Its holders need not be online together: one must prove a block when it is deleted, and recent proofs count for the
others. An under-replicated block is staged on this disk between the times at which two holders are online.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Mapping, Sequence, Set
from contextlib import suppress
from typing import Final, Protocol

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart, is_page_claim
from capsa.core.copies import offload
from capsa.core.copies.holder_status import SILENT
from capsa.core.copies.offload import Offload, OffloadReply, OffloadStep, freed_blocks, strictest
from capsa.core.copies.overflow import plan_replacement
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.store.free_space import Margin
from capsa.errors import CapsaError, IntegrityError, NotFoundError, RefusedError, UnreachableError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.blocks.placement import Placement
from capsa.node.context import Component, NodeContext
from capsa.node.copies.audit import Auditor
from capsa.node.copies.inheritance import Inheritance
from capsa.node.copies.rebalancer import Rebalancer
from capsa.node.copies.replicator import Replicator
from capsa.node.copies.survey import Findings, Survey
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.copies import PartRange
from capsa.node.state.tables import EMPTIED, REFILLING
from capsa.runtime import TaskGroup

_log = logging.getLogger(__name__)
_STEP_SECONDS: Final = 300.0
"""The time limit for one offload request. After it the node replies, and the command asks again to continue."""
_FETCHED_AT_ONCE: Final = 8
_DELETED_AT_ONCE: Final = 64
"""The number of blocks that holders read before these are deleted, so that each request progresses with slow disks."""
_NOT_GIVEN: Final = (NotFoundError, UnreachableError)


class TargetsAsHolders(Protocol):
    """The interface through which blocks are offloaded to backup targets while the network has no other node."""

    @property
    def replace_holders(self) -> bool: ...

    async def evict(self, part: ClaimPart, claims: Set[ClaimId]) -> set[ClaimId]:
        """Free local space by moving the files with the given claim ids to backup targets.

        This handles the blocks listed in `part`. Returns the claims that still have blocks in the local store.
        """
        ...


class Offloader(Component):
    """Deletes the local copies of this node's files once they are safe elsewhere, and restores them when needed."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        placement: Placement,
        survey: Survey,
        fetcher: Fetcher,
        replicator: Replicator,
        auditor: Auditor,
        rebalancer: Rebalancer,
        inheritance: Inheritance,
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._segments = context.storage.segments
        self._copies = self._state.copies
        self._offloaded = self._state.offloaded
        self._liveness = peers.liveness
        self._members = peers.members
        self._placement = placement
        self._survey = survey
        self._fetcher = fetcher
        self._replicator = replicator
        self._auditor = auditor
        self._rebalancer = rebalancer
        self._inheritance = inheritance
        failure = "offloaded files lack copies, and cannot be fetched back"
        # The first review is delayed, so that connections to the other nodes exist by then.
        self._worker = PeriodicWorker(self._review, pause=self._timing.mend, log=_log, failure=failure)
        self._visits = PeriodicWorker(
            self._resume_for_online_holders,
            pause=self._timing.replicate,
            log=_log,
            failure="dropping local copies postponed",
        )
        self._unproven = set[bytes]()
        """The digests of the claim parts whose local blocks cannot be deleted until more holders have proven them."""
        self._reviewed: dict[bytes, dict[NodeId, int]] = {}
        """Which online nodes held which blocks at the last check, so that offloading is retried only after a change.

        The keys are the digests of claim parts (lists of blocks), and each node has a bitmask of those blocks.
        """
        self._shared_parts = set[bytes]()
        """The inherited claim parts whose blocks a cluster shares. Only their first review after a start finds work."""
        self._present_holders: dict[NodeId, int] = {}
        self._staged_sizes: dict[bytes, int] = {}
        """For each claim part, the bytes that are staged locally until an offline node returns to receive a copy."""
        self._lock = context.storage.offloading
        self._relied_on: bytes = b""
        """The digest of the claim part (list of blocks) whose local copies are being given up now; empty if none.

        Other nodes may not delete their copies of these blocks meanwhile.
        """
        self.pending_deletion = frozenset[BlockId]()
        """Blocks that may be about to be deleted here: another computer of the owner must not rely on them now."""
        self.targets: TargetsAsHolders | None = None
        self.handlers: Handlers = {Offload: self._offload, offload.TellRoom: self._tell_room}

    async def run(self) -> None:
        """Delete leftover local copies of offloaded files, and fetch back under-replicated ones, until cancelled.

        Leftovers come from an interrupted process, or from a rebuilt index that found the blocks again.
        """
        async with TaskGroup() as group:
            group.create_task(self._visits.run())
            await self._worker.run()

    async def _review(self) -> None:
        self._worker.pause = self._timing.collect
        try:
            parts = await self._on_disk(self._offloaded.parts)
            self._shared_parts.intersection_update(() if self._offloaded.drops_local_copies else parts)
            for digest in parts:
                if digest not in self._shared_parts:
                    await self._review_part(digest)
        except CapsaError as error:
            _log.warning("offloaded files are still on this disk: %s", error.message)
        await self._fetch_back_under_replicated()

    async def _review_part(self, digest: bytes) -> None:
        self._unproven.discard(digest)
        # A damaged claim part is skipped, because it is fetched again from other nodes.
        with suppress(IntegrityError, NotFoundError):
            part = await self._storage.load_part(digest)
            await self._stage_for_offline_nodes(part)
            if self._inheritance.is_shared(part):
                await self._inheritance.record_local_share(part)
                self._shared_parts.add(digest)
            async with self._lock:
                if self._offloaded.drops_local_copies:
                    await self._drop_local_copies(part)
                await self._free(part, spares_share=True)

    async def _resume_for_online_holders(self) -> None:
        """Resume offloading as soon as a holder comes online or receives blocks, as it may leave again soon."""
        if not self._offloaded.drops_local_copies:
            return
        present = self._liveness.present()
        holders = {
            node: count for node, count in (await self._on_disk(self._copies.holders)).items() if node in present
        }
        if holders == self._present_holders:
            return
        due = self._unproven.union(await self._on_disk(self._copies.under_replicated_parts))
        due.intersection_update(await self._on_disk(self._offloaded.parts))
        self._staged_sizes = {digest: size for digest, size in self._staged_sizes.items() if digest in due}
        reviewed = {}
        for digest in sorted(due):
            held = await self._on_disk(self._copies.held, digest)
            reviewed[digest] = {node: bits for node, bits in held.items() if node in present}
            if reviewed[digest] and reviewed[digest] != self._reviewed.get(digest):
                await self._review_part(digest)
        self._reviewed, self._present_holders = reviewed, holders

    async def _stage_for_offline_nodes(self, part: ClaimPart) -> None:
        """Temporarily download under-replicated blocks whose missing copy only a currently offline node can store.

        This applies to files without a local copy. The replicator uploads the blocks when that node returns. Together,
        such blocks use at most half of the spare disk space.
        """
        self._staged_sizes.pop(part.digest, None)
        without_local_copy, recent = (
            await self._replicator.claims_without_local_copy(part.digest),
            self._liveness.seen_within(offload.PROOF_SECONDS),
        )
        present, takers = set(self._liveness.present()), self._placement.takers()
        expected = {
            node for node in recent - present if (one := self._members.record(node)) and one.capacity and not one.full
        }
        if not without_local_copy or not expected:
            return
        held, missing = await self._on_disk(self._copies.held, part.digest), set(await self._store.missing(part.ids))
        wanted: dict[BlockId, ClaimId] = {}
        for index, (block, _, item) in enumerate(part.blocks):
            holders = {node for node, bits in held.items() if node in recent and bits >> index & 1}
            is_short = item.claim in without_local_copy and len(holders | (takers & present)) < item.copies
            if is_short and expected - holders and (holders & present or block not in missing):
                wanted[block] = item.claim
        self._staged_sizes[part.digest] = sum(part.sizes[block] for block in wanted.keys() - missing)
        space, chosen = (await self._store.room_to_spare() - sum(self._staged_sizes.values())) // 2, []
        for block, claim in wanted.items():
            if block in missing and (space := space - part.sizes[block]) >= 0:
                chosen.append((block, claim))
                self._staged_sizes[part.digest] += part.sizes[block]
        if chosen:
            await self._fetcher.fetch_into(self._store, chosen, at_once=_FETCHED_AT_ONCE, skipping=_NOT_GIVEN)
            self._replicator.check([part.digest])

    async def _fetch_back_under_replicated(self) -> None:
        """Restore the local copies of under-replicated offloaded files, if no node accepts their missing copies."""
        short = set[ClaimId]()
        parts = await self._on_disk(self._offloaded.parts)
        for digest in parts:
            if self._replicator.is_repair_stuck(digest):
                lacking = await self._on_disk(self._copies.under_replicated_claims, digest)
                offloaded = await self._on_disk(self._offloaded.of_part, digest)
                absent = await self._on_disk(self._offloaded.never_here, digest)
                short |= (offloaded - absent) & set(lacking)
        for digest in parts if short else ():
            async with self._lock:
                if claims := short & await self._on_disk(self._offloaded.of_part, digest):
                    # Unreachable blocks are fetched in a later review, when their holders are back.
                    with suppress(UnreachableError):
                        await self._fetch_back(await self._storage.load_part(digest), claims)
                        _log.info("offloaded blocks are kept locally again: too few other nodes have them")

    # --- for a disk that runs full

    async def hand_over(self, part: ClaimPart, receivers: Set[NodeId]) -> None:
        """Offload the files of one of this node's claim parts to `receivers`, as far as they can take them."""
        if not receivers or self._replicator.is_replicating(part.digest):
            return
        async with self._lock:
            if not (claims := await self._find_movable(part, receivers)):
                return
            await self._replicator.replicate_further(part, claims, receivers)
            # An upload may have failed, and left a block with enough copies but without its zone.
            claims &= await self._find_movable(part, receivers=set())
            await self._mark_offloaded(part, claims - await self._on_disk(self._offloaded.of_part, part.digest))
            await self._free(part)

    async def _find_movable(self, part: ClaimPart, receivers: Set[NodeId]) -> set[ClaimId]:
        """Return the claims whose offloading would free space, and whose local copy `receivers` can replace.

        This goes by the receipts, and only selects what to try. Catalog pages, unfinished puts, and files that want no
        remote copies stay. So do files that drop their local copy anyway.
        """
        claims = {one.claim for one in await self._on_disk(self._copies.claims_of, part.digest) if one.copies}
        claims -= {*filter(is_page_claim, claims), *await self._on_disk(self._state.claims.unfinished)}
        claims -= (await self._dropping(sorted(claims))).keys()
        large = freed_blocks(part, claims, self._config.page_size).keys()
        here = large - set(await self._store.missing(list(large)))
        movable = {item.claim for item in part.items if item.claim in claims and not here.isdisjoint(item.ids)}
        held, present = await self._on_disk(self._copies.held, part.digest), set(self._liveness.present())
        rule, ranked = self._placement.zone_rule(self._config.node, self._liveness.holders()), sorted(receivers)
        for index, (_, _, item) in enumerate(part.blocks):
            if item.claim in movable:
                holders = {node for node, bits in held.items() if node in present and bits >> index & 1}
                if (
                    plan_replacement(_offloaded(part, index), holders, ranked, rule, leaving_zone=rule.home_zone)
                    is None
                ):
                    movable.discard(item.claim)
        return movable

    # --- for commands

    async def _tell_room(self, session: Session, message: offload.TellRoom, payload: memoryview) -> Answer:
        room, without_local_copy = await self._store.room_to_spare(Margin.FULL), await self._dropping(message.claims)
        if self.targets is None or not self.targets.replace_holders:
            return offload.RoomReply(room, len(self._placement.takers()), bool(without_local_copy)), ()
        return offload.RoomReply(room, 0, await self._has_left_for_targets(message.claims), to_targets=True), ()

    async def _has_left_for_targets(self, claims: Sequence[bytes]) -> bool:
        """Whether data of the files with the given claim ids was moved from the local store to backup targets.

        Only their first claim part (batch of blocks) is examined.
        """
        for digest in (await self._on_disk(self._copies.parts_with, claims))[:1] if claims else ():
            if part := await self._storage.readable_part(digest):
                blocks = [block for block, _, item in part.blocks if item.claim in claims]
                return bool(await self._storage.tier.places.find(blocks))
        return False

    async def _offload(self, session: Session, message: Offload, payload: memoryview) -> Answer:
        ranges = await self._on_disk(self._copies.ranges, message.claims, message.part, 0, LIST_MAX)
        if not ranges:
            freed = (
                await self._store.compact() if message.step in (OffloadStep.FREE, OffloadStep.DROP_LOCAL_COPY) else 0
            )
            if message.step is OffloadStep.DROP_LOCAL_COPY and not freed:
                await self._segments.seal_above(offload.window_size(await self._store.room_to_spare(Margin.FULL)) // 2)
            return OffloadReply(message.part if freed else 0), ()
        number, digest = ranges[0].part, ranges[0].digest
        ranges = [one for one in ranges if one.part == number]
        part, claims = await self._storage.load_part(digest), {one.blocks.claim for one in ranges}
        size = sum(freed_blocks(part, claims, self._config.page_size).values())
        try:
            if (
                message.step is OffloadStep.DROP_LOCAL_COPY
                and self.targets is not None
                and self.targets.replace_holders
            ):
                async with asyncio.timeout(_STEP_SECONDS):
                    left = await self.targets.evict(part, claims)
                short = tuple(place for place, claim in enumerate(message.claims) if claim in left)
                return OffloadReply(number + 1, size, short=short), ()
            async with asyncio.timeout(_STEP_SECONDS), self._lock:
                match message.step:
                    case OffloadStep.SPREAD:
                        found = await self._spread(part, ranges)
                        return self._reply(message, number + 1, size, found, part), ()
                    case OffloadStep.FREE:
                        freed, found = await self._free(part)
                        return self._reply(message, number + 1, size, found, part, freed), ()
                    case OffloadStep.RETURN:
                        await self._fetch_back(part, claims)
                        return OffloadReply(number + 1, size), ()
                    case OffloadStep.DROP_LOCAL_COPY:
                        statuses = self._liveness.holders()
                        await self._on_disk(self._offloaded.begin_dropping, part, claims, frozenset(), statuses)
                        found = await self._drop_local_copies(part)
                        return self._reply(message, number + 1, size, found, part, (await self._free(part))[0]), ()
        except TimeoutError:
            return OffloadReply(number), ()

    def _reply(
        self,
        message: Offload,
        next_part: int,
        size: int,
        found: Mapping[int, int],
        part: ClaimPart,
        freed: int = 0,
    ) -> OffloadReply:
        """Build the reply to a request to delete local copies, which says which files have too few remote copies.

        `found` maps the index in `part` of each under-replicated block to its number of proven copies. `next_part` is
        the cursor for the next request, and `size` and `freed` are the bytes processed and deleted.
        """
        places = {claim: place for place, claim in enumerate(message.claims)}
        short = {places[item.claim] for index in found if (item := part.blocks[index][2]).claim in places}
        without_local_copy = set(message.claims) if message.step is OffloadStep.DROP_LOCAL_COPY else set()
        worst = min(found, key=lambda index: found[index] - _offloaded(part, index).wanted, default=None)
        offline = [node for node, status in self._liveness.holders().items() if status in SILENT]
        return OffloadReply(
            next_part,
            size,
            freed,
            tuple(sorted(short)),
            durable=0 if worst is None else found[worst],
            wanted=0 if worst is None else _offloaded(part, worst, without_local_copy).wanted,
            away=tuple(self._liveness.away(offline)) if short else (),
        )

    async def _spread(self, part: ClaimPart, ranges: Sequence[PartRange]) -> dict[int, int]:
        """Make the remote copies that files need before their local copy can be deleted.

        `ranges` selects the files' blocks in the list `part`. Files whose copies are proven are marked as offloaded.
        Returns the number of proven copies of each block that still has too few, by its index in that list.
        """
        wanted = {one.blocks.claim for one in ranges if not one.blocks.offloaded}
        if not wanted:
            return {}
        await self._replicator.replicate_further(part, wanted)
        return await self._mark_offloaded(part, wanted)

    async def _mark_offloaded(self, part: ClaimPart, wanted: set[ClaimId]) -> dict[int, int]:
        """Mark those of the given claims as offloaded whose copies other nodes prove. The result is as in `_spread`."""
        indexes = [index for index, (_, _, item) in enumerate(part.blocks) if item.claim in wanted]
        self._relied_on = part.digest
        try:
            proven = await self._prove(part, indexes)
            short = {index: proven[index] for index in indexes if not _offloaded(part, index).may_drop(proven[index])}
            ready = wanted - {part.blocks[index][2].claim for index in short}
            sizes = offload.freed_sizes(part, ready, self._config.page_size)
            await self._on_disk(self._offloaded.add, part.digest, sizes, self._liveness.holders())
        finally:
            self._relied_on = b""
        return short

    async def _drop_local_copies(self, part: ClaimPart) -> dict[int, int]:
        """Mark files that are to keep no local copy as stored only remotely, once their holders prove enough copies.

        This handles the blocks listed in `part`, and deletes none yet. Returns the number of proven copies of each
        block that still has too few, by its index in that list.
        """
        if not (waiting := await self._on_disk(self._offloaded.waiting, part.digest)):
            return {}
        goals = {index: item.copies for index, (_, _, item) in enumerate(part.blocks) if item.claim in waiting}
        proven = await self._prove(part, list(goals), drop_goals=goals)
        short = {
            index: nodes for index, nodes in proven.items() if not _offloaded(part, index, waiting).may_drop(nodes)
        }
        ready = waiting - {part.blocks[index][2].claim for index in short}
        await self._on_disk(self._offloaded.end_waiting, part.digest, ready, self._liveness.holders())
        # Small files arrived in batches that are pending under one claim, which would keep their blocks on this disk.
        await self._segments.settle_pending()
        return short

    async def _free(self, part: ClaimPart, *, spares_share: bool = False) -> tuple[int, dict[int, int]]:
        """Delete the local blocks of files that are to be kept only on other nodes, if those prove enough copies.

        This handles the blocks listed in `part`, and spares those that other files need locally. Returns the bytes
        freed, and the number of proven copies of each block that has too few, by its index in that list.

        `spares_share` keeps this node's share of a revoked computer's blocks, which are no leftovers.
        """
        claims = await self._on_disk(self._offloaded.of_part, part.digest)
        sizes = freed_blocks(part, claims, self._config.page_size)
        sizes |= freed_blocks(
            part, await self._replicator.claims_without_local_copy(part.digest), offload.TINY_SIZE_MAX
        )
        kept_by = await self._segments.claims_on(list(sizes), self._config.owner)
        if spares_share:
            share = await self._inheritance.find_in_share(list(kept_by))
            kept_by = {block: kept_by[block] for block in kept_by if block not in share}
        wanted, keeping = await self._unneeded(kept_by, waiting=True)
        shared = await self._find_shared(part, {block: kept_by[block] for block in kept_by if block not in wanted})
        wanted |= shared
        if not wanted:
            return 0, {}
        indexes = [index for index, block in enumerate(part.ids) if block in wanted]
        self._relied_on, self.pending_deletion = part.digest, frozenset(wanted)
        try:
            goals = {
                index: goal.before_drop for index in indexes if (goal := wanted[part.ids[index]]).without_local_copy
            }
            inherited = await self._find_inherited(part, {part.ids[index] for index in goals})
            proven = await self._prove(part, indexes, drop_goals=goals, inherited=inherited)
            # Claims that were released, or want fewer copies, have fewer receipts for the same block.
            indexes.sort(key=lambda index: (proven[index], part.blocks[index][2].claim in claims))
            places = {part.ids[index]: index for index in indexes}
            # The samples only select the candidates, because blocks that must stay are asked about again and again.
            candidates = [index for block, index in places.items() if wanted[block].may_drop(proven[index])]
            freed = 0
            for some in batched(candidates, _DELETED_AT_ONCE):
                their_goals = {index: goals[index] for index in some if index in goals}
                proven |= await self._prove(part, some, drop_goals=their_goals, inherited=inherited, deep=True)
                free = [part.ids[index] for index in some if wanted[part.ids[index]].may_drop(proven[index])]
                if asked := shared.keys() & free:
                    agreed, their_claims = await self._rebalancer.find_surplus(part, asked, hand_over=True)
                    free = [block for block in free if block in agreed or block not in asked]
                    keeping |= their_claims
                async with self._inheritance.deleting(set(free)):
                    await self._segments.give_up(free, self._config.owner, sorted(keeping))
                freed += sum(sizes[block] for block in free)
        finally:
            self._relied_on, self.pending_deletion = b"", frozenset()
        short = {index: proven[index] for block, index in places.items() if not wanted[block].may_drop(proven[index])}
        return freed, short

    async def _find_inherited(self, part: ClaimPart, blocks: Set[BlockId]) -> set[BlockId]:
        """Return those of `blocks` that a revoked computer had stored, if the owner has another computer left.

        Each remaining computer looks after such blocks as its own. `part` is a signed list that has all of `blocks`.
        """
        if not (blocks and self._members.revoked_devices() and self._members.other_computers()):
            return set()
        found = set[BlockId]()
        for digest in (part.digest, *await self._segments.parts_sharing(part.digest, sorted(blocks))):
            if (sharing := await self._storage.readable_part(digest)) and self._members.is_inherited(sharing):
                found.update(block for block in sharing.ids if block in blocks)
        return found

    async def _find_shared(self, part: ClaimPart, kept_by: Mapping[BlockId, Set[ClaimId]]) -> dict[BlockId, Redundancy]:
        """Find the blocks that remain on this disk only for the owner's other computers, which have enough copies.

        `kept_by` maps each candidate to the claims (requests to keep it). Returns each block with the redundancy that
        it needs before it may be deleted here.
        """
        if not kept_by or all(head.device == self._config.node for head in self._members.own_heads()):
            return {}
        surplus, their_claims = await self._rebalancer.find_surplus(part, kept_by.keys())
        return (await self._unneeded({one: kept_by[one] - their_claims for one in sorted(surplus)}, waiting=True))[0]

    async def _unneeded(
        self, kept_by: Mapping[BlockId, Set[ClaimId]], *, waiting: bool = False
    ) -> tuple[dict[BlockId, Redundancy], set[ClaimId]]:
        """Find the blocks that need no local copy, because all files that use them are offloaded to other nodes.

        `kept_by` maps each block to the claim ids of those files. If `waiting` is true, files that still wait to lose
        their local copy count as offloaded too. Returns the blocks with their wanted redundancy, and the offloaded
        claims.
        """
        claims = sorted(set[ClaimId]().union(*kept_by.values()))
        whole = await self._on_disk(self._offloaded.whole, claims)
        whole |= await self._dropping(claims) if waiting else {}
        found = {block: wanted for block, some in kept_by.items() if (wanted := strictest(some, whole)) is not None}
        return found, set(whole)

    async def _dropping(self, claims: Sequence[bytes]) -> dict[ClaimId, Redundancy]:
        return await self._on_disk(self._offloaded.dropping, claims) if self._offloaded.drops_local_copies else {}

    async def blocks_without_local_copy(self, blocks: Sequence[BlockId]) -> set[BlockId]:
        """Return the given blocks whose claims have no local copy by design, or are waiting to drop it."""
        if not blocks or not self._offloaded.drops_local_copies:
            return set()
        covering = await self._segments.covering(blocks, self._config.owner)
        dropping = await self._dropping(sorted({claim for _, claim in covering}))
        return {block for block, claim in covering if claim in dropping}

    async def follow(self, part: ClaimPart, absent: Set[ClaimId]) -> set[ClaimId]:
        """Let a new snapshot or moved file do without a local copy, if the data that it refers to has none.

        `part` has the new claims (requests to keep blocks), and `absent` those whose blocks are not stored locally.
        Returns the claims in `absent` that now need no local copy.
        """
        without_local_copy = await self.blocks_without_local_copy(part.ids)
        claims = {item.claim for item in part.items if item.copies and offload.is_copy_of(item.ids, without_local_copy)}
        if claims:
            await self._on_disk(self._offloaded.expect_dropping, part, claims, absent, self._liveness.holders())
        return claims & set(absent)

    async def complete(self, part: ClaimPart, missing: Sequence[BlockId]) -> bool:
        """Download blocks whose local copies were dropped while a put relied on them; return whether all arrived.

        Nothing is downloaded if any block in `missing` is absent for another reason.
        """
        if not (without_local_copy := await self.blocks_without_local_copy(missing)).issuperset(missing):
            return False
        blocks = [(block, item.claim) for block, _, item in part.blocks if block in without_local_copy]
        return not await self._fetcher.fetch_into(self._store, blocks, at_once=_FETCHED_AT_ONCE, skipping=_NOT_GIVEN)

    async def take_back(self, part: ClaimPart, claims: set[ClaimId]) -> None:
        """Download the files with the given claim ids back to the local store, if they are kept only on other nodes.

        This handles the blocks listed in `part`.
        """
        async with self._lock:
            if offloaded := claims & await self._on_disk(self._offloaded.of_part, part.digest):
                await self._fetch_back(part, offloaded)

    async def _fetch_back(self, part: ClaimPart, claims: Collection[ClaimId]) -> None:
        blocks = [(block, item.claim) for block, _, item in part.blocks if item.claim in claims]
        # The segments are asked directly, so that blocks which are only on targets count as missing too.
        missing = set(await self._segments.missing([block for block, _ in blocks]))
        wanted = [one for one in blocks if one[0] in missing]
        if errors := await self._fetcher.fetch_into(self._store, wanted, at_once=_FETCHED_AT_ONCE, skipping=_NOT_GIVEN):
            raise errors[0]
        await self._storage.tier.places.remove_blocks({block for block, _ in blocks})
        statuses = self._liveness.holders()
        await self._on_disk(self._offloaded.remove, part.digest, sorted(claims), statuses)

    # --- for the repair of the local store

    async def without_unneeded(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Filter a list of damaged blocks, removing the offloaded ones, whose local copies need no repair."""
        unneeded: set[BlockId] = set()
        for some in batched(blocks, LIST_MAX):
            kept_by = await self._segments.claims_on(some, self._config.owner)
            offloaded, _ = await self._unneeded(kept_by)
            unneeded |= offloaded.keys() - await self._inheritance.find_in_share(list(offloaded))
        return [block for block in blocks if block not in unneeded]

    # --- for other nodes

    async def given_up(self, node: NodeId, digest: bytes, indexes: Sequence[int]) -> None:
        """Handle another node's request for permission to delete its copies of some of this node's blocks.

        The blocks are those at `indexes` in the claim part (list of blocks) with the given digest. Raises
        `RefusedError` if blocks without a local copy would have too few copies. The holder may ask again later, when
        another node has received a replacement copy, or when a lost local store has been refilled.
        """
        refused = RefusedError("Too few other nodes have these blocks, which have no local copy.", "Ask again later.")
        if digest == self._relied_on or await self._on_disk(self._state.value, REFILLING) == EMPTIED:
            raise refused
        claims = await self._on_disk(self._offloaded.of_part, digest)
        if not claims:
            await self._auditor.given_up(node, digest, indexes)
            return
        if (part := await self._storage.readable_part(digest)) is None:
            raise refused
        if self._inheritance.is_shared(part):
            # The holder does not ask for permission. It has proven the other copies, which may include this node's.
            await self._inheritance.record_local_share(part)
            await self._auditor.given_up(node, digest, indexes)
            return
        needed = [i for i in indexes if i < len(part.blocks) and part.blocks[i][2].claim in claims]
        held, takers = await self._on_disk(self._copies.held, digest), self._placement.takers()
        without_local_copy = await self._replicator.claims_without_local_copy(digest)
        for index in needed:
            possible = takers.union(other for other, bits in held.items() if bits >> index & 1) - {node}
            if not _offloaded(part, index, without_local_copy).may_drop(len(possible)):
                # No other node could replace this holder, so its copy must stay, and continues to count.
                raise refused
        await self._auditor.given_up(node, digest, indexes, at_once=False)
        proven = await self._prove(part, needed, without=node)
        if any(not _offloaded(part, index, without_local_copy).may_drop(proven[index]) for index in needed):
            raise refused

    async def _prove(
        self,
        part: ClaimPart,
        indexes: Sequence[int],
        without: NodeId | None = None,
        drop_goals: Mapping[int, int] | None = None,
        inherited: Set[BlockId] = frozenset(),
        *,
        deep: bool = False,
    ) -> dict[int, int]:
        """Ask the online holders for proofs of storage, and return the number of proven copies by block index.

        `without` is a node to leave out. `drop_goals` gives the wanted copies of blocks that keep no local copy. If one
        holder proves such a block now, recent proofs by other holders count too. With `deep`, the holders read whole
        blocks.

        `inherited` are blocks of a revoked computer. For these, one copy on the owner's other computers is not counted:
        that computer regards it as its local copy, and would still count the copy here as the remote one.
        """
        held, answering = await self._on_disk(self._copies.held, part.digest), self._liveness.present()
        present = [node for node in held if node != without and node in answering]
        asked = {index: [node for node in present if held[node] >> index & 1] for index in indexes}
        found = await self._survey.prove(part.ids, asked, deep=deep, for_deletion=True)
        computers = self._members.other_computers() if inherited else set()

        def count(index: int) -> int:
            holders = found.holders[index]
            return len(holders) - (part.ids[index] in inherited and not computers.isdisjoint(holders))

        short = [index for index, goal in (drop_goals or {}).items() if count(index) < goal]
        if short:
            self._unproven.add(part.digest)
        if short or found.lacking:
            await self._add_recent_proofs(part, [index for index in short if found.holders[index]], found)
        return {index: count(index) for index in indexes}

    async def _add_recent_proofs(self, part: ClaimPart, indexes: Sequence[int], found: Findings) -> None:
        """Let recent proofs of storage count as copies, so that a block's holders need not be online together.

        `found` has the results of the current audit of the blocks at `indexes` in `part`. They are saved, and the
        holders whose earlier proofs are still recent enough are added to it.
        """
        passed = {(part.ids[index], node) for index in indexes for node in found.holders[index]}
        failed = {(part.ids[index], node) for node, lacking in found.lacking.items() for index in lacking}
        recent = await self._on_disk(self._state.proofs.update, list(part.sizes), passed, failed, self._clock.now())
        # An earlier proof counts only together with a receipt, because known losses are removed from the receipts.
        held = await self._on_disk(self._copies.held, part.digest)
        for node in self._liveness.seen_within(offload.PROOF_SECONDS).intersection(held):
            if self._members.has_inherited(node, part):
                continue
            for index in indexes:
                if held[node] >> index & 1 and (part.ids[index], node) in recent:
                    found.holders[index].add(node)


def _offloaded(part: ClaimPart, index: int, without_local_copy: Collection[bytes] = ()) -> Redundancy:
    """Return the redundancy that a block needs while it has no local copy."""
    item = part.blocks[index][2]
    return Redundancy(item.copies, at_home=False, without_local_copy=item.claim in without_local_copy)
