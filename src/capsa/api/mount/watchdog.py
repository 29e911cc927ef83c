"""Abort a mount's requests when no node answers. Requests that are merely slow are not aborted."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from math import inf
from typing import Final

from capsa.advice import advise, at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers, ask_transfers
from capsa.errors import CapsaError, DeadlineError
from capsa.runtime import loop_time
from capsa.suppression import log_suppressed

STALL_SECONDS: Final = 8.0
"""How long a request may wait without any data arriving. This is longer than a restart of the local node."""
_POLL_SECONDS: Final = 1.0


class Watchdog:
    """Times out a mount's requests when no data is arriving. Its `run` method must be running as a task."""

    def __init__(self, connection: CommandContext) -> None:
        self._connection = connection
        self._waiting: dict[asyncio.Timeout, float] = {}
        self._some_wait = asyncio.Event()
        self._counts = 0, 0
        self._has_node = True
        self._moved_at = self._gave_up_at = -inf

    @asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        """Guard a request: raise `DeadlineError` in this context if no data arrives for `STALL_SECONDS`."""
        try:
            async with asyncio.timeout(None) as deadline:
                began = loop_time()
                # The kernel retries a failed read at once. That retry gets a short timeout instead of a second full
                # one.
                if began < self._gave_up_at + _POLL_SECONDS:
                    began += _POLL_SECONDS - STALL_SECONDS
                self._waiting[deadline] = began
                self._some_wait.set()
                try:
                    yield
                finally:
                    del self._waiting[deadline]
        except TimeoutError:
            if not self._has_node:
                raise DeadlineError(
                    "This computer's node does not answer.", advise("Start it with `capsa up`.")
                ) from None
            raise DeadlineError(
                "No node that has this answers.", at_terminal("`capsa status` says which are off.")
            ) from None

    async def run(self) -> None:
        """Check for progress once a second while requests are waiting, and time out stalled ones, until cancelled."""
        while True:
            await self._some_wait.wait()
            await asyncio.sleep(_POLL_SECONDS)
            if not self._waiting:
                self._some_wait.clear()
            elif min(self._waiting.values()) < loop_time() - _POLL_SECONDS and await self._has_progress():
                self._moved_at = loop_time()
            for deadline, began in self._waiting.items():
                if loop_time() >= max(began, self._moved_at) + STALL_SECONDS and deadline.when() is None:
                    self._gave_up_at = loop_time()
                    deadline.reschedule(self._gave_up_at)

    async def _has_progress(self) -> bool:
        """Whether any data has arrived since the last check, or a transfer from an online node is in progress."""
        link = self._connection.link
        try:
            async with asyncio.timeout(_POLL_SECONDS):
                lines, peers = await ask_transfers(link), await ask_peers(link)
        except (TimeoutError, CapsaError) as error:
            log_suppressed(error, reason="A node that does not answer counts as making no progress.")
            self._has_node = False
            return False
        self._has_node = True
        before, online = self._counts, {one.node for one in peers if one.state == "alive"}
        self._counts = sum(line.fetched_size for line in lines), self._connection.catalog.pages.added
        return self._counts != before or any(line.under_way and line.node in online for line in lines)
