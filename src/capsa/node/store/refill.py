"""Refill a lost or emptied block store with the blocks and claims that belong on this node, from the other nodes.

The node asks each member for its claim parts, and downloads its own blocks and those that placement assigns to it. A
new node takes its share in the same way, and a node that may have lost claim parts gets them back. A rebuilt index does
not know the blocks of a lost segment: those are found through the local claims, and repaired like damaged blocks. A
data directory that was restored from a backup is refilled too, once the node hears of a catalog head that it signed
after that backup.

Nodes also list the claim parts of removed data, and a new node has missed all earlier releases. So it asks for the
releases of a claim part before it downloads the part's blocks, and leaves removed data in the bins where it is.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import Counter
from collections.abc import Sequence, Set
from contextlib import suppress

from capsa.core.claims import ClaimPart
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.store.free_space import Margin
from capsa.errors import CapsaError, NoSpaceError, NotFoundError, UnreachableError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.inventories import fetch_parts
from capsa.node.copies.stack import ReplicationStack
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.tables import REFILLING, SHARE_DUE
from capsa.node.store.owner_limits import OwnerLimits
from capsa.stores.base import BlockStore, StoreStats
from capsa.suppression import log_suppressed

_log = logging.getLogger(__name__)
_RECOVERED = "refilled after"
"""The `state.db` key for the time of the last damage to the store for which lost data was requested from other
nodes.
"""
_RESTORED = "refilled after heads"
"""The `state.db` key for the number of commits by other copies of this data directory whose data was already
fetched.
"""
_LOOKED_OVER = "looked over after"
"""The `state.db` key for the last store recovery after which the local claims were checked for missing blocks."""
_LEFT_OUT = "refilled without"
"""The `state.db` key for the ids of the nodes that must be asked again for data that this store may lack.

At the last attempt, they were offline, or did not send all claims.
"""
_AGAIN_SECONDS = 6 * 3600.0
"""The delay before the data that this store still lacks is requested again from nodes, which may have been off."""
_TRIES_MAX = 40
"""The number of failed attempts to fetch this store's missing data from a node, after which it is skipped for now.

Garbage collection is suspended meanwhile, so one lying or failing node must not prolong the fetching forever.
"""
_AT_ONCE = 4


class Refiller(Component):
    """Brings an empty store back to what it should hold, however often it is interrupted."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, replication: ReplicationStack, limits: OwnerLimits
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._members = peers.members
        self._links = peers.links
        self._gossiper = peers.gossiper
        self._placement = replication.placement
        self._fetcher = replication.fetcher
        self._pause = replication.pause
        self._releases = replication.releases
        self._evicted = replication.rebalancer.evicted
        self._limits = limits
        self._claim_recovery = replication.claim_recovery
        self._inheritance = replication.inheritance
        failure = "refilling was interrupted, and will continue"
        self._worker = PeriodicWorker(self._refill_if_due, pause=self._timing.mend, log=_log, failure=failure)
        self._opened = False
        self._sought: dict[bytes, float] = {}
        self._left_out_at = -math.inf
        self._asked = set[NodeId]()
        """The nodes that were asked for this store's missing data since this node's start, with success or not."""
        self._full_stores: set[BlockStore] = set()
        """The views of the store that ran out of space in this refill. Own and others' blocks have different limits."""

    async def run(self) -> None:
        """Download the data that belongs in this store from other nodes whenever some may be missing, until cancelled.

        That is so if the store opened empty, an earlier download was cut short, or claims are lost. First, this finds
        the blocks that the store's recovery may have forgotten.
        """
        await self._worker.run(at_once=True)

    async def is_pending(self) -> bool:
        """Whether other nodes may have claims of this node that it has not fetched yet."""
        if await self._on_disk(self._state.value, REFILLING):
            return True
        # If there are no other members, such heads came from a target, and there is no node to ask.
        if self._members.others() and await self._new_foreign_heads():
            return True
        left_out = await self._on_disk(self._state.value, _LEFT_OUT) or b""
        return self._config.serving and any(map(left_out.count, self._reachable_nodes() - self._asked))

    async def is_catching_up(self) -> bool:
        """Whether this node was restored from a disk image, and has yet to fetch its later claims from other nodes."""
        return bool(self._members.chain.foreign and self._members.others()) and await self.is_pending()

    async def has_uncounted_copies(self) -> bool:
        """Whether this node was restored from a disk image, and some node has not reported its copies since."""
        if not self._members.chain.foreign:
            return False
        left_out = await self._on_disk(self._state.value, _LEFT_OUT) or b""
        return await self.is_pending() or any(map(left_out.count, self._members.others()))

    async def _refill_if_due(self) -> None:
        # The short pause is set first, so that a refill that fails is soon retried.
        self._worker.pause = self._timing.replicate
        await self._mark_missing_blocks()
        if await self.is_due():
            await self._refill()
        if not (self._members.others() and await self._is_share_untried()):
            self._worker.pause = self._timing.mend

    async def _mark_missing_blocks(self) -> None:
        """After a recovery that may have forgotten blocks, mark as damaged those that belong here and are missing."""
        recovered = (stats := await self._store.stats()).recovered and _recovery_marker(stats)
        if not recovered or await self._on_disk(self._state.value, _LOOKED_OVER) == recovered:
            return
        for digest in await self._store.parts():
            if (part := await self._storage.readable_part(digest)) is None:
                # This claim part was lost meanwhile. A refill fetches it again from other nodes.
                continue
            if self._may_hand_over(part):
                # Placement does not tell which of these blocks were here. Their host's audit finds any that are lost.
                continue
            if missing := await self._store.missing([block for block, _ in await self.wanted(part)]):
                await self._store.quarantine(missing)
        await self._on_disk(self._state.set_value, _LOOKED_OVER, recovered)

    def _may_hand_over(self, part: ClaimPart) -> bool:
        """Whether this host holds the blocks of a claim part only for as long as it has space to spare."""
        return self._config.offload_when_full and part.owner == self._config.owner and not self._members.is_own(part)

    async def wanted(self, part: ClaimPart) -> list[tuple[BlockId, ClaimId]]:
        """Return the blocks of a claim part that should be stored on this node, each with its claim.

        For this node's own claims, that excludes offloaded data. For other claims, placement decides. The claims whose
        releases this node has are left out, unless they are still retained.
        """
        return await self._without_released(part, await self._assigned(part))

    async def _without_released(
        self, part: ClaimPart, blocks: Sequence[tuple[BlockId, ClaimId]], withheld: Set[ClaimId] = frozenset()
    ) -> list[tuple[BlockId, ClaimId]]:
        """Return those of a claim part's blocks whose claims are unreleased or still retained.

        The claims in `withheld` count as released, although their releases have not been sent yet.
        """
        if not blocks:
            return []
        now = self._clock.now()
        unretained = [item.claim for item in part.items if item.retain_until <= now]
        ended = await self._storage.segments.released(part.owner, unretained) | (withheld & set(unretained))
        return [(block, claim) for block, claim in blocks if claim not in ended]

    async def _assigned(self, part: ClaimPart) -> list[tuple[BlockId, ClaimId]]:
        """Return the blocks of a claim part that belong on this node for as long as their claims last."""
        node, rule = self._config.node, self._storage.copy_rule(part.owner)
        if part.home == node or not await self._on_disk(self._state.copies.unknown, [part.digest]):
            offloaded = await self._on_disk(self._state.offloaded.of_part, part.digest)
            absent = await self._on_disk(self._state.offloaded.never_here, part.digest)
            share = await self._on_disk(self._state.copies.local_share, part.digest)
            return [
                (block, item.claim)
                for index, (block, size, item) in enumerate(part.blocks)
                if item.claim not in offloaded
                or (item.claim not in absent and size <= self._config.page_size)
                or share >> index & 1
            ]
        return [
            (block, item.claim)
            for block, _, item in part.blocks
            if self._placement.should_hold(node, block, rule.wanted(item.copies), part.home)
        ]

    async def is_due(self) -> bool:
        """Whether the store may lack claims or blocks that the other nodes should be asked for."""
        stats = await self._store.stats()
        if not self._opened and not stats.blocks:
            return True
        self._opened = True
        if await self._on_disk(self._state.value, REFILLING):
            return True
        if not self._members.others():
            return False
        # Garbage collection waits for a refill, so none is started for the share while no node answers.
        if self._config.serving and self._links.within_reach() and await self._is_share_untried():
            return True
        if stats.recovered and await self._on_disk(self._state.value, _RECOVERED) != _recovery_marker(stats):
            return True
        if await self._new_foreign_heads():
            return True
        lost, now = await self._store.lost_parts(), asyncio.get_running_loop().time()
        if any(now >= self._sought.get(digest, -math.inf) + _AGAIN_SECONDS for digest in lost):
            return True
        left_out = await self._on_disk(self._state.value, _LEFT_OUT) or b""
        # A member that was away is asked as soon as it is back: it may have the only copy of something.
        due = (
            self._reachable_nodes()
            if now >= self._left_out_at + _AGAIN_SECONDS
            else self._reachable_nodes() - self._asked
        )
        return any(map(left_out.count, due))

    async def _is_share_due(self) -> bool:
        """Whether this new node has yet to fetch its share, although its store is not empty.

        That is so if a command such as `recover` ran first, or if some blocks of the share were unreachable.
        """
        return bool(await self._on_disk(self._state.value, SHARE_DUE))

    async def _is_share_untried(self) -> bool:
        """Whether the share is due, and no refill has ended since the start. Later attempts go by `_LEFT_OUT`."""
        return self._left_out_at == -math.inf and await self._is_share_due()

    async def _refill(self) -> None:
        if not await self._on_disk(self._state.value, REFILLING):
            await self._on_disk(self._state.set_value, REFILLING, b"yes")
        recovered, lost = _recovery_marker(await self._store.stats()), await self._store.lost_parts()
        heads = await self._new_foreign_heads()
        asked, tries = set[NodeId](), Counter[NodeId]()
        pause, left_out = self._timing.dial_retry, set[NodeId]()
        self._full_stores.clear()
        while not asked or self._reachable_nodes() - asked:
            connected = self._links.within_reach()
            for node in sorted({*connected, *self._reachable_nodes()} - asked):
                tries[node] += 1
                if node in connected:
                    if await self._take_from(node):
                        asked.add(node)
                        continue
                    pause = min(2 * pause, self._timing.dial_retry_max)
                if tries[node] >= _TRIES_MAX:
                    _log.warning("node %s is skipped for now: it does not send its claims", node.hex()[:8])
                    asked.add(node)
                    left_out.add(node)
            await asyncio.sleep(pause)
        await self._take_uncounted()
        if not self._opened or await self._is_share_due():
            if await self._take_watched():
                await self._on_disk(self._state.change_values, {}, [SHARE_DUE])
            else:
                await self._on_disk(self._state.set_value, SHARE_DUE, b"yes")
                left_out |= asked
                # A node that has gone offline during this refill is asked again as soon as it returns.
                asked &= self._reachable_nodes()
                self._asked &= self._reachable_nodes()
        if self._full_stores:
            _log.warning("some blocks that belong here were not fetched: there is too little space")
            left_out |= asked
        left_out |= set(self._members.others()) - asked
        self._opened = True
        self._asked |= asked
        self._left_out_at = asyncio.get_running_loop().time()
        self._sought = dict.fromkeys(lost, self._left_out_at)
        await self._on_disk(self._state.set_value, _LEFT_OUT, b"".join(sorted(left_out)))
        await self._on_disk(self._state.set_value, _RECOVERED, recovered)
        if heads:
            await self._claim_recovery.review()
            await self._on_disk(self._state.set_value, _RESTORED, heads)
        await self._forget_lost()
        await self._on_disk(self._state.set_value, REFILLING, b"")

    async def _take_uncounted(self) -> None:
        """Start replicating this node's stored block lists (claim parts) that are untracked, and that no node
        listed.
        """
        for digest in sorted(await self._claim_recovery.uncounted()):
            if (part := await self._storage.readable_part(digest)) is not None:
                try:
                    await self._take_part(part, lost=False)
                except CapsaError as error:
                    # The refill must be repeated for an untracked part, because nothing else would replicate it.
                    if digest in await self._claim_recovery.uncounted():
                        raise
                    log_suppressed(error, reason="The part's copies are tracked, although its download has failed.")

    async def _take_watched(self) -> bool:
        """Fetch this node's share of the claim parts that it already had, because it counts the owner's copies.

        Returns False if some blocks are unreachable for now.
        """
        whole = True
        parts = await self._on_disk(self._state.copies.unknown, await self._store.parts(self._config.owner))
        for digest in parts:
            await self._pause.wait_until_resumed()
            if (part := await self._storage.readable_part(digest)) is not None and not self._members.is_own(part):
                try:
                    whole &= await self._keep(part, self._storage.guests, lost=False)
                except NoSpaceError:
                    # These copies are surplus, so the rest of the share is simply left with its present holders.
                    return True
        return whole

    async def _forget_lost(self) -> None:
        """Stop tracking the copies for this node's lost block lists (claim parts) that no other node could supply.

        From then on, questions about their copies go to the other nodes.
        """
        # The copy records are read before the stored parts. A concurrent put stores its claim part before it creates
        # the records, so in this order its part is never mistaken for a lost part.
        known = await self._on_disk(self._state.copies.known_parts)
        here = {*await self._store.parts(), *await self._store.lost_parts()}
        if gone := [digest for digest in known if digest not in here]:
            await self._on_disk(self._state.copies.forget, gone)

    async def _new_foreign_heads(self) -> bytes:
        """Detect that another copy of this data directory has made commits whose data this node may need to fetch.

        Returns the number of catalog heads that such copies have signed, as ASCII digits, or empty bytes if that number
        has not changed since data was last fetched.
        """
        heads = str(len(self._members.chain.foreign) or "").encode()
        return heads if heads and await self._on_disk(self._state.value, _RESTORED) != heads else b""

    def _reachable_nodes(self) -> set[NodeId]:
        """Return the other nodes that are currently reachable."""
        return self._links.reachable() & set(self._members.others())

    async def _take_from(self, node: NodeId) -> bool:
        """Fetch a node's signed block lists (claim parts) that this store lacks, with the blocks that belong here.

        Returns whether nothing is left to ask that node for. A part with blocks that only an offline node may have is
        left for another time.
        """
        whole = True
        await self._pause.wait_until_resumed()
        # Learn the members first, because a new node that knows no other node would take all blocks as its share.
        if not await self._gossiper.sync_with(node):
            return False
        try:
            session = await self._links.session(node)
            known = set(await self._store.parts()) - await self._claim_recovery.uncounted()
            lost = set(await self._store.lost_parts())
            settled = known - await self._claim_recovery.under_replicated()
            async for part in fetch_parts(session, self._config.network, without=settled, timeout=self._timing.ask):
                await self._pause.wait_until_resumed()
                if part.digest not in known:
                    whole &= await self._take_part(part, lost=part.digest in lost)
                await self._claim_recovery.count_copies_at(node, part)
            # The node may have sent some of its claim parts by itself, which the loop has skipped. Their released
            # claims would keep shared blocks, such as packs, after the last needed file in them was removed.
            await self._releases.review_after_refill(node)
            return whole
        except CapsaError as error:
            _log.debug("node %s could not be asked for its claims: %s", node.hex()[:8], error.message)
            return False

    async def _take_part(self, part: ClaimPart, *, lost: bool) -> bool:
        """Store a signed block list (claim part), and download those of its blocks that belong on this node.

        Returns False if some are unreachable for now. Even if no block belongs here, the part is stored if this node
        has lost it (`lost`), or if it covers unclaimed local blocks.
        """
        if part.owner in self._evicted or not self._members.roster.is_member(part.owner):
            # This node keeps nothing for an evicted or revoked owner, even if other nodes still do.
            return True
        if self._members.is_inherited(part) and await self._inheritance.take(part):
            return True
        store = self._store if self._members.is_own(part) else self._storage.guests
        try:
            async with self._claim_recovery.taking(part):
                return await self._keep(part, store, lost=lost)
        except NoSpaceError:
            self._full_stores.add(store)
            with suppress(NoSpaceError):
                await self._claim_unclaimed(part, store)
            return True

    async def _keep(self, part: ClaimPart, store: BlockStore, *, lost: bool) -> bool:
        """Download the blocks in the signed list `part` that belong on this node, and store the list to keep them.

        Returns False if some are unreachable. `lost` says that this node has lost the list, which is then stored in any
        case. Raises `NoSpaceError`; nothing is downloaded into a store that has raised it before.
        """
        wanted = await self.wanted(part)
        if self._may_hand_over(part) and not await self._store.room_to_spare(Margin.ROOMY):
            wanted = []
        if lost:
            await store.claim(part)
        is_kept_without_blocks = self._members.is_own(part) or await self._has_unclaimed(part.ids)
        if wanted or lost or is_kept_without_blocks:
            withheld = await self._releases.catch_up(part)
            wanted = await self._without_released(part, wanted, withheld)
        if not wanted and not is_kept_without_blocks:
            return True
        missing = set(await self._store.missing([block for block, _ in wanted]))
        if not missing or store not in self._full_stores:
            size = sum({block: size for block, size, _ in part.blocks if block in missing}.values())
            async with self._limits.fetching(part.owner, size) as has_room:
                if has_room:
                    return await self._fetch(part, store, [one for one in wanted if one[0] in missing])
        await self._claim_unclaimed(part, store)
        return True

    async def _fetch(self, part: ClaimPart, store: BlockStore, blocks: Sequence[tuple[BlockId, ClaimId]]) -> bool:
        """Download blocks into `store`, and then store the signed list that keeps them (`part`).

        Returns False, without storing the list, if some blocks are unreachable for now.
        """
        own = store is self._store
        errors = await self._fetcher.fetch_into(
            store,
            blocks,
            at_once=_AT_ONCE if own else 1,
            # Other owners' blocks have copies elsewhere, so their download is throttled.
            share=1.0 if own else self._config.repair_share,
            skipping=(NotFoundError, UnreachableError),
        )
        if errors:
            _log.debug("%d blocks that this node should hold could not be fetched", len(errors))
        if any(isinstance(error, UnreachableError) for error in errors):
            return False
        await store.claim(part)
        return True

    async def _claim_unclaimed(self, part: ClaimPart, store: BlockStore) -> None:
        """Protect those of a claim part's blocks that are already local, when there is no space to download the rest.

        The part (a signed list of blocks to keep) is stored only if it covers a local block that has no claim yet.
        """
        if await self._has_unclaimed(part.ids):
            await store.claim(part)
            # The local copies of this node's own claims count as existing. So the missing blocks are marked as damaged,
            # which makes the repair job fetch them.
            if self._members.is_own(part):
                wanted = [block for block, _ in await self.wanted(part)]
                await self._store.quarantine(await self._store.missing(wanted))

    async def _has_unclaimed(self, blocks: Sequence[BlockId]) -> bool:
        """Whether any of the given blocks is stored locally without a claim."""
        missing = set(await self._store.missing(blocks))
        here = [block for block in blocks if block not in missing]
        return len(await self._store.claimed(here)) < len(here)


def _recovery_marker(stats: StoreStats) -> bytes:
    """Encode the time of the block store's last recovery as a value for `state.db`."""
    return str(stats.recovered).encode()
