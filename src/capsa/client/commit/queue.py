"""Group commit: changes that arrive while a catalog commit is running share the next commit."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.commit.budgets import CARRIED_FILE_SIZE_MAX, CarryLimit
from capsa.core.files.names import folders_of
from capsa.core.messages import LIST_MAX
from capsa.errors import CapsaError, LostConnectionError
from capsa.runtime import loop_time, shielded, start_task

if TYPE_CHECKING:
    from capsa.client.commit.changes import Change, Changed, NewVersion
    from capsa.client.commit.writer import Catalog
    from capsa.core.catalog.histories import Edit
    from capsa.core.catalog.view import PathView
    from capsa.core.ids import ClaimId

_STALE_CHECK_SECONDS: Final = 60.0
_BUSY_SECONDS: Final = 1.0
"""If a commit follows the previous commit within this time, further commits are expected."""
_GATHER_SHARE: Final = 0.25
"""The fraction of the last commit's duration for which the queue waits for more writes before the next commit."""
_GATHER_SECONDS_MAX: Final = 0.1


class _Waiting(Struct, eq=False):
    change: Change
    catalog: Catalog
    done: asyncio.Future[Changed]
    carried: int
    """The bytes of an upload that the commit has to send."""


class _DecisionError(CapsaError):
    """Carries an unexpected error of one change, as from a program's condition, past the other changes of its group."""

    def __init__(self, error: Exception) -> None:
        super().__init__(str(error))
        self.error = error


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
        self._limit = CarryLimit()
        self._carried = 0
        """The bytes of the queued uploads that their commits have to send."""
        self._abandoned: list[tuple[Catalog, ClaimId]] = []
        """The claims of cancelled uploads whose blocks have yet to be freed."""
        self._is_closed = False

    async def submit(self, catalog: Catalog, change: Change) -> Changed:
        """Queue a change and wait until it is durably committed, or raise the error that prevented this.

        The queue becomes responsible for the change's claim. If the caller is cancelled before the commit has begun, a
        version with new content is dropped. Any other change is still committed.
        """
        arrival = change.arrival
        # An upload without blocks in memory comes from a put, whose repetition reuses the blocks that it has sent.
        is_resumable = arrival is not None and not arrival.unsent
        waiting = None
        try:
            waiting = await self._enqueue(catalog, replace(change, decide=partial(_decide_alone, change.decide)))
            return await shielded(waiting.done)
        except _DecisionError as failed:
            raise failed.error from None
        except asyncio.CancelledError:
            if arrival is not None and (arrival.is_upload or not arrival.is_open):
                self._drop(catalog, arrival, waiting, is_resumable=is_resumable)
            raise

    async def _enqueue(self, catalog: Catalog, change: Change) -> _Waiting:
        """Append a change to the queue. An upload that its commit cannot carry is sent first."""
        arrival, carried = change.arrival, 0
        if arrival is not None and arrival.is_upload:
            carried = arrival.unsent_size
            if not self._may_carry(arrival):
                await self._send_ahead(catalog, change, carried)
                carried = 0
        waiting = _Waiting(change, catalog, asyncio.get_running_loop().create_future(), carried)
        self._waiting.append(waiting)
        self._carried += carried
        if len(self._waiting) >= self._expected:
            self._arrived.set()
        self._start()
        return waiting

    def _start(self) -> None:
        if self._running is None:
            self._running = start_task(self._run())

    def _drop(self, catalog: Catalog, arrival: NewVersion, waiting: _Waiting | None, *, is_resumable: bool) -> None:
        """Drop a cancelled version unless its commit has begun. `waiting` is None if it was still being sent ahead."""
        if waiting is not None:
            if waiting not in self._waiting:
                return
            self._waiting.remove(waiting)
            self._carried -= waiting.carried
        # The queue's task frees the blocks, because a cancelled caller must not wait for the node.
        if arrival.is_open and not is_resumable and not self._is_closed:
            self._abandoned.append((catalog, arrival.entry.claim))
            self._start()

    def _may_carry(self, upload: NewVersion) -> bool:
        """Whether an upload's commit would still be short enough for the other writes that wait for it."""
        if upload.entry.size > CARRIED_FILE_SIZE_MAX:
            return False
        if not upload.unsent:
            # The local node may still be uploading packs in the background.
            return upload.entry.packing is None
        return self._carried + upload.unsent_size <= self._limit.size

    async def _send_ahead(self, catalog: Catalog, change: Change, size: int) -> None:
        # This is imported late, because every command creates a queue, but most commands only read.
        from capsa.client.commit.unclaimed import send_ahead

        began = loop_time()
        await send_ahead(catalog, change)
        self._limit.note_sent(size, loop_time() - began)

    async def close(self) -> None:
        """Cancel the task that commits the queued changes, and wait until it has ended."""
        self._is_closed = True
        if (running := self._running) is not None:
            running.cancel()
            await asyncio.wait([running])

    async def _run(self) -> None:
        taken: list[_Waiting] = []
        try:
            while self._waiting or self._abandoned:
                await self._free_abandoned()
                await self._gather()
                taken, began = self._take(), loop_time()
                if not taken:
                    continue
                carried = sum(one.carried for one in taken)
                self._carried -= carried
                for one, outcome in zip(taken, await self._record(taken), strict=True):
                    _set_outcome(one.done, outcome)
                self._limit.note_commit(carried, loop_time() - began)
                self._expected = min(LIST_MAX, len(taken) + len(self._waiting))
                self._patience = min(_GATHER_SECONDS_MAX, _GATHER_SHARE * (loop_time() - began))
                # The blocks of these writes no longer count against the memory budget.
                taken.clear()
        finally:
            self._running = None
            for one in (*taken, *self._waiting):
                _set_outcome(
                    one.done, LostConnectionError("The client was closed before this was stored.", "Send it again.")
                )
            self._waiting.clear()
            self._carried = 0

    async def _free_abandoned(self) -> None:
        abandoned, self._abandoned = self._abandoned, []
        if abandoned:
            catalog, _ = abandoned[-1]
            await catalog.recorder.signer.give_up([claim for _, claim in abandoned])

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
        """Dequeue the next independent changes: their paths are distinct, and none is inside another.

        A change whose note depends on the note of an earlier change waits for the next commit.
        """
        taken, left = list[_Waiting](), deque[_Waiting]()
        paths, folders, noted = set[str](), set[str](), set[str]()
        for one in self._waiting:
            path, above = one.change.path, tuple(folders_of(one.change.path))
            is_free = path not in paths and path not in folders and paths.isdisjoint(above)
            if note := one.change.note:
                is_free = is_free and note.depends_on not in noted
                noted.add(note.path)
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


def _decide_alone(decide: Callable[[PathView], Edit], view: PathView) -> Edit:
    """Decide a change, and turn any unexpected error into a refusal of only that change."""
    try:
        return decide(view)
    except CapsaError:
        raise
    except Exception as error:
        raise _DecisionError(error) from error


def _set_outcome(done: asyncio.Future[Changed], outcome: Changed | Exception) -> None:
    if done.done():
        return
    if isinstance(outcome, Exception):
        done.set_exception(outcome)
        # Retrieving the exception keeps asyncio from logging it if the caller no longer waits.
        done.exception()
    else:
        done.set_result(outcome)
