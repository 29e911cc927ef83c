"""The loop of a node's background jobs: run, wait for a pause or a wake-up, run again."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable

from capsa.errors import CapsaError
from capsa.runtime import wait_at_most


class PeriodicWorker:
    """Runs a job again and again, one run at a time. A run that fails is logged as a warning, and the next follows."""

    def __init__(
        self, job: Callable[[], Awaitable[None]], *, pause: float | None, log: logging.Logger, failure: str
    ) -> None:
        """`failure` begins the line that `log` gets when the job raises a `CapsaError`."""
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

    async def _run_job(self) -> None:
        try:
            await self._job()
        except CapsaError as error:
            self._log.warning("%s: %s", self._failure, error.message)
