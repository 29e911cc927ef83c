"""The real clock, random source and threads (see `capsa.runtime`)."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from threading import Thread
from typing import Any, Final, ParamSpec, TypeVar

from capsa.platform.entropy import SystemEntropy
from capsa.platform.limits import usable_cores
from capsa.runtime import Lane

__all__ = ["SystemClock", "SystemEntropy", "ThreadWorkers"]

_PARALLEL_MAX: Final = 8
"""One thread that reads files cannot keep more than these busy."""

P = ParamSpec("P")
R = TypeVar("R")


class SystemClock:
    """The machine's wall clock."""

    def now(self) -> float:
        return time.time()


class ThreadWorkers:
    """The threads of all lanes. Those of the `started` lanes start at once, and the others when they are first used."""

    def __init__(self, *started: Lane) -> None:
        self._lanes = {lane: _LaneThreads(lane) for lane in started}

    async def run(self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        if lane not in self._lanes:
            self._lanes[lane] = _LaneThreads(lane)
        done: asyncio.Future[R] = asyncio.get_running_loop().create_future()
        self._lanes[lane].put(done, partial(fn, *args, **kwargs))
        try:
            return await done
        finally:
            del done  # as in `_LaneThreads._do`

    def close(self) -> None:
        """Wait for what was handed over and end the threads."""
        for lane in self._lanes.values():
            lane.close()
        self._lanes.clear()


class _LaneThreads:
    """Begins the jobs of a lane in order, and wakes the loop once for all that ended meanwhile.

    An executor of the standard library wakes it for each, and takes several locks besides: four times the CPU time
    where many small jobs are under way.
    """

    def __init__(self, lane: Lane) -> None:
        self._jobs: SimpleQueue[tuple[asyncio.Future[Any], Callable[[], Any]] | None] = SimpleQueue()
        self._ended: deque[tuple[asyncio.Future[Any], Any, BaseException | None]] = deque()
        self._waking: asyncio.AbstractEventLoop | None = None
        count = min(usable_cores(), _PARALLEL_MAX) if lane is Lane.PARALLEL else 1
        self._threads = [Thread(target=self._work, name=f"capsa-{lane}", daemon=True) for _ in range(count)]
        for thread in self._threads:
            thread.start()

    def put(self, done: asyncio.Future[R], work: Callable[[], R]) -> None:
        """Hand over a job; its outcome is that of `done`. It is left out if that is cancelled before its turn."""
        self._jobs.put((done, work))

    def close(self) -> None:
        """Wait until all is done."""
        for _ in self._threads:
            self._jobs.put(None)
        for thread in self._threads:
            thread.join()

    def _work(self) -> None:
        while (job := self._jobs.get()) is not None:
            self._do(*job)
            del job  # what it was given may be large

    def _do(self, done: asyncio.Future[Any], work: Callable[[], Any]) -> None:
        if done.cancelled():
            return
        loop = done.get_loop()
        try:
            self._ended.append((done, work(), None))
        except StopIteration:  # which no future takes
            self._ended.append((done, None, RuntimeError("A job ended in StopIteration.")))
        except BaseException as error:  # noqa: BLE001 (it belongs to the caller)
            self._ended.append((done, None, error))
        finally:
            # An error knows this frame. If the frame knew the future, which knows the error, all that the callers'
            # frames hold would stay until the collector comes, such as blocks.
            del done, work
        if self._waking is not loop:
            self._waking = loop
            with suppress(RuntimeError):  # it is closed, and nobody waits
                loop.call_soon_threadsafe(self._tell)

    def _tell(self) -> None:
        self._waking = None  # first: what ends from now on wakes the loop again
        while self._ended:
            done, result, error = self._ended.popleft()
            if done.cancelled():
                continue
            if error is None:
                done.set_result(result)
            else:
                done.set_exception(error)
