"""The real clock, random source and threads (see `capsa.runtime`)."""

from __future__ import annotations

import asyncio
import os
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from queue import SimpleQueue
from threading import Thread
from typing import Any, Final

from capsa.errors import UsageError
from capsa.platform.entropy import SystemEntropy
from capsa.platform.limits import usable_cores
from capsa.runtime import Lane

__all__ = ["SystemClock", "SystemEntropy", "ThreadWorkers"]

_PARALLEL_MAX: Final = 8
"""The maximum number of parallel worker threads. The one thread that reads files cannot keep more busy."""


class SystemClock:
    """The machine's wall clock."""

    def now(self) -> float:
        return time.time()


class ThreadWorkers:
    """Runs blocking functions in threads, with a separate thread pool for each kind of work (`Lane`).

    The pools named in the constructor start immediately, and the others on first use.
    """

    def __init__(self, *started: Lane) -> None:
        self._lanes = {lane: _LaneThreads(lane) for lane in started}
        self._inline: Lane | None = None
        self._process = os.getpid()

    async def run[**P, R](self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        # A forked child has none of the threads, and must not write to the files of its parent's node.
        if self._process != os.getpid():
            raise UsageError("This work began before the process was forked, and continues only in the parent.")
        if lane not in self._lanes:
            self._lanes[lane] = _LaneThreads(lane)
        if lane is self._inline and self._lanes[lane].is_idle:
            result = fn(*args, **kwargs)
            # Other tasks get their turn, as they would while a thread runs the job.
            await asyncio.sleep(0)
            return result
        done: asyncio.Future[R] = asyncio.get_running_loop().create_future()
        self._lanes[lane].put(done, partial(fn, *args, **kwargs))
        try:
            return await done
        finally:
            # Break the reference cycle between an error and its future, as `_LaneThreads._do` explains.
            del done

    @contextmanager
    def running_inline(self, lane: Lane) -> Iterator[None]:
        """Within the context, run the jobs of a serial lane on the event loop, whenever its thread has none left.

        Switching to a thread and back takes longer than a small query. Use this only for a chain of short jobs, beside
        which the event loop has nothing urgent to do.
        """
        assert lane is not Lane.PARALLEL
        before, self._inline = self._inline, lane
        try:
            yield
        finally:
            self._inline = before

    def close(self, *, wait: bool = True) -> None:
        """Stop the threads after all submitted jobs, and by default wait for that."""
        for lane in self._lanes.values():
            lane.close(wait=wait)
        self._lanes.clear()


class _LaneThreads:
    """A thread pool that starts jobs in order, and reports finished jobs to the event loop in batches.

    The standard library's executor wakes the loop for each job, and takes several locks. With many small jobs, it needs
    four times the CPU time.
    """

    def __init__(self, lane: Lane) -> None:
        self._jobs: SimpleQueue[tuple[asyncio.Future[Any], Callable[[], Any]] | None] = SimpleQueue()
        self._ended: deque[tuple[asyncio.Future[Any], Any, BaseException | None]] = deque()
        self._waking: asyncio.AbstractEventLoop | None = None
        self._submitted = 0
        self._finished = 0
        count = min(usable_cores(), _PARALLEL_MAX) if lane is Lane.PARALLEL else 1
        self._threads = [Thread(target=self._work, name=f"capsa-{lane}", daemon=True) for _ in range(count)]
        for thread in self._threads:
            thread.start()

    @property
    def is_idle(self) -> bool:
        """Whether no job is queued or running. This is only exact for a pool of one thread."""
        return self._submitted == self._finished

    def put[R](self, done: asyncio.Future[R], work: Callable[[], R]) -> None:
        """Queue a job whose result or error will be set on `done`. It is skipped if that future is cancelled first."""
        self._submitted += 1
        self._jobs.put((done, work))

    def close(self, *, wait: bool) -> None:
        """Stop the threads after all queued jobs."""
        for _ in self._threads:
            self._jobs.put(None)
        for thread in self._threads if wait else ():
            thread.join()

    def _work(self) -> None:
        while (job := self._jobs.get()) is not None:
            self._do(*job)
            # Release the job's arguments, which may be large, before waiting for the next job.
            del job

    def _do(self, done: asyncio.Future[Any], work: Callable[[], Any]) -> None:
        if done.cancelled():
            self._finished += 1
            return
        loop = done.get_loop()
        try:
            self._ended.append((done, work(), None))
        except StopIteration:
            # An asyncio future does not accept `StopIteration` as its exception.
            self._ended.append((done, None, RuntimeError("A job ended in StopIteration.")))
        except BaseException as error:  # noqa: BLE001 - the error is raised again in the job's caller
            self._ended.append((done, None, error))
        finally:
            # Break the reference cycle from the error through this frame and the future back to the error. It would
            # keep the callers' data, such as blocks, in memory until the garbage collector runs.
            del done, work
            self._finished += 1
        if self._waking is not loop:
            self._waking = loop
            # If the event loop is closed, nobody is waiting for the result.
            with suppress(RuntimeError):
                loop.call_soon_threadsafe(self._deliver_results)

    def _deliver_results(self) -> None:
        # Reset this first, so that a job that finishes from now on wakes the loop again.
        self._waking = None
        while self._ended:
            done, result, error = self._ended.popleft()
            if done.cancelled():
                continue
            if error is None:
                done.set_result(result)
            else:
                done.set_exception(error)
