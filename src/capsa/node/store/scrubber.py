"""Scrub the store: read it again, a little at a time, to find damage while other holders can repair it.

How fast and when is decided in `capsa.core.store.scrub`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from capsa.core.store.scrub import METERED_RATE_MIN, RATE_MIN, ScrubProgress
from capsa.node.context import Component, NodeContext
from capsa.node.periodic import PeriodicWorker
from capsa.runtime import loop_time
from capsa.stores.base import BlockStore

FIRST_SECONDS: Final = 120.0
"""The delay from the node's start to the first scrubbing step, because a starting node has more urgent reads."""
STEP_SECONDS: Final = 10.0
_IDLE_SECONDS_MAX: Final = 3600.0
_NOTE_SECONDS: Final = 60.0
"""The interval at which the scrubbing progress is saved. A crash repeats at most this much work."""
_FAILED_SECONDS: Final = 300.0
_PROGRESS: Final = "scrub"
_PROGRESS_SIZE_MAX: Final = 256

_log = logging.getLogger(__name__)


class Scrubber(Component):
    """Slowly rereads and verifies all stored blocks to detect bit rot, and calls `found` when it finds damage."""

    def __init__(self, context: NodeContext, found: Callable[[], None]) -> None:
        super().__init__(context)
        self._store: BlockStore = self._storage.guests
        self._found = found
        self._progress: ScrubProgress | None = None
        self._counted_until = 0.0
        self._noted_at = float("-inf")
        self._worker = PeriodicWorker(self._step, pause=STEP_SECONDS, log=_log, failure="scrubbing postponed")

    async def progress(self) -> ScrubProgress:
        """Return how far the current pass is."""
        if self._progress is None:
            before = await self._load_value(_PROGRESS, ScrubProgress, size_max=_PROGRESS_SIZE_MAX) or ScrubProgress()
            # Check again, because another task may have loaded the progress meanwhile.
            if self._progress is None:
                self._progress = before.resumed(self._clock.now(), self._timing.scrub)
                self._counted_until = loop_time()
        return self._progress

    async def run(self) -> None:
        """Scrub until cancelled."""
        await self.progress()
        await asyncio.sleep(min(FIRST_SECONDS, self._timing.scrub))
        await self._worker.run(at_once=True)

    async def scrub_until(self, until: float) -> None:
        """Verify stored blocks without pauses, until no scrubbing is due or the event loop's time is `until`."""
        while loop_time() < until:
            await self._scrub_next()
            if not (await self.progress()).under_way:
                return
        await self._update_progress(await self.progress())

    async def _step(self) -> None:
        # This long pause stays in effect only if the step raises an error.
        self._worker.pause = _FAILED_SECONDS
        self._worker.pause = await self._scrub_next()

    async def _scrub_next(self) -> float:
        """Scrub the next portion of the store if a pass is due, and return the seconds until the next step."""
        progress, period = self._count_time(await self.progress()), self._timing.scrub
        idle = progress.due_in(period, self._config.node)
        if idle:
            await self._update_progress(progress)
            return min(idle, _IDLE_SECONDS_MAX)
        if not progress.under_way:
            progress = progress.begun(self._clock.now())
        held = (await self._store.stats()).size_bytes
        rate = progress.rate(held, period, RATE_MIN if self._storage.bucket is None else METERED_RATE_MIN)
        looked = await self._store.scrub(progress.position, int(max(rate, RATE_MIN) * STEP_SECONDS))
        progress = progress.stepped(looked.position, looked.size_bytes, len(looked.damaged), self._clock.now())
        await self._update_progress(progress, at_once=bool(looked.damaged) or not progress.under_way)
        if looked.damaged:
            _log.warning("scrubbing found %d damaged blocks", len(looked.damaged))
            self._found()
        return max(STEP_SECONDS, looked.size_bytes / rate)

    def _count_time(self, progress: ScrubProgress) -> ScrubProgress:
        passed = loop_time()
        progress = progress.passed(passed - self._counted_until)
        self._counted_until = passed
        return progress

    async def _update_progress(self, progress: ScrubProgress, *, at_once: bool = True) -> None:
        """Update the scrubbing progress, and save it if `at_once` is true or the last save was long enough ago."""
        now = loop_time()
        self._progress = progress
        if at_once or now >= self._noted_at + _NOTE_SECONDS:
            self._progress = progress.written(self._clock.now())
            await self._save_value(_PROGRESS, self._progress)
            self._noted_at = now
