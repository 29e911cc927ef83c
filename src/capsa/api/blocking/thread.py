"""The background thread in which a `Client` runs its `AsyncClient`, and the calls between it and other threads."""

from __future__ import annotations

import asyncio
import atexit
import os
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import CancelledError, Future
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue
from typing import Any, Final

from capsa.api.async_client import AsyncClient
from capsa.api.home.hosting import check_may_block
from capsa.errors import CapsaError, LostConnectionError, UsageError

_CLEANUP_SECONDS: Final = 30.0
"""How long a thread waits for a cleanup. A cleanup that takes longer continues in the background."""


class CallingThread:
    """A thread that waits for a blocking call, and meanwhile runs the functions that this call passes back to it."""

    def __init__(self) -> None:
        self._jobs: SimpleQueue[tuple[Callable[[], Any], Future[Any]] | None] = SimpleQueue()

    async def run[T](self, job: Callable[[], T]) -> T:
        """Call a function in the waiting thread, and return its result. This is awaited in the background thread."""
        outcome: Future[T] = Future()
        self._jobs.put((job, outcome))
        return await asyncio.wrap_future(outcome)

    def work_until(self, call: Future[Any]) -> None:
        """Run the functions that are passed to `run`, until the call has ended."""
        call.add_done_callback(lambda _: self._jobs.put(None))
        for job, outcome in iter(self._jobs.get, None):
            if outcome.set_running_or_notify_cancel():
                try:
                    outcome.set_result(job())
                except Exception as error:  # noqa: BLE001 - the error is raised again by `run`
                    outcome.set_exception(error)


class ClientThread:
    """A background thread that runs an event loop with an open `AsyncClient`."""

    def __init__(self, client: AsyncClient, root: Path) -> None:
        """Start the thread, and block until the client of the data directory `root` is open, or raise its error."""
        self.client = client
        self._place = root.resolve()
        self._process = os.getpid()
        self._error: BaseException | None = None
        self._loop: asyncio.AbstractEventLoop
        self._closing: asyncio.Event
        self._accepts_work = True
        self._calls: set[Future[Any]] = set()
        """The calls for which other threads are waiting."""
        check_may_block(self._place)
        opened: Future[None] = Future()
        # A daemon thread lets a program exit even if it forgets to close the client. `atexit` closes the client first.
        self._thread = threading.Thread(target=self._work, args=(opened,), name="capsa-client", daemon=True)
        self._thread.start()
        opened.result()
        atexit.register(self.close)

    @property
    def is_inherited(self) -> bool:
        """Whether this is a forked process, in which the thread does not exist."""
        return self._process != os.getpid()

    def run[T](self, work: Coroutine[Any, Any, T], caller: CallingThread | None = None) -> T:
        """Run a coroutine in the background thread, and return its result. An interrupt cancels the coroutine."""
        try:
            self._check_may_wait()
        except UsageError:
            work.close()
            raise
        if (future := self._submit(work)) is None:
            raise self._why_ended()
        try:
            self._calls.add(future)
            # The client may have cancelled the other calls just before this one was added.
            if not self._accepts_work:
                future.cancel()
            if caller is not None:
                caller.work_until(future)
            return future.result()
        except CancelledError:
            # The call was cancelled because the client is closing.
            raise self._why_ended() from None
        except BaseException:
            future.cancel()
            raise
        finally:
            self._calls.discard(future)

    def clean_up(self, work: Coroutine[Any, Any, None], *, wait: bool) -> None:
        """Run a cleanup coroutine in the background thread, unless the client is closed or belongs to the parent.

        The garbage collector may call this in any thread, even in one for which the background thread is waiting. So
        `wait` is only for a cleanup whose effects the program can see, and the wait has a limit. In any case, the
        cleanup begins before a later call does.
        """
        if self.is_inherited:
            work.close()
            return
        future = self._submit(work)
        if wait and future is not None and threading.current_thread() is not self._thread:
            with suppress(CancelledError, TimeoutError):
                future.result(_CLEANUP_SECONDS)

    def _check_may_wait(self) -> None:
        """Raise `UsageError` if the calling thread would wait for ever."""
        if self.is_inherited:
            raise UsageError(
                "This call began before the process was forked, and continues only in the parent.",
                "Repeat the call in this process.",
            )
        if threading.current_thread() is self._thread:
            raise UsageError(
                "A client cannot be used by a callback that it calls itself.", "Use it after the call has returned."
            )
        check_may_block(self._place)

    def _submit[T](self, work: Coroutine[Any, Any, T]) -> Future[T] | None:
        """Pass a coroutine to the event loop. If the client is closing, discard the coroutine and return None."""
        if self._accepts_work:
            # The event loop may have closed since the check above.
            with suppress(RuntimeError):
                return asyncio.run_coroutine_threadsafe(work, self._loop)
        work.close()
        return None

    def _why_ended(self) -> CapsaError:
        if isinstance(self._error, CapsaError):
            return self._error
        return LostConnectionError("The client was closed during the call.", "Make a new one.")

    def close(self) -> None:
        """Close the client, and wait for the thread to exit. Does nothing if repeated, or in a forked process."""
        self.end()
        if not self.is_inherited and threading.current_thread() is not self._thread:
            self._thread.join()

    def end(self) -> None:
        """Ask the thread to shut down, without waiting. A finalizer may call this from any thread."""
        if not self.is_inherited and self._thread.is_alive():
            # The event loop may have closed since the check above.
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self._closing.set)

    def _work(self, opened: Future[None]) -> None:
        try:
            asyncio.run(self._serve(opened))
        except BaseException as error:  # noqa: BLE001 - the error is raised again in the client's caller
            self._error = error
            if not opened.done():
                opened.set_exception(error)
        finally:
            atexit.unregister(self.close)

    async def _serve(self, opened: Future[None]) -> None:
        self._loop, self._closing = asyncio.get_running_loop(), asyncio.Event()
        async with self.client:
            opened.set_result(None)
            try:
                await self._closing.wait()
            finally:
                self._cancel_calls()

    def _cancel_calls(self) -> None:
        """Cancel the running calls, and refuse later ones.

        This must precede the closing of the client, which waits for its workers: a worker may itself be waiting for a
        call, if it stores a file that this client has opened. And an event loop that is shutting down still accepts
        coroutines, but neither finishes nor cancels them.
        """
        self._accepts_work = False
        for call in self._calls.copy():
            call.cancel()
