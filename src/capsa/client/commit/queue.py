"""Group commit: changes that arrive while a catalog commit is running share the next commit."""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from msgspec import Struct

from capsa.core.files.names import folders_of
from capsa.core.messages import LIST_MAX
from capsa.errors import CapsaError, LostConnectionError
from capsa.runtime import loop_time, shielded

if TYPE_CHECKING:
    from capsa.client.commit.changes import Change, Changed
    from capsa.client.commit.writer import Catalog

_STALE_CHECK_SECONDS: Final = 60.0
_BUSY_SECONDS: Final = 1.0
"""If a commit follows the previous commit within this time, further commits are expected."""
_GATHER_SHARE: Final = 0.25
"""The fraction of the last commit's duration for which the queue waits for more writes before the next commit."""
_GATHER_SECONDS_MAX: Final = 0.1


class _Waiting(Struct):
    change: Change
    catalog: Catalog
    done: asyncio.Future[Changed]


class CommitQueue:
    """The changes of one connection that wait for their commit. It owns the task that records them: `close` it."""

    def __init__(self) -> None:
        self._waiting: deque[_Waiting] = deque()
        self._running: asyncio.Task[None] | None = None
        self._arrived = asyncio.Event()
        self._expected = 0
        """The number of changes to wait for: those of the last commit, plus those that were queued when it ended."""
        self._patience = 0.0
        self._stale_checked_at: float | None = None
        self._hopeful = False
        self._busy_until = 0.0

    async def submit(self, catalog: Catalog, change: Change) -> Changed:
        """Queue a change and wait until it is durably committed, or raise the error that prevented this.

        The commit proceeds even if the caller is cancelled. The queue becomes responsible for the change's claim.
        """
        done: asyncio.Future[Changed] = asyncio.get_running_loop().create_future()
        self._waiting.append(_Waiting(change, catalog, done))
        if len(self._waiting) >= self._expected:
            self._arrived.set()
        if self._running is None:
            self._running = asyncio.create_task(self._run())
        return await shielded(done)

    async def close(self) -> None:
        """Cancel the task that commits the queued changes, and wait until it has ended."""
        if (running := self._running) is not None:
            running.cancel()
            await asyncio.wait([running])

    async def _run(self) -> None:
        taken: list[_Waiting] = []
        try:
            while self._waiting:
                await self._gather()
                taken, began = self._take(), loop_time()
                for one, outcome in zip(taken, await self._record(taken), strict=True):
                    _set_outcome(one.done, outcome)
                self._expected = min(LIST_MAX, len(taken) + len(self._waiting))
                self._patience = min(_GATHER_SECONDS_MAX, _GATHER_SHARE * (loop_time() - began))
        finally:
            self._running = None
            for one in (*taken, *self._waiting):
                _set_outcome(
                    one.done, LostConnectionError("The client was closed before this was stored.", "Send it again.")
                )
            self._waiting.clear()

    async def _gather(self) -> None:
        """Wait briefly for the writers of the last commit to submit their next changes.

        Otherwise the writers would split into two alternating groups, which would halve the size of each commit.
        """
        if len(self._waiting) < self._expected:
            self._arrived.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(self._patience):
                    await self._arrived.wait()

    def _take(self) -> list[_Waiting]:
        """Dequeue the next independent changes: their paths are distinct, and none is inside another."""
        taken, left = list[_Waiting](), deque[_Waiting]()
        paths, folders = set[str](), set[str]()
        for one in self._waiting:
            path, above = one.change.path, tuple(folders_of(one.change.path))
            is_free = path not in paths and path not in folders and paths.isdisjoint(above)
            (taken if is_free and len(taken) < LIST_MAX else left).append(one)
            paths.add(path)
            folders.update(above)
        self._waiting = left
        return taken

    async def _record(self, taken: list[_Waiting]) -> list[Changed | Exception]:
        # These are imported late, because every command creates a queue, but most commands only read.
        from capsa.client.commit.group import CommitGroup
        from capsa.suppression import suppress_and_log

        catalog = taken[-1].catalog
        try:
            if self._stale_checked_at is None or loop_time() - self._stale_checked_at > _STALE_CHECK_SECONDS:
                self._stale_checked_at = loop_time()
                with suppress_and_log(CapsaError, reason="A later commit releases the claims of abandoned puts."):
                    await catalog.release_stale()
            group = CommitGroup(catalog, [one.change for one in taken], more_follow=loop_time() < self._busy_until)
            outcomes = await group.record(hopeful=self._hopeful)
            self._hopeful = self._hopeful if group.has_all_copies is None else group.has_all_copies
            self._busy_until = loop_time() + _BUSY_SECONDS
            return [*outcomes]
        except Exception as error:  # noqa: BLE001 - the waiting callers get the error
            return [error] * len(taken)


def _set_outcome(done: asyncio.Future[Changed], outcome: Changed | Exception) -> None:
    if done.done():
        return
    if isinstance(outcome, Exception):
        done.set_exception(outcome)
        # Retrieving the exception keeps asyncio from logging it if the caller no longer waits.
        done.exception()
    else:
        done.set_result(outcome)
