"""Scrub the store: read it again, a little at a time, to find damage while other holders can repair it.

How fast and when is decided in `capsa.core.store.scrub`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from capsa.core.encoding import decode, encode
from capsa.core.store.scrub import ScrubProgress
from capsa.errors import CapsaError, FormatError
from capsa.node.settings import NodeConfig
from capsa.node.state.tables import State
from capsa.runtime import Clock, Lane, Workers
from capsa.stores.base import BlockStore

FIRST_SECONDS: Final = 120.0
"""From the start to the first step: a node that starts has more urgent reads."""
STEP_SECONDS: Final = 10.0
_IDLE_SECONDS_MAX: Final = 3600.0
_NOTE_SECONDS: Final = 60.0
"""Between notes of how far a pass is: a crash has so much of it done again."""
_FAILED_SECONDS: Final = 300.0
_PROGRESS: Final = "scrub"
_PROGRESS_SIZE_MAX: Final = 256

_log = logging.getLogger(__name__)


class Scrubber:
    """Reads the store again and again. `found` is told when a step met damage."""

    def __init__(
        self,
        config: NodeConfig,
        *,
        store: BlockStore,
        state: State,
        workers: Workers,
        clock: Clock,
        found: Callable[[], None],
    ) -> None:
        self._config = config
        self._store = store
        self._state = state
        self._workers = workers
        self._clock = clock
        self._found = found
        self._progress: ScrubProgress | None = None
        self._counted_until = 0.0
        self._noted_at = float("-inf")

    async def progress(self) -> ScrubProgress:
        """How far it is."""
        if self._progress is None:
            kept = await self._workers.run(Lane.DISK, self._state.value, _PROGRESS)
            try:
                before = decode(ScrubProgress, kept, size_max=_PROGRESS_SIZE_MAX) if kept else ScrubProgress()
            except FormatError:
                before = ScrubProgress()
            if self._progress is None:  # nobody else recalled it meanwhile
                self._progress = before.resumed(self._clock.now(), self._config.timing.scrub)
                self._counted_until = asyncio.get_running_loop().time()
        return self._progress

    async def run(self) -> None:
        """Scrub until cancelled."""
        await self.progress()
        await asyncio.sleep(min(FIRST_SECONDS, self._config.timing.scrub))
        while True:
            try:
                pause = await self._go_on()
            except CapsaError as error:
                _log.warning("scrubbing postponed: %s", error.message)
                pause = _FAILED_SECONDS
            await asyncio.sleep(pause)

    async def _go_on(self) -> float:
        """Do what is due; seconds until something is again."""
        progress, period = self._count_time(await self.progress()), self._config.timing.scrub
        idle = progress.due_in(period, self._config.node)
        if idle:
            await self._note(progress)
            return min(idle, _IDLE_SECONDS_MAX)
        if not progress.under_way:
            progress = progress.begun(self._clock.now())
        held = (await self._store.stats()).size_bytes
        rate = progress.rate(held, period)
        looked = await self._store.scrub(progress.position, int(rate * STEP_SECONDS))
        progress = progress.stepped(looked.position, looked.size_bytes, len(looked.damaged), self._clock.now())
        await self._note(progress, at_once=bool(looked.damaged) or not progress.under_way)
        if looked.damaged:
            _log.warning("scrubbing found %d damaged blocks", len(looked.damaged))
            self._found()
        return max(STEP_SECONDS, looked.size_bytes / rate)

    def _count_time(self, progress: ScrubProgress) -> ScrubProgress:
        passed = asyncio.get_running_loop().time()
        progress = progress.passed(passed - self._counted_until)
        self._counted_until = passed
        return progress

    async def _note(self, progress: ScrubProgress, *, at_once: bool = True) -> None:
        """Let this be the progress, durably if that is due."""
        now = asyncio.get_running_loop().time()
        self._progress = progress
        if at_once or now >= self._noted_at + _NOTE_SECONDS:
            self._progress = progress.written(self._clock.now())
            await self._workers.run(Lane.DISK, self._state.set_value, _PROGRESS, encode(self._progress))
            self._noted_at = now
