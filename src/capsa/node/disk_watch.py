"""Watch this node's own disk, and tell other nodes whether it works, crawls or hangs.

`capsa.node.peers.disks` is the other side, which asks.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from capsa.core.peers.disk_states import DiskState, judge_busy_disk
from capsa.errors import DiskError, NoSpaceError
from capsa.node.context import Component, NodeContext
from capsa.runtime import Lane, Workers, loop_time, wait_at_most
from capsa.suppression import suppress_and_log

_TEST_WRITES: Final = 2
"""The number of test writes in a row that must be slow, so that a single hiccup does not count."""
_TEST_KEY: Final = "disk test"


class WatchedWorkers:
    """A wrapper of `Workers` that records the progress of the lane for disk writes."""

    def __init__(self, workers: Workers) -> None:
        self._workers = workers
        self._waiting = 0
        self._progressed_at = 0.0
        self.finished_jobs = 0
        self.last_job_seconds = 0.0
        """How long the last finished job ran, without the time that it spent in the queue."""

    @property
    def stalled_seconds(self) -> float:
        """Return for how long jobs have been waiting without any of them finishing."""
        return loop_time() - self._progressed_at if self._waiting else 0.0

    async def run[**P, R](self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        if lane is not Lane.DISK:
            return await self._workers.run(lane, fn, *args, **kwargs)
        if not self._waiting:
            self._progressed_at = loop_time()
        self._waiting += 1
        try:
            result = await self._workers.run(lane, fn, *args, **kwargs)
        except Exception:
            # A job that fails has finished too, unlike one whose caller was cancelled.
            self._note_finished()
            raise
        finally:
            self._waiting -= 1
        self._note_finished()
        return result

    def _note_finished(self) -> None:
        now = loop_time()
        self.finished_jobs += 1
        self.last_job_seconds = now - self._progressed_at
        self._progressed_at = now


class DiskWatch(Component):
    """Tests this node's disk with a small durable write whenever another node asks for its state."""

    def __init__(self, context: NodeContext, workers: WatchedWorkers) -> None:
        super().__init__(context)
        self._watched = workers
        self._requested = asyncio.Event()
        self._tested = asyncio.Event()
        self._is_slow = False

    async def run(self) -> None:
        """Make the requested tests, one at a time, until cancelled."""
        while True:
            await self._requested.wait()
            self._is_slow = await self._are_writes_slow()
            self._requested.clear()
            self._tested.set()
            self._tested.clear()

    async def _are_writes_slow(self) -> bool:
        for _ in range(_TEST_WRITES):
            with suppress_and_log(DiskError, NoSpaceError, reason="A disk that fails promptly holds up no other node."):
                await self._on_disk(self._state.next_number, _TEST_KEY)
            if self._watched.last_job_seconds < self._timing.slow_disk:
                return False
        return True

    async def examine(self) -> DiskState:
        """Return the disk's state. This takes at most `Timing.hung_disk`, whatever the disk does."""
        patience = self._timing.hung_disk
        if self.is_hung:
            return DiskState.HUNG
        finished_before = self._watched.finished_jobs
        self._requested.set()
        if await wait_at_most(patience, self._tested):
            return DiskState.SLOW if self._is_slow else DiskState.WORKING
        return judge_busy_disk(
            finished_jobs=self._watched.finished_jobs - finished_before,
            seconds=patience,
            slow_seconds=self._timing.slow_disk,
            was_slow=self._is_slow,
        )

    @property
    def is_hung(self) -> bool:
        """Whether the disk has completed no write for so long that other nodes pass this node over."""
        return self._watched.stalled_seconds >= self._timing.hung_disk

    @property
    def is_hung_for_long(self) -> bool:
        """Whether the disk has hung for longer than any other node waits for an answer."""
        return self._watched.stalled_seconds >= self._timing.transfer
