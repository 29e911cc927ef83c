"""Garbage collection: move unclaimed blocks to the bin, delete them when they expire, and compact the store.

`capsa.core.store.collection` decides when this is allowed. At each step, the store itself ensures that no claimed block
is touched.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final

from capsa.core.batches import batched
from capsa.core.claims import is_upload_claim
from capsa.core.control import commands as c
from capsa.core.copies.cutoff import find_vanished
from capsa.core.encoding import decode
from capsa.core.ids import BlockId, ClaimId, OwnerId
from capsa.core.store.collection import Allowance, ClockHistory, UnconfirmedBinTimes
from capsa.errors import BusyError, CapsaError, FormatError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.tables import REFILLING
from capsa.node.store.former_members import FormerMemberClaims
from capsa.runtime import concurrently, loop_time
from capsa.stores.base import COLLECTED_MAX, BlockStore

FIRST_SECONDS: Final = 300.0
"""The delay from the node's start to the first garbage collection, which gives it time to contact its peers."""
GATHER_SECONDS: Final = 5.0
"""How long garbage collection waits after a release, so that it handles further releases in the same run."""
EMPTYING_SECONDS: Final = 300.0
"""The time limit for one request to empty the bin. After it, the node replies even if work remains."""
_PUTS_SECONDS: Final = 30.0
"""How long emptying the bin waits for running puts."""
_PUTS_POLL_SECONDS: Final = 0.25
_AT_ONCE: Final = 1024
"""The number of blocks collected in one step. Puts and claims can proceed between the steps."""
_STALLED_PASSES_MAX: Final = 3
"""How many passes in a row may make no progress, because of concurrent puts or claims, before collection stops."""
_ACTIVE_MANY: Final = 8192
_UNCONFIRMED: Final = "unconfirmed binning"
_UNCONFIRMED_SIZE_MAX: Final = 4096
_CLOCK_HISTORY: Final = "clock history"
_CLOCK_HISTORY_SIZE_MAX: Final = 256

_log = logging.getLogger(__name__)

_Find = Callable[[float, bool], Awaitable[list[BlockId]]]
_Do = Callable[[Sequence[BlockId], float, Allowance], Awaitable[None]]


class ActivePuts(Component):
    """Tracks the claims of running puts by their commands' sessions, so that their blocks are not deleted."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._claims = self._state.claims
        self._by_session: defaultdict[Session, set[ClaimId]] = defaultdict(set)

    def add(self, session: Session, claims: Iterable[bytes]) -> None:
        """Register a command's running uploads by their claim ids, so that garbage collection spares their blocks."""
        self._by_session[session].update(map(ClaimId, claims))

    def closed(self, session: Session) -> None:
        """Stop counting a command's uploads as running, because its connection to the node has ended."""
        self._by_session.pop(session, None)

    def all(self) -> frozenset[ClaimId]:
        """Return the claims of all puts that a command works on."""
        return frozenset[ClaimId]().union(*self._by_session.values())

    async def forget_recorded(self, session: Session) -> None:
        """Drop a command's finished puts from memory once there are many, because it may store millions of files."""
        active = self._by_session[session]
        if len(active) > _ACTIVE_MANY:
            known = frozenset(active)
            active -= known.difference(await self._on_disk(self._claims.unfinished))

    async def wait_for_running(self) -> None:
        """Wait until the puts that are running now have ended. Raises `BusyError` if that takes too long."""
        running, give_up_at = self.all(), loop_time() + _PUTS_SECONDS
        while await self._on_disk(self._claims.any_open, sorted(running)):
            if loop_time() >= give_up_at:
                raise BusyError(
                    "The bin cannot be emptied while files are being stored, because they may need its data.",
                    "Try again when the backup or upload has ended.",
                )
            await asyncio.sleep(_PUTS_POLL_SECONDS)
            running &= self.all()

    async def give_up_idle(self) -> list[ClaimId]:
        """Give up all puts that no command works on; return the claims under which they may have left blocks."""
        unfinished = await self._on_disk(self._claims.unfinished)
        active = self.all()
        idle = [claim for claim in unfinished if claim not in active]
        await self._on_disk(self._claims.give_up, idle)
        return idle


class Collector(Component):
    """The garbage collector of the block store. It runs periodically, and shortly after a claim is released."""

    def __init__(
        self, context: NodeContext, peers: PeerStack, active: ActivePuts, former_members: FormerMemberClaims
    ) -> None:
        super().__init__(context)
        self._store: BlockStore = self._storage.guests
        self._members = peers.members
        self._clocks = peers.clocks
        self._duplicates = peers.duplicates
        self._active = active
        self._former_members = former_members
        self.longest_target_bin: Callable[[], float] = lambda: 0.0
        """Returns the longest bin period of any target, in seconds. Old catalog heads must be kept that long."""
        self._collecting = asyncio.Lock()
        self._compactor = PeriodicWorker(self.compact_all, pause=None, log=_log, failure="compaction postponed")
        self._compacting = asyncio.Lock()
        self._unconfirmed: UnconfirmedBinTimes | None = None
        self._hindered_by = ""
        """The last logged reason for postponing garbage collection, so that it is logged only once."""
        self._counted_until = loop_time()
        self.handlers: Handlers = {c.EmptyBin: self._empty_bin}

    # --- when to collect

    async def run(self) -> None:
        """Collect every `Timing.collect`, and compact, until cancelled."""
        await concurrently([self._collect_periodically(), self._compactor.run()])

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
                await self._note_clock()
                # Delete first, because moving blocks to the bin needs some disk space.
                if discarding and (blocks := await self._delete_expired()):
                    _log.info("%d unclaimed blocks were deleted", blocks)
                    await self._storage.guests.measure()
                await self._former_members.look(self._clocks.allowance)
                await self._storage.segments.settle_pending()
                await self._process_in_batches(self._collectable, self._bin, self._clocks.allowance)
                if discarding:
                    await self._thin_old_heads()
        except CapsaError as error:
            _log.warning("garbage collection postponed: %s", error.message)
            return False
        return True

    async def hindrance(self) -> str:
        """Return why nothing may be collected now; empty if it may."""
        if self._config.settings_error:
            return "capsa.toml is invalid"
        if self._duplicates.found:
            return "another process uses a copy of this data directory"
        refilling = await self._on_disk(self._state.value, REFILLING)
        if refilling and self._members.others():
            return "this node is still fetching its blocks from the other nodes"
        if vanished := find_vanished(self._members.views()):
            return f"{vanished.nodes} of {vanished.members} other nodes vanished at once: this computer may be cut off"
        if self._clocks.allowance(self._clock.now()) is Allowance.NOTHING:
            return "the other nodes do not confirm this computer's clock"
        return ""

    # --- what to collect

    async def _collectable(self, now: float, retained: bool) -> list[BlockId]:
        return await self._store.collectable(now, retained=retained)

    async def _delete_expired(self) -> int:
        await self._count_time()

        async def find(now: float, retained: bool) -> list[BlockId]:
            return await self._store.binned(await self._expiry_cutoff(now), retained=retained)

        return await self._process_in_batches(find, self._discard, self._clocks.allowance)

    async def _thin_old_heads(self) -> None:
        ripe = await self._expiry_cutoff(now := self._clock.now())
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
            blocks = await find(now, allowed is Allowance.ALL)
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
            await self._count_time()
            await self._save_unconfirmed((await self._load_unconfirmed()).binning(now, self._timing.bin))
        await self._store.bin(blocks, now)

    async def _discard(self, blocks: Sequence[BlockId], now: float, allowed: Allowance) -> None:
        await self._store.discard(blocks, now)

    # --- binning at times that no other node confirmed

    async def _expiry_cutoff(self, now: float) -> float:
        """Return the Unix time before which blocks must have gone to the bin to be discarded at `now`."""
        ripe = (await self._load_unconfirmed()).ripe(now, self._timing.bin)
        if self._has_other_owners():
            return ripe
        return max(ripe, (await self._clock_history()).ripe(now, self._timing.bin))

    def _has_other_owners(self) -> bool:
        """Whether the network has a node that could confirm this clock, however long that node has been offline."""
        return any(self._members.roster.owner_of(node) != self._config.owner for node in self._members.others())

    async def _note_clock(self) -> None:
        if not self._has_other_owners():
            before = await self._clock_history()
            if (after := before.seen(self._clock.now())) != before:
                await self._save_value(_CLOCK_HISTORY, after)

    async def _clock_history(self) -> ClockHistory:
        return await self._load_value(_CLOCK_HISTORY, ClockHistory, size_max=_CLOCK_HISTORY_SIZE_MAX) or ClockHistory()

    async def _count_time(self) -> None:
        """Advance the expiry timers of blocks that entered the bin while no other node had confirmed the wall clock.

        That clock may be wrong, so these timers count the node's running time.
        """
        before, passed = await self._load_unconfirmed(), loop_time()
        after = before.passed(passed - self._counted_until, self._timing.bin)
        self._counted_until = passed
        if before.slots:
            await self._save_unconfirmed(after)
        else:
            self._unconfirmed = after

    async def _load_unconfirmed(self) -> UnconfirmedBinTimes:
        if self._unconfirmed is None:
            kept = await self._on_disk(self._state.value, _UNCONFIRMED)
            try:
                self._unconfirmed = (
                    decode(UnconfirmedBinTimes, kept, size_max=_UNCONFIRMED_SIZE_MAX) if kept else UnconfirmedBinTimes()
                )
            # Any block may have entered the bin under an unconfirmed clock, so all must wait a full bin period.
            except FormatError:
                self._unconfirmed = UnconfirmedBinTimes().binning(0.0, self._timing.bin)
        return self._unconfirmed

    async def _save_unconfirmed(self, unconfirmed: UnconfirmedBinTimes) -> None:
        if unconfirmed != self._unconfirmed:
            await self._save_value(_UNCONFIRMED, unconfirmed)
            self._unconfirmed = unconfirmed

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
        are affected. Blocks that were ever retained are spared unless other nodes confirm the local clock.

        This skips the delay that protects blocks whose claims are not known yet. So it raises `RefusedError` if a
        segment is unreadable, and waits for running puts.
        """
        if unreadable := self._storage.segments.unreadable_segments:
            raise RefusedError(
                f"The bin cannot be emptied, because {unreadable[0]} in the data directory could not be read.",
                "That file may say that data in the bin is still needed. Correct its permissions, and restart any "
                "running node. If it is damaged for good, move it out of its folder.",
            )
        until = loop_time() + EMPTYING_SECONDS

        def allow(now: float) -> Allowance:
            return Allowance.ALL if self._clocks.allowance(now) is Allowance.ALL else Allowance.UNRETAINED

        async def find_unclaimed(now: float, retained: bool) -> list[BlockId]:
            return await self._after_running_puts(await self._collectable(now, retained))

        async def find_binned(now: float, retained: bool) -> list[BlockId]:
            return await self._after_running_puts(await self._store.binned(math.inf, retained=retained))

        await self._clocks.ask()
        unfinished = await self.abandon(await self._active.give_up_idle())
        async with self._collecting:
            await self._storage.segments.settle_pending()
            size_bytes = (await self._store.stats()).size_bytes
            blocks = await self._process_in_batches(find_unclaimed, self._discard, allow, until)
            before = await self._store.stats()
            size_bytes = max(0, size_bytes - before.size_bytes)
            blocks += await self._process_in_batches(find_binned, self._discard, allow, until)
            after = await self._store.stats()
            size_bytes += max(0, before.binned_size_bytes - after.binned_size_bytes)
            if blocks:
                await self._storage.guests.measure()
        freed = given = await self._compact()
        while given and loop_time() < until:
            given = await self._compact()
            freed += given
        self._compactor.wake()
        return c.BinEmptied(blocks, size_bytes, freed, after.binned, unfinished)

    async def _after_running_puts(self, blocks: list[BlockId]) -> list[BlockId]:
        """Return unclaimed blocks once every put has ended that may have skipped them while they were claimed."""
        if blocks:
            await self._active.wait_for_running()
        return blocks

    async def _empty_bin(self, session: Session, message: c.EmptyBin, payload: memoryview) -> Answer:
        return await self.empty(), ()
