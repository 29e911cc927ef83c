"""Garbage collection: move unclaimed blocks to the bin, delete them when they expire, and compact the store.

`capsa.core.store.collection` decides when this is allowed. At each step, the store itself ensures that no claimed block
is touched.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from capsa.core.batches import batched
from capsa.core.claims import is_upload_claim
from capsa.core.control import commands as c
from capsa.core.copies.cutoff import find_vanished
from capsa.core.ids import BlockId, ClaimId, OwnerId
from capsa.core.store.collection import Allowance
from capsa.errors import CapsaError, NoSpaceError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.tables import REFILLING
from capsa.node.store.active_puts import ActivePuts
from capsa.node.store.bin_clock import BinClock
from capsa.node.store.former_members import FormerMemberClaims
from capsa.runtime import concurrently, loop_time
from capsa.stores.base import COLLECTED_MAX, BlockStore

FIRST_SECONDS: Final = 300.0
"""The delay from the node's start to the first garbage collection, which gives it time to contact its peers."""
GATHER_SECONDS: Final = 5.0
"""How long garbage collection waits after a release, so that it handles further releases in the same run."""
EMPTYING_SECONDS: Final = 300.0
"""The time limit for one request to empty the bin. After it, the node replies even if work remains."""
_AT_ONCE: Final = 1024
"""The number of blocks collected in one step. Puts and claims can proceed between the steps."""
_STALLED_PASSES_MAX: Final = 3
"""How many passes in a row may make no progress, because of concurrent puts or claims, before collection stops."""
_OWN_PASSES: Final = 3
"""How often the owner's removed data is looked for within `Timing.own_bin`."""

_log = logging.getLogger(__name__)

_Find = Callable[[float, Allowance], Awaitable[list[BlockId]]]
_Do = Callable[[Sequence[BlockId], float, Allowance], Awaitable[None]]


class Collector(Component):
    """The garbage collector of the block store. It runs periodically, and shortly after a claim is released."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, active: ActivePuts, former_members: FormerMemberClaims
    ) -> None:
        super().__init__(context)
        self._store: BlockStore = self._storage.guests
        self._segments = self._storage.segments
        self._members = peers.members
        self._clocks = peers.clocks
        self.bin_clock = BinClock(context, peers)
        self._duplicates = peers.duplicates
        self._active = active
        self._former_members = former_members
        self.longest_target_bin: Callable[[], float] = lambda: 0.0
        """Returns the longest bin period of any target, in seconds. Old catalog heads must be kept that long."""
        self._collecting = asyncio.Lock()
        self._compactor = PeriodicWorker(self.compact_all, pause=None, log=_log, failure="compaction postponed")
        self._compacting = asyncio.Lock()
        self._hindered_by = ""
        """The last logged reason for postponing garbage collection, so that it is logged only once."""
        self.handlers: Handlers = {c.EmptyBin: self._empty_bin}

    # --- when to collect

    async def run(self) -> None:
        """Collect every `Timing.collect`, and compact, until cancelled."""
        jobs = [self._collect_periodically(), self._compactor.run()]
        if (own_bin := self._timing.own_bin) is not None:
            jobs.append(self._delete_own_periodically(own_bin / _OWN_PASSES))
        await concurrently(jobs)

    async def _delete_own_periodically(self, every: float) -> None:
        while True:
            await asyncio.sleep(every)
            await self.delete_own_removed()

    async def _collect_periodically(self) -> None:
        every = self._timing.collect
        due = loop_time() + min(every, FIRST_SECONDS)
        while True:
            while await self._released_before(due):
                await self.collect(discarding=False)
            await self.collect(discarding=True)
            self._compactor.wake()
            due = loop_time() + every

    async def _released_before(self, due: float) -> bool:
        try:
            async with asyncio.timeout_at(due):
                await self._storage.released.wait()
                await asyncio.sleep(GATHER_SECONDS)
        except TimeoutError:
            return False
        self._storage.released.clear()
        return True

    async def collect(self, *, discarding: bool) -> bool:
        """Move unclaimed blocks to the bin and, if `discarding` is true, delete the expired blocks from the bin.

        Returns False if garbage collection is not allowed now, or has failed.
        """
        try:
            await self._clocks.ask()
            reason = await self.hindrance()
            if reason and reason != self._hindered_by:
                _log.info("garbage collection postponed: %s", reason)
            self._hindered_by = reason
            if reason:
                return False
            async with self._collecting:
                await self.bin_clock.note_collection()
                # Delete first, because moving blocks to the bin needs some disk space.
                if discarding and (blocks := await self._delete_expired()):
                    _log.info("%d unclaimed blocks were deleted", blocks)
                    await self._storage.guests.measure()
                await self._former_members.look(self._clocks.allowance)
                await self._segments.settle_pending()
                await self._process_in_batches(self._collectable, self._bin, self._clocks.allowance)
                if discarding:
                    await self.bin_clock.correct_future_times()
                    await self._thin_old_heads()
                    await self._drop_spent_parts()
                    await self._members.chain.shorten_marks(self._members.gossip.heads())
        except CapsaError as error:
            _log.warning("garbage collection postponed: %s", error.message)
            return False
        return True

    async def hindrance(self) -> str:
        """Return why nothing may be collected now; empty if it may."""
        if reason := await self._doubt_about_claims():
            return reason
        if vanished := find_vanished(self._members.views()):
            return f"{vanished.nodes} of {vanished.members} other nodes vanished at once: this computer may be cut off"
        if self._clocks.allowance(self._clock.now()) is Allowance.NOTHING:
            return "the other nodes do not confirm this computer's clock"
        return ""

    async def _doubt_about_claims(self) -> str:
        """Return why this node may not know which of its blocks are needed; empty if it knows."""
        if self._config.settings_error:
            return "capsa.toml is invalid"
        if self._duplicates.found:
            return "another process uses a copy of this data directory"
        refilling = await self._on_disk(self._state.value, REFILLING)
        if refilling and self._members.others():
            return "this node is still fetching its blocks from the other nodes"
        return ""

    async def may_skip_bin(self) -> bool:
        """Whether unclaimed blocks may be deleted without the delay that protects the blocks of unknown claims."""
        return not (self._segments.unreadable_segments or await self._doubt_about_claims())

    # --- what to collect

    async def _collectable(self, now: float, allowed: Allowance) -> list[BlockId]:
        retention_time = await self.bin_clock.retention_time(now, allowed)
        if retention_time == now:
            return await self._store.collectable(now)
        once_retained = await self._store.collectable(retention_time) if retention_time else ()
        return sorted({*await self._store.collectable(now, retained=False), *once_retained})

    async def _binned(self, before: float, now: float, allowed: Allowance) -> list[BlockId]:
        """Return the blocks that went to the bin by the Unix time `before`, except those that may still be retained."""
        retention_time = await self.bin_clock.retention_time(now, allowed)
        if retention_time == now:
            return await self._store.binned(before)
        blocks = set(await self._store.binned(before) if retention_time else ())
        if blocks:
            blocks.difference_update(await self._segments.retained(sorted(blocks), at=retention_time))
        return sorted(blocks.union(await self._store.binned(before, retained=False)))

    async def _delete_expired(self) -> int:
        await self.bin_clock.count_running_time()

        async def find(now: float, allowed: Allowance) -> list[BlockId]:
            return await self._binned(await self.bin_clock.expiry_cutoff(now), now, allowed)

        return await self._process_in_batches(find, self._discard, self._clocks.allowance)

    async def delete_own_removed(self) -> int:
        """Delete the owner's removed data if `bin_days` is 0, and return the number of blocks.

        That needs no confirmed date, except for retained data. A running node lets the data stay for `Timing.own_bin`,
        so that downloads which have begun can finish. Catalog pages are left to `capsa.node.store.replaced_pages`.
        """
        if (own_bin := self._timing.own_bin) is None:
            return 0

        async def find(binned_for: float | None, now: float, allowed: Allowance) -> list[BlockId]:
            found = await self._segments.removed_by(
                self._config.owner,
                now,
                binned_before=None if binned_for is None else now - binned_for,
                retention_time=await self.bin_clock.retention_time(now, allowed),
            )
            return await self._without_reused(found)

        blocks, allow = 0, self._allowance_at_least_unretained
        try:
            if await self.may_skip_bin():
                await self._clocks.ask()
                async with self._collecting:
                    await self._segments.settle_pending()
                    # Garbage collection may be postponed, and then moves nothing to the bin.
                    await self._process_in_batches(partial(find, None), self._bin, allow)
                    binned_for = own_bin if self._config.serving else 0.0
                    blocks = await self._process_in_batches(partial(find, binned_for), self._discard, allow)
        except CapsaError as error:
            _log.warning("garbage collection postponed: %s", error.message)
        if blocks:
            _log.info("%d removed blocks were deleted", blocks)
            self._compactor.wake()
        return blocks

    async def delete_pages(self, owner: OwnerId, claims: Sequence[ClaimId]) -> None:
        """Delete the replaced catalog pages with the given released claims, unless anything else refers to them.

        That includes the pages which this node has only cached, and for which it therefore has no signed claim.
        """
        async with self._collecting:
            await self._segments.settle_pending()
            await self._storage.store.abandon(claims)
            for some in batched(await self._segments.blocks_only_of(owner, claims), _AT_ONCE):
                await self._store.discard(some, self._clock.now())
        await self._storage.guests.measure()
        self._compactor.wake()

    def _allowance_at_least_unretained(self, now: float) -> Allowance:
        """Return the allowance for deletions that wait for no period, and so need a date only for retained blocks."""
        return Allowance.ALL if self._clocks.allowance(now) is Allowance.ALL else Allowance.UNRETAINED

    async def _without_reused(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Leave out the unclaimed blocks that a running put has skipped while they were still claimed."""
        reused = await self._active.reused_blocks() if blocks else set()
        return [block for block in blocks if block not in reused]

    async def _drop_spent_parts(self) -> None:
        now = self._clock.now()
        await self._segments.drop_spent_parts(await self.bin_clock.retention_time(now, self._clocks.allowance(now)))

    async def _thin_old_heads(self) -> None:
        ripe = await self.bin_clock.expiry_cutoff(now := self._clock.now())
        if (allowed := self._clocks.allowance(now)) is not Allowance.NOTHING:
            # A clock that no other node confirms may have jumped forward, so the heads are kept for twice as long.
            if allowed is not Allowance.ALL:
                ripe = min(ripe, now - 2 * self._timing.bin)
            ripe = min(ripe, now - self.longest_target_bin())
            await self._on_disk(self._state.old_heads.thin, now, ripe)

    async def _process_in_batches(
        self, find: _Find, do: _Do, allow: Callable[[float], Allowance], until: float = math.inf
    ) -> int:
        """Apply `do` in batches to all blocks that `find` returns, and return the number of blocks processed.

        Stops early at the event loop time `until`. Also stops if the result of `allow` has changed since the blocks
        were found, because the clock has then jumped or is no longer confirmed.
        """
        done = in_vain = 0
        while True:
            now = self._clock.now()
            allowed = allow(now)
            if allowed is Allowance.NOTHING:
                return done
            blocks = await find(now, allowed)
            moved = 0
            for some in batched(blocks, _AT_ONCE):
                now = self._clock.now()
                if allow(now) is not allowed or loop_time() >= until:
                    return done + moved
                try:
                    await do(some, now, allowed)
                except RefusedError:
                    # One of these blocks has just been stored or claimed again. The next pass looks the others up once
                    # more.
                    continue
                moved += len(some)
            done += moved
            in_vain = 0 if moved else in_vain + 1
            if in_vain == _STALLED_PASSES_MAX or moved == len(blocks) < COLLECTED_MAX:
                return done

    async def _bin(self, blocks: Sequence[BlockId], now: float, allowed: Allowance) -> None:
        if allowed is not Allowance.ALL:
            await self.bin_clock.note_unconfirmed_binning(now)
        await self._store.bin(blocks, now)

    async def _discard(self, blocks: Sequence[BlockId], now: float, allowed: Allowance) -> None:
        await self._store.discard(blocks, now)

    # --- abandoned puts

    async def abandon(self, claims: Sequence[ClaimId]) -> int:
        """Delete the blocks that only abandoned puts used, and return their total size.

        They skip the bin, because no catalog ever referred to them.
        """
        uploads = self.own_uploads(claims)
        # Late blocks of a multipart upload are accepted, because a host whose blocks are refused stops sending any.
        size = await self._abandon(self._storage.store, uploads)
        return size + await self._abandon(self._store, [claim for claim in claims if claim not in uploads])

    def own_uploads(self, claims: Iterable[ClaimId]) -> list[ClaimId]:
        """Return the claim ids that belong to multipart uploads of this node's owner, whichever host began them."""
        return [claim for claim in claims if is_upload_claim(claim, self._config.owner)]

    async def abandon_released(self, claims: Sequence[ClaimId], owner: OwnerId) -> None:
        """Delete the blocks of puts that a node of the given owner abandoned and released.

        Blocks ever claimed go to the bin instead.

        Later blocks are still accepted under these claims, because a released claim is repaired while it is retained.
        This node's own unfinished puts are never touched, and its owner's multipart uploads only by that owner.
        """
        if claims:
            own = set(await self._on_disk(self._state.claims.unfinished))
            if owner != self._config.owner:
                own.update(self.own_uploads(claims))
            await self._abandon(self._storage.store, [claim for claim in claims if claim not in own])

    async def _abandon(self, store: BlockStore, claims: Sequence[ClaimId]) -> int:
        if size := await store.abandon(claims) if claims else 0:
            await self._storage.guests.measure()
            self._compactor.wake()
        return size

    # --- freeing disk space

    async def compact_all(self) -> None:
        """Compact all segments that are worth it. If this is cancelled, the next call continues."""
        while await self._compact():
            pass

    async def _compact(self) -> int:
        async with self._compacting:
            return await self._store.compact()

    # --- for commands

    async def empty(self) -> c.BinEmptied:
        """Delete everything in the bin and all unclaimed blocks now, and compact the store to free the disk space.

        Unclaimed blocks skip the bin, which needs space itself, so this works on a full disk. The blocks of all owners
        are affected. Blocks that running puts rely on are spared, and so are those whose retention has ended only by a
        clock that is not confirmed.

        This skips the delay that protects blocks whose claims are not known yet. So it raises `RefusedError` if a
        segment is unreadable.
        """
        if unreadable := self._segments.unreadable_segments:
            raise RefusedError(
                f"The bin cannot be emptied, because {unreadable[0]} in the data directory could not be read.",
                "That file may say that data in the bin is still needed. Correct its permissions, and restart any "
                "running node. If it is damaged for good, move it out of its folder.",
            )
        until = loop_time() + EMPTYING_SECONDS

        async def find_unclaimed(now: float, allowed: Allowance) -> list[BlockId]:
            return await self._without_reused(await self._collectable(now, allowed))

        async def find_binned(now: float, allowed: Allowance) -> list[BlockId]:
            return await self._without_reused(await self._binned(math.inf, now, allowed))

        await self._clocks.ask()
        unfinished = await self.abandon(await self._active.give_up_idle())
        async with self._collecting:
            with suppress(NoSpaceError):
                await self.bin_clock.note_collection()
            await self._segments.settle_pending()
            size_bytes = (await self._store.stats()).size_bytes
            blocks = await self._process_in_batches(
                find_unclaimed, self._discard, self._allowance_at_least_unretained, until
            )
            before = await self._store.stats()
            size_bytes = max(0, size_bytes - before.size_bytes)
            blocks += await self._process_in_batches(
                find_binned, self._discard, self._allowance_at_least_unretained, until
            )
            after = await self._store.stats()
            size_bytes += max(0, before.binned_size_bytes - after.binned_size_bytes)
            with suppress(NoSpaceError):
                await self._drop_spent_parts()
            if blocks:
                await self._storage.guests.measure()
        freed = given = await self._compact()
        while given and loop_time() < until:
            given = await self._compact()
            freed += given
        self._compactor.wake()
        retained = await self.measure_unconfirmed_retention()
        return c.BinEmptied(blocks, size_bytes, freed, after.binned, unfinished, retained)

    async def measure_unconfirmed_retention(self) -> int:
        """Return the bytes of the unclaimed blocks that stay only because the end of their retention is unconfirmed."""
        now = self._clock.now()
        retention_time = await self.bin_clock.retention_time(now, self._clocks.allowance(now))
        return await self._segments.size_retained_between(retention_time, now) if retention_time < now else 0

    async def _empty_bin(self, session: Session, message: c.EmptyBin, payload: memoryview) -> Answer:
        return await self.empty(), ()
