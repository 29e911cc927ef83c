"""Garbage collection: bin unclaimed blocks, delete them when their days there are over, and compact the store.

When this is allowed is decided in `capsa.core.store.collection`; that nothing which is kept is touched, the store
itself sees to, at the moment of each step.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from capsa.core.batches import batched
from capsa.core.control import commands as c
from capsa.core.copies.cutoff import find_vanished
from capsa.core.encoding import decode, encode
from capsa.core.ids import BlockId, ClaimId
from capsa.core.messages import Message
from capsa.core.store.collection import Allowance, Unconfirmed
from capsa.errors import CapsaError, FormatError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import MessageHandler, Session
from capsa.node.members.duplicates import Duplicates
from capsa.node.members.membership import Members
from capsa.node.peers.clocks import Clocks
from capsa.node.settings import NodeConfig
from capsa.node.state.active_puts import ActivePuts
from capsa.node.state.emptied import UNDER_WAY
from capsa.node.state.tables import State
from capsa.node.store.former_members import FormerMemberClaims
from capsa.runtime import Clock, Lane, Workers
from capsa.stores.base import COLLECTED_MAX, BlockStore

FIRST_SECONDS: Final = 300.0
"""From the start to the first round: by then members have been met."""
GATHER_SECONDS: Final = 5.0
"""How long further releases are waited for when one has come."""
EMPTYING_SECONDS: Final = 300.0
"""Within which a command that empties the bin is answered, though more may be left to do."""
_AT_ONCE: Final = 1024
"""Blocks a step: puts and claims go on between two."""
_IN_VAIN_MAX: Final = 3
"""How often blocks are asked for anew when some of each step were put or claimed meanwhile."""
_UNCONFIRMED: Final = "unconfirmed binning"
_UNCONFIRMED_SIZE_MAX: Final = 4096

_log = logging.getLogger(__name__)

_Find = Callable[[float, bool], Awaitable[list[BlockId]]]
_Do = Callable[[Sequence[BlockId], float, Allowance], Awaitable[None]]


class Emptied(Struct, frozen=True):
    """What emptying the bin came to: blocks forgotten, and their bytes; bytes that the disk has back; blocks left.

    `unfinished` are bytes left by puts that no command works on.
    """

    blocks: int
    size_bytes: int
    freed: int
    left: int
    unfinished: int = 0


class Collector:
    """Collects in `store`, soon after `released` was set. `discarded` is called when blocks were.

    `settle_pending` is the segment store's.
    """

    def __init__(
        self,
        config: NodeConfig,
        *,
        store: BlockStore,
        state: State,
        members: Members,
        clocks: Clocks,
        duplicates: Duplicates,
        workers: Workers,
        clock: Clock,
        active: ActivePuts,
        former_members: FormerMemberClaims,
        released: asyncio.Event,
        discarded: Callable[[], Awaitable[None]],
        settle_pending: Callable[[], Awaitable[None]],
    ) -> None:
        self._settle_pending = settle_pending
        self._config = config
        self._store = store
        self._state = state
        self._members = members
        self._clocks = clocks
        self._duplicates = duplicates
        self._workers = workers
        self._clock = clock
        self._active = active
        self._former_members = former_members
        self._released = released
        self._discarded = discarded
        self._collecting = asyncio.Lock()
        self._to_compact = asyncio.Event()
        self._compacting = asyncio.Lock()
        self._unconfirmed: Unconfirmed | None = None
        self._hindered_by = ""
        """What the log says of it."""
        self._counted_until = asyncio.get_running_loop().time()

    @property
    def handlers(self) -> Mapping[type[Message], MessageHandler]:
        """What answers each kind of message."""
        return {c.EmptyBin: self._empty_bin}

    # --- when

    async def run(self) -> None:
        """Collect every `Timing.collect`, and compact, until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._tend())
            group.create_task(self._compact_when_due())

    async def _tend(self) -> None:
        loop, every = asyncio.get_running_loop(), self._config.timing.collect
        due = loop.time() + min(every, FIRST_SECONDS)
        while True:
            while await self._released_before(due):
                await self.collect(discarding=False)
            await self.collect(discarding=True)
            self._to_compact.set()
            due = loop.time() + every

    async def _released_before(self, due: float) -> bool:
        try:
            async with asyncio.timeout_at(due):
                await self._released.wait()
                await asyncio.sleep(GATHER_SECONDS)
        except TimeoutError:
            return False
        self._released.clear()
        return True

    async def collect(self, *, discarding: bool) -> None:
        """One round: discard what lay in the bin long enough; lay into it what nothing keeps. If that is allowed."""
        try:
            await self._clocks.ask()
            reason = await self.hindrance()
            if reason and reason != self._hindered_by:
                _log.info("garbage collection postponed: %s", reason)
            self._hindered_by = reason
            if reason:
                return
            async with self._collecting:
                if discarding and (blocks := await self._discard_ripe()):  # first: the bin takes room
                    _log.info("%d unclaimed blocks were deleted", blocks)
                    await self._discarded()
                await self._former_members.look(self._clocks.allowance)
                await self._settle_pending()
                await self._bin_collectable()
        except CapsaError as error:
            _log.warning("garbage collection postponed: %s", error.message)

    async def hindrance(self) -> str:
        """Why nothing is collected now; empty where nothing stands against it."""
        if self._duplicates.found:
            return "another process uses a copy of this home"
        refilling = await self._workers.run(Lane.DISK, self._state.value, UNDER_WAY)
        if refilling and self._members.others():
            return "this node is still fetching its blocks from the other nodes"
        if vanished := find_vanished(self._members.views()):
            return f"{vanished.nodes} of {vanished.members} other nodes vanished at once: this computer may be cut off"
        if self._clocks.allowance(self._clock.now()) is Allowance.NOTHING:
            return "the other nodes do not confirm this computer's clock"
        return ""

    # --- what

    async def _bin_collectable(self) -> int:
        async def find(now: float, retained: bool) -> list[BlockId]:
            return await self._store.collectable(now, retained=retained)

        return await self._each(find, self._bin, self._clocks.allowance)

    async def _discard_ripe(self) -> int:
        await self._count_time()

        async def find(now: float, retained: bool) -> list[BlockId]:
            before = (await self._recalled()).ripe(now, self._config.timing.bin)
            return await self._store.binned(before, retained=retained)

        return await self._each(find, self._discard, self._clocks.allowance)

    async def _each(self, find: _Find, do: _Do, allow: Callable[[float], Allowance], until: float = math.inf) -> int:
        """Find blocks and do something with all of them, some at a time; with how many that was done.

        Ends early when the clock allows something else than it did when the blocks were found, for it jumped then or
        is not confirmed any more, and at the loop's time `until`.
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
                if allow(now) is not allowed or asyncio.get_running_loop().time() >= until:
                    return done + moved
                try:
                    await do(some, now, allowed)
                except RefusedError:  # one of them was put or claimed in this moment: they are asked for once more
                    continue
                moved += len(some)
            done += moved
            in_vain = 0 if moved else in_vain + 1
            if in_vain == _IN_VAIN_MAX or moved == len(blocks) < COLLECTED_MAX:
                return done

    async def _bin(self, blocks: Sequence[BlockId], now: float, allowed: Allowance) -> None:
        if allowed is not Allowance.ALL:
            await self._count_time()
            await self._remember((await self._recalled()).binning(now, self._config.timing.bin))
        await self._store.bin(blocks, now)

    async def _discard(self, blocks: Sequence[BlockId], now: float, allowed: Allowance) -> None:
        await self._store.discard(blocks, now)

    # --- binning at times that no other node confirmed

    async def _count_time(self) -> None:
        """Note durably how much time passed here, where something depends on it."""
        before, passed = await self._recalled(), asyncio.get_running_loop().time()
        after = before.passed(passed - self._counted_until, self._config.timing.bin)
        self._counted_until = passed
        if before.slots:
            await self._remember(after)
        else:
            self._unconfirmed = after

    async def _recalled(self) -> Unconfirmed:
        if self._unconfirmed is None:
            kept = await self._workers.run(Lane.DISK, self._state.value, _UNCONFIRMED)
            try:
                self._unconfirmed = decode(Unconfirmed, kept, size_max=_UNCONFIRMED_SIZE_MAX) if kept else Unconfirmed()
            except FormatError:  # then anything may have been: nothing is ripe before a bin's time has passed here
                self._unconfirmed = Unconfirmed().binning(0.0, self._config.timing.bin)
        return self._unconfirmed

    async def _remember(self, unconfirmed: Unconfirmed) -> None:
        if unconfirmed != self._unconfirmed:
            await self._workers.run(Lane.DISK, self._state.set_value, _UNCONFIRMED, encode(unconfirmed))
            self._unconfirmed = unconfirmed

    async def abandon(self, claims: Sequence[ClaimId]) -> int:
        """Forget what is pending under claims of puts that were given up, and nothing else keeps; how many bytes.

        Not by way of the bin: no catalog ever named it.
        """
        if size := await self._store.abandon(claims) if claims else 0:
            await self._discarded()
            self._to_compact.set()
        return size

    # --- giving the disk back

    async def _compact_when_due(self) -> None:
        while True:
            await self._to_compact.wait()
            self._to_compact.clear()
            try:
                while await self._compact():
                    pass
            except CapsaError as error:
                _log.warning("compaction postponed: %s", error.message)

    async def _compact(self) -> int:
        async with self._compacting:
            return await self._store.compact()

    # --- for commands

    async def empty(self) -> Emptied:
        """Discard what nothing keeps and everything in the bin now, and give the disk back.

        The former does not go by way of the bin, which takes room: this is how a disk is emptied that has none.
        That is everybody's, but nothing that any claim keeps, and nothing that was ever retained while the other nodes
        do not confirm our clock.
        """
        until = asyncio.get_running_loop().time() + EMPTYING_SECONDS

        def allow(now: float) -> Allowance:
            return Allowance.ALL if self._clocks.allowance(now) is Allowance.ALL else Allowance.UNRETAINED

        async def find_free(now: float, retained: bool) -> list[BlockId]:
            return await self._store.collectable(now, retained=retained)

        async def find_binned(now: float, retained: bool) -> list[BlockId]:
            return await self._store.binned(math.inf, retained=retained)

        await self._clocks.ask()
        unfinished = await self.abandon(await self._active.give_up_idle())
        async with self._collecting:
            await self._settle_pending()
            size_bytes = (await self._store.stats()).size_bytes
            blocks = await self._each(find_free, self._discard, allow, until)
            before = await self._store.stats()
            size_bytes = max(0, size_bytes - before.size_bytes)
            blocks += await self._each(find_binned, self._discard, allow, until)
            after = await self._store.stats()
            size_bytes += max(0, before.binned_size_bytes - after.binned_size_bytes)
            if blocks:
                await self._discarded()
        freed = given = await self._compact()
        while given and asyncio.get_running_loop().time() < until:
            given = await self._compact()
            freed += given
        self._to_compact.set()
        return Emptied(blocks, size_bytes, freed, after.binned, unfinished)

    async def _empty_bin(self, session: Session, message: c.EmptyBin, payload: memoryview) -> Answer:
        emptied = await self.empty()
        return c.BinEmptied(emptied.blocks, emptied.size_bytes, emptied.freed, emptied.left, emptied.unfinished), ()
