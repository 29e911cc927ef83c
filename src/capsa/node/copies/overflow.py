"""Hand data to the owner's emptier hosts when this disk runs full. The setting `offload_when_full` turns this on.

This job only chooses the claim parts and the receivers. `capsa.node.copies.offload` drops the local copies of this
host's own data, and `capsa.node.copies.rebalancer` the copies that it holds for the owner's other hosts. Both delete a
block only after other nodes have just proven all its copies, and deny holding the block meanwhile.

Claim parts are taken in the order of their arrival, so that whole segments become free. No progress is saved: after a
restart, the job begins with the disk as it is.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import deque
from collections.abc import Awaitable, Callable, Set
from contextlib import suppress
from typing import Final

from capsa.core.claims import ClaimPart
from capsa.core.copies.grades import pause_after_count
from capsa.core.copies.overflow import find_emptier
from capsa.core.ids import NodeId
from capsa.core.store.free_space import Margin
from capsa.errors import CapsaError, NoSpaceError
from capsa.node.blocks.pause import Pause
from capsa.node.blocks.sender import BlockSender
from capsa.node.context import Component, NodeContext
from capsa.node.copies.offload import Offloader
from capsa.node.copies.rebalancer import Rebalancer
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.node.state.tables import EMPTIED, REFILLING
from capsa.runtime import Signal, loop_time

_log = logging.getLogger(__name__)
_LOOK_TICKS: Final = 2
"""The interval between two measurements of the free space, in ticks."""
_STEP_SEGMENTS: Final = 2
"""How many segments' worth of blocks are deleted before the store is compacted."""
_STEP_PARTS_MAX: Final = 256
_GAP_DIVISOR: Final = 20
"""A host is emptier if its free space exceeds this host's by `Margin.CROWDED` divided by this: by 1% of the disk."""
_REST_SECONDS_MAX: Final = 24 * 3600.0
_BACKOFF_SECONDS_MAX: Final = 900.0


class Overflow(Component):
    """Keeps space free on this disk for as long as another of the owner's hosts has more."""

    def __init__(
        self,
        context: NodeContext,
        peers: PeerStack,
        sender: BlockSender,
        pause: Pause,
        offloader: Offloader,
        rebalancer: Rebalancer,
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._members = peers.members
        self._listeners = peers.listeners
        self._liveness = peers.liveness
        self._sender = sender
        self._pause = pause
        self._offloader = offloader
        self._rebalancer = rebalancer
        self._worker = PeriodicWorker(
            self._make_room, pause=_LOOK_TICKS * self._timing.tick, log=_log, failure="handing data over postponed"
        )
        self._queue = deque[bytes]()
        """The claim parts that the current pass over the store has yet to visit."""
        self._freed_in_pass = 0
        self._busy_seconds = 0.0
        """How long the current pass has worked so far."""
        self._tried = set[NodeId]()
        """The hosts that had more free space than this one when it last began to hand data over."""
        self._present = set[NodeId]()
        """The nodes that were online when the current or the last pass began."""
        self._rest_until = -math.inf
        """When to try again after a pass that freed nothing, unless a further host is online or has become emptier."""
        self._rest_for_writes_until = -math.inf
        """When a write that meets a full disk may cut that rest short."""
        self._backoff_seconds = self._timing.replicate
        """The least length of the next rest. It doubles for as long as the passes free nothing."""
        self._steps = 0
        """How often this job has tried to free space."""
        self._announced: dict[NodeId, int] = {}
        self._stepped = Signal()

    @property
    def is_on(self) -> bool:
        """Whether this node hands data over. A store in a bucket does not run full with the disk."""
        return self._config.offload_when_full and self._config.serving and self._storage.bucket is None

    async def run(self) -> None:
        """Watch the free space, and hand data over when it is short, until cancelled."""
        await self._worker.run(at_once=True)

    async def making_room(self, write: Callable[[], Awaitable[None]]) -> None:
        """Run a write. If the disk is full, wait while data is handed over, and repeat the write.

        Raises `NoSpaceError` if no space can be freed, or not within the timeout of a transfer.
        """
        give_up_at = loop_time() + self._timing.transfer
        while True:
            steps = self._steps
            try:
                return await write()
            except NoSpaceError:
                if not await self._wait_for_step(give_up_at):
                    raise
            if self._steps == steps:
                # The disk is not crowded. Either space has just become free, or another limit applies, such as a quota.
                return await write()

    async def _wait_for_step(self, give_up_at: float) -> bool:
        """Wait for the next attempt to free space; return False if none is to come before that event loop time."""
        self._rest_until = min(self._rest_until, self._rest_for_writes_until)
        if not self.is_on or self._is_resting() or await self._is_hindered():
            return False
        self._worker.wake()
        with suppress(TimeoutError):
            async with asyncio.timeout_at(give_up_at):
                await self._stepped.wait()
        return loop_time() < give_up_at

    async def _make_room(self) -> None:
        margin = Margin.CROWDED
        try:
            while await self._is_short_of(margin) and not self._is_resting() and not await self._is_hindered():
                margin = Margin.ROOMY
                await self._step()
                self._note_step()
        finally:
            self._stepped.fire()

    def _note_step(self) -> None:
        self._steps += 1
        self._stepped.fire()

    async def _is_short_of(self, margin: Margin) -> bool:
        """Measure and announce the free space, and return whether it is below a margin."""
        # The usual announcements are too rare for the other hosts to choose receivers by them.
        await self._listeners.update()
        announced = self._announced_free()
        for node, free in announced.items():
            if free > self._announced.get(node, free):
                self._sender.clear_refusals(node)
        self._announced = announced
        return not await self._store.room_to_spare(margin)

    async def _is_hindered(self) -> bool:
        is_unusable = self._storage.segments.failure is not None or self._rebalancer.departure is not None
        return is_unusable or self._pause.is_on or await self._on_disk(self._state.value, REFILLING) == EMPTIED

    def _is_resting(self) -> bool:
        return loop_time() < self._rest_until and not self._has_new_host()

    def _has_new_host(self) -> bool:
        """Whether a host has come online or has become emptier since the current or the last pass began."""
        return bool(set(self._liveness.present()) - self._present or self._emptier(self._store.free) - self._tried)

    def _announced_free(self) -> dict[NodeId, int]:
        records = {node: self._members.record(node) for node in self._members.other_computers()}
        return {node: record.free for node, record in records.items() if record is not None}

    def _emptier(self, free: int, size: int = 0) -> set[NodeId]:
        gap = self._store.margin_size(Margin.CROWDED) // _GAP_DIVISOR
        return find_emptier(self._announced_free(), free=free, size=size, gap=gap) & self._sender.takers()

    async def _step(self) -> None:
        """Hand over the next claim parts, and give the space of their blocks back to the disk."""
        began, free, freed = loop_time(), self._store.free, 0
        if not self._queue:
            await self._begin_pass()
        for _ in range(min(len(self._queue), _STEP_PARTS_MAX)):
            if freed >= _STEP_SEGMENTS * self._config.segment_size or self._pause.is_on:
                break
            part = await self._storage.readable_part(self._queue.popleft())
            if part is not None and not part.is_of_pages:
                freed += await self._hand_over(part, self._emptier(free + freed, sum(part.sizes.values())))
        while await self._storage.segments.compact_tightly():
            await self._store.look()
            self._note_step()
        self._freed_in_pass += freed
        self._busy_seconds += loop_time() - began
        if freed:
            _log.info("this disk is nearly full: %d bytes were deleted here, as other hosts hold them", freed)
        if not self._queue and not self._freed_in_pass:
            self._begin_rest()

    def _begin_rest(self) -> None:
        pause = min(pause_after_count(self._busy_seconds), _REST_SECONDS_MAX)
        self._rest_for_writes_until = loop_time() + max(pause, self._timing.replicate)
        self._rest_until = loop_time() + max(pause, self._backoff_seconds)
        self._backoff_seconds = min(2 * self._backoff_seconds, _BACKOFF_SECONDS_MAX)

    async def _begin_pass(self) -> None:
        if self._freed_in_pass or self._has_new_host():
            self._backoff_seconds = self._timing.replicate
        self._queue.extend(await self._storage.segments.parts_by_arrival(self._config.owner))
        # Hosts that run full together begin at different places, because two that move the same block both give way.
        self._queue.rotate(int.from_bytes(self._entropy.take(8), "big") % max(1, len(self._queue)))
        self._freed_in_pass = 0
        self._busy_seconds = 0.0
        self._rest_until = -math.inf
        self._tried = self._emptier(self._store.free)
        self._present = set(self._liveness.present())

    async def _hand_over(self, part: ClaimPart, receivers: Set[NodeId]) -> int:
        """Move a claim part's blocks to `receivers`, or delete those that are surplus; return the bytes deleted."""
        here = sorted(part.sizes.keys() - set(await self._store.missing(list(part.sizes))))
        if not here:
            return 0
        try:
            await (self._offloader if self._members.is_own(part) else self._rebalancer).hand_over(part, receivers)
        except CapsaError as error:
            _log.debug("blocks of a claim stay here for now: %s", error.message)
        # The store spares blocks that a put or a retention protects. Counted as freed, they would prevent any rest.
        return sum(part.sizes[block] for block in await self._store.missing(here))
