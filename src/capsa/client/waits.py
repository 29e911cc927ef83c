"""Keep a command waiting while its node transfers data slowly, and tell the user when the node waits for a target."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection
from contextlib import AbstractContextManager, closing
from typing import Final

from capsa.core.control.targets import DescribeWaits, Waits
from capsa.errors import CapsaError
from capsa.net.session import Session
from capsa.runtime import loop_time
from capsa.suppression import log_suppressed

_POLL_SECONDS: Final = 5.0


class _WatchedRequest:
    """Lists a request's deadline while the context lasts. This is faster than a generator, and runs for each read."""

    def __init__(self, deadlines: list[asyncio.Timeout | None], deadline: asyncio.Timeout | None) -> None:
        self._deadlines = deadlines
        self._deadline = deadline

    def __enter__(self) -> None:
        self._deadlines.append(self._deadline)

    def __exit__(self, *_: object) -> None:
        self._deadlines.remove(self._deadline)


class WaitWatcher:
    """Asks the node what it is waiting for, while a command has unanswered requests.

    `connect` opens a session for that, because those requests may have taken all the places of their own session.
    """

    def __init__(self, connect: Callable[[], Awaitable[Session]], answer_s: float) -> None:
        self._connect = connect
        self._answer_s = answer_s
        self._reported: Collection[str] = ()
        self._has_requests = asyncio.Event()
        self._deadlines = list[asyncio.Timeout | None]()

    def watching(self, deadline: asyncio.Timeout | None = None) -> AbstractContextManager[None]:
        """Count a request as unanswered, and postpone its deadline for as long as the node is transferring data."""
        self._has_requests.set()
        return _WatchedRequest(self._deadlines, deadline)

    async def run(self, report: Callable[[str], None]) -> None:
        """Watch until cancelled.

        `report` gets a sentence when the node begins to wait for an outage to end.
        """
        while True:
            await self._has_requests.wait()
            self._has_requests.clear()
            await asyncio.sleep(_POLL_SECONDS)
            try:
                await self._watch_while_waiting(report)
            except CapsaError as error:
                log_suppressed(error, reason="The command's own requests report a node that does not answer.")
            if self._deadlines:
                self._has_requests.set()

    async def _watch_while_waiting(self, report: Callable[[str], None]) -> None:
        if not self._deadlines:
            return
        with closing(await self._connect()) as session:
            while self._deadlines:
                if isinstance(waits := (await session.call(DescribeWaits(), timeout=self._answer_s)).body, Waits):
                    self._follow(waits, report)
                await asyncio.sleep(_POLL_SECONDS)

    def _follow(self, waits: Waits, report: Callable[[str], None]) -> None:
        for deadline in self._deadlines if waits.is_transferring else ():
            if deadline is not None and not deadline.expired():
                deadline.reschedule(loop_time() + self._answer_s)
        for name in waits.silent:
            if name not in self._reported:
                report(f"{name} has stopped answering. Waiting up to three minutes for it to come back.")
        self._reported = waits.silent
