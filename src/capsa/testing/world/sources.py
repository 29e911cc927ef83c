"""What the simulated world injects in place of the machine: entropy, clock and workers, all from one seed."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Container
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Any, Final

from blake3 import blake3

from capsa.runtime import Lane
from capsa.testing.world.trace import Trace

START: Final = 1_767_225_600.0
"""Unix time at which a world begins: 2026-01-01T00:00:00Z."""

_JOB_SECONDS_MIN: Final = 20e-6
_JOB_SECONDS_MAX: Final = 2e-3


class SeededEntropy:
    """A deterministic `Entropy`: the BLAKE3 output stream of a seed and a stream's name."""

    def __init__(self, seed: int, stream: str) -> None:
        self._stream = blake3(f"{seed} {stream}".encode(), derive_key_context="capsa simulated world entropy")
        self._position = 0

    def take(self, size: int) -> bytes:
        taken = self._stream.digest(length=size, seek=self._position)
        self._position += size
        return taken


def seeded_rng(seed: int, stream: str) -> random.Random:
    """Return a deterministic random number generator for a seed. Each stream name gives an independent sequence."""
    return random.Random(SeededEntropy(seed, stream).take(32))


class VirtualClock:
    """A simulated wall clock that follows the event loop's time, with an adjustable offset and drift.

    `offset` is in seconds, and changing it makes the clock jump. `drift` is in seconds per second, and changing it
    affects only the future.
    """

    def __init__(self, *, start: float = START, offset: float = 0.0, drift: float = 0.0) -> None:
        self.start = start
        self.offset = offset
        self._drift = drift
        self._drifts_since = 0.0
        self._drifted_before = 0.0

    @property
    def drift(self) -> float:
        return self._drift

    @drift.setter
    def drift(self, drift: float) -> None:
        self._drifted_before = self._drifted()
        self._drifts_since = asyncio.get_running_loop().time()
        self._drift = drift

    def now(self) -> float:
        return self.start + self.offset + asyncio.get_running_loop().time() + self._drifted()

    def _drifted(self) -> float:
        return self._drifted_before + (asyncio.get_running_loop().time() - self._drifts_since) * self._drift


class InlineWorkers:
    """Simulated worker threads, which run each job on the event loop after a seeded delay.

    The jobs of each queue (`Lane`) run in order. `halt` simulates a power failure: no further job starts, and every
    waiting or new caller is cancelled. `after_job` is called before a job's result is delivered, and may call `halt`.
    `lag` returns the additional delay of a job in a queue, in seconds.
    """

    def __init__(
        self,
        host: str,
        rng: random.Random,
        trace: Trace,
        *,
        after_job: Callable[[], None] | None = None,
        lag: Callable[[Lane], float] = lambda _: 0.0,
    ) -> None:
        self._host = host
        self._rng = rng
        self._trace = trace
        self._after_job = after_job
        self._lag = lag
        self._free_at: dict[Lane, float] = {}
        self._waiting: dict[asyncio.Future[Any], asyncio.TimerHandle] = {}
        self._halted = False
        self._hung: Container[Lane] = ()
        self._stuck: list[Callable[[], None]] = []

    async def run[**P, R](self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        if self._halted:
            raise asyncio.CancelledError
        loop = asyncio.get_running_loop()
        done: asyncio.Future[R] = loop.create_future()
        begin = max(loop.time(), self._free_at.get(lane, 0.0))
        end = begin + self._rng.uniform(_JOB_SECONDS_MIN, _JOB_SECONDS_MAX) + self._lag(lane)
        self._free_at[lane] = end
        self._waiting[done] = loop.call_at(end, self._perform, lane, partial(fn, *args, **kwargs), done)
        return await done

    def running_inline(self, lane: Lane) -> AbstractContextManager[None]:
        """Do nothing, because all simulated jobs run on the event loop. Their seeded delays stay."""
        return nullcontext()

    def hang(self, *lanes: Lane) -> None:
        """Finish no job of these queues until `resume`, as if the disk had stopped responding."""
        self._hung = lanes

    def resume(self) -> None:
        """End a hang, and finish the jobs that it has held up, in order."""
        self._hung = ()
        while self._stuck:
            self._stuck.pop(0)()

    def halt(self) -> None:
        """Cancel all waiting and future jobs, because the machine has lost power. A repeat does nothing."""
        self._halted = True
        for done, timer in self._waiting.items():
            timer.cancel()
            done.cancel()
        self._waiting.clear()
        self._stuck.clear()

    def _perform[R](self, lane: Lane, work: partial[R], done: asyncio.Future[R]) -> None:
        if lane in self._hung:
            self._stuck.append(partial(self._perform, lane, work, done))
            return
        self._waiting.pop(done)
        self._trace.note("job", self._host, lane, getattr(work.func, "__qualname__", type(work.func).__name__))
        result, error = _outcome(work)
        if self._after_job is not None:
            self._after_job()
        if self._halted:
            done.cancel()
        elif done.cancelled():
            return
        elif error is None:
            done.set_result(result)
        else:
            done.set_exception(error)


def _outcome(work: Callable[[], Any]) -> tuple[Any, Exception | None]:
    try:
        return work(), None
    except Exception as error:  # noqa: BLE001 (the error is raised in the job's caller)
        return None, error
