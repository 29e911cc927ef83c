"""The loop of a node's background jobs: run, wait for a pause or a wake-up, run again."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from capsa.errors import CapsaError
from capsa.runtime import loop_time, wait_at_most

_IDLE_TICKS: Final = 20
_IDLE_SECONDS_MAX: Final = 10.0


class Ticks:
    """A shared timer for the jobs that monitor other nodes.

    It fires less often while nothing changes, to save power.
    """

    def __init__(self, tick: float) -> None:
        self._tick = tick
        self._idle_seconds = min(_IDLE_TICKS * tick, _IDLE_SECONDS_MAX)
        self._changed_at = -math.inf
        self._changed = asyncio.Event()

    def note_change(self) -> None:
        """Have all jobs run at their next tick."""
        # Without an event loop there is no time to record, but there is no running job either.
        with suppress(RuntimeError):
            self._changed_at = loop_time()
        self._changed.set()
        self._changed.clear()

    async def wait(self, deadline: float = math.inf) -> None:
        """Sleep until the first tick after a change or after `deadline`, but for some seconds at most.

        `deadline` is in the event loop's time.

        A change during the last tick counts too, because the caller may have been busy then.
        """
        began = loop_time()
        ticks = math.ceil(min(max(deadline - began, 0.0), self._idle_seconds) / self._tick)
        is_idle = ticks > 1 and began - self._changed_at > self._tick
        if not is_idle or await wait_at_most(ticks * self._tick, self._changed):
            await asyncio.sleep(self._tick - (loop_time() - began) % self._tick)


class PeriodicWorker:
    """Runs a job again and again, one run at a time. A run that fails is logged as a warning, and the next follows."""

    def __init__(
        self, job: Callable[[], Awaitable[None]], *, pause: float | None, log: logging.Logger, failure: str
    ) -> None:
        """Create a worker for a job. `failure` is the prefix of the warning that is logged if the job fails."""
        self.pause = pause
        """Seconds from the end of one run to the next, or None to run only when woken; the job may change it."""
        self._job = job
        self._log = log
        self._failure = failure
        self._woken = asyncio.Event()

    def wake(self) -> None:
        """Cut the pause short. All calls during a run lead to one more run after it."""
        self._woken.set()

    async def run(self, *, at_once: bool = False) -> None:
        """Run the job until cancelled: first after a pause, or `at_once`."""
        if at_once:
            await self._run_job()
        while True:
            await wait_at_most(self.pause, self._woken)
            self._woken.clear()
            await self._run_job()

    async def run_on(self, ticks: Ticks, deadline: Callable[[], float] = lambda: math.inf) -> None:
        """Run the job at once, and then whenever a shared timer fires, instead of after the worker's own pause.

        The timer skips ticks while nothing changes. `deadline` returns the event loop time at which a run is due
        anyway.
        """
        while True:
            await self._run_job()
            await ticks.wait(deadline())

    async def _run_job(self) -> None:
        try:
            await self._job()
        except CapsaError as error:
            self._log.warning("%s: %s", self._failure, error.message)
