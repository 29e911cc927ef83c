"""The event loop of the simulated world: virtual time, no files, no threads, and the same order in every run.

When nothing is ready, time jumps to the next timer. Two sources of nondeterminism are removed. Tasks and futures hash
by a counter, so that `TaskGroup` and `asyncio.wait` iterate over their sets in a fixed order. Garbage is collected at
fixed iterations, because finalisers may schedule callbacks.
"""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Callable, Coroutine
from concurrent.futures import Executor
from itertools import count
from types import CoroutineType
from typing import Any, Final, NoReturn

TURNS_WITHOUT_TIME_MAX: Final = 1_000_000
"""The number of event loop iterations without any time passing after which a livelock is reported."""
CLOSING_SECONDS_MAX: Final = 60.0
"""How long a task may take to end after it was cancelled at the end of its world."""
_TURNS_BETWEEN_COLLECTIONS: Final = 50_000
# A double can still resolve this step after two simulated centuries. With a finer step, time would stand still.
_RESOLUTION_SECONDS: Final = 1e-6


class WorldError(Exception):
    """The simulated program did something that no correct program does; the world ends."""


class DeadlockError(WorldError):
    """Every task waits and no timer is left: nothing can ever happen again."""


class LivelockError(WorldError):
    """The event loop keeps running callbacks, but the simulated time does not advance."""


class LeakError(WorldError):
    """Tasks were still running when the simulation's main coroutine returned."""


class CallbackError(WorldError):
    """A callback of the loop raised, or a task's exception was never retrieved."""


class _WorldTask[T](asyncio.Task[T]):
    def __init__(self, serial: int, coro: Coroutine[Any, Any, T], **options: Any) -> None:
        # This must be set first, because the constructor hashes the task to put it into a set.
        self.serial = serial
        super().__init__(coro, **options)

    def __hash__(self) -> int:
        return self.serial


class _WorldFuture[T](asyncio.Future[T]):
    def __init__(self, serial: int, loop: asyncio.AbstractEventLoop) -> None:
        self.serial = serial
        super().__init__(loop=loop)

    def __hash__(self) -> int:
        return self.serial


def _describe(task: asyncio.Task[Any]) -> str:
    """Return a task's name and the line it waits at, at the end of its chain of awaits."""
    where = ""
    awaited: Any = task.get_coro()
    while isinstance(awaited, CoroutineType):
        if awaited.cr_frame is not None:
            where = f" at {awaited.cr_code.co_qualname}:{awaited.cr_frame.f_lineno}"
        awaited = awaited.cr_await
    return f"{task.get_name()}{where}"


class VirtualLoop(asyncio.BaseEventLoop):
    """An asyncio event loop on virtual time; `time()` begins at 0."""

    def __init__(self) -> None:
        super().__init__()
        self._now = 0.0
        self._turns = 0
        self._turns_now = 0
        self._serials = count()
        self._failure: dict[str, Any] | None = None
        self._closes_by = float("inf")
        # `BaseEventLoop` asks its selector for I/O events. There are none here, so `select` only advances the time.
        self._selector = self
        self._clock_resolution = _RESOLUTION_SECONDS
        self.set_exception_handler(self._note_failure)

    def time(self) -> float:
        return self._now

    def select(self, timeout: float | None) -> list[NoReturn]:
        """Advance the virtual time by `timeout` seconds instead of waiting for I/O.

        The event loop calls this once per iteration. Raises a `WorldError` after a failed callback, a deadlock or a
        livelock, or if the shutdown takes too long.
        """
        if self._failure is not None:
            failure, self._failure = self._failure, None
            raise CallbackError(f"{failure['message']}: {failure!r}") from failure.get("exception")
        if timeout is None:
            waiting = "; ".join(_describe(task) for task in self.tasks())
            raise DeadlockError(f"Nothing is ready and no timer is left at {self._now:.6f} s. Waiting: {waiting}.")
        self._turns += 1
        self._turns_now = 0 if timeout > 0 else self._turns_now + 1
        if self._turns_now > TURNS_WITHOUT_TIME_MAX:
            tasks = "; ".join(_describe(task) for task in self.tasks())
            raise LivelockError(f"{self._turns_now} turns passed at {self._now:.6f} s. Tasks: {tasks}.")
        if self._turns % _TURNS_BETWEEN_COLLECTIONS == 0:
            gc.collect()
        self._now += timeout
        if self._now > self._closes_by:
            raise WorldError(
                f"These do not end, though they were cancelled: {'; '.join(map(_describe, self.tasks()))}."
            )
        return []

    def expect_end(self) -> None:
        """Set a deadline for shutdown, after which the loop raises a `WorldError` if it is still running."""
        self._closes_by = min(self._closes_by, self._now + CLOSING_SECONDS_MAX)

    def tasks(self) -> list[asyncio.Task[Any]]:
        """Return the tasks that are not done, in the order of their creation."""
        return sorted(asyncio.all_tasks(self), key=hash)

    def create_future(self) -> asyncio.Future[Any]:
        return _WorldFuture(next(self._serials), self)

    def run_in_executor[*Ts, T](
        self, executor: Executor | None, func: Callable[[*Ts], T], *args: *Ts
    ) -> asyncio.Future[T]:
        raise WorldError("The simulated world has no threads: use the injected workers.")

    def create_task[T](self, coro: Coroutine[Any, Any, T], **options: Any) -> _WorldTask[T]:
        serial = next(self._serials)
        # asyncio's default names count the tasks of the whole process, and so would differ between runs.
        options["name"] = options.get("name") or f"task {serial}"
        return _WorldTask(serial, coro, loop=self, **options)

    def _note_failure(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        # Only the first failure is kept, because later ones usually follow from it.
        if self._failure is None:
            self._failure = context

    # `BaseEventLoop` requires the following methods.

    def _process_events(self, events: list[NoReturn]) -> None:
        assert not events

    def _write_to_self(self) -> None:
        """Do nothing: this loop never waits, and need not be woken."""


def expect_end(loop: asyncio.AbstractEventLoop) -> None:
    """Set a deadline for shutdown, so that a task that ignores its cancellation cannot keep the simulation running."""
    assert isinstance(loop, VirtualLoop)
    loop.expect_end()


def run[T](main: Coroutine[Any, Any, T]) -> T:
    """Run `main` on a new `VirtualLoop` and return its result.

    Raises what `main` raises, and `WorldError`: deadlock, livelock, an exception nobody caught, or a task that is
    still there when `main` returns.
    """
    collects = gc.isenabled()
    # The garbage of earlier runs must not be finalised in the middle of this run.
    gc.collect()
    gc.disable()
    try:
        with asyncio.Runner(loop_factory=VirtualLoop) as runner:
            try:
                return runner.run(_run_and_check_leaks(main))
            finally:
                expect_end(runner.get_loop())
    finally:
        if collects:
            gc.enable()


async def _run_and_check_leaks[T](main: Coroutine[Any, Any, T]) -> T:
    result = await main
    # Tasks that were just cancelled or woken get one more iteration in which to end.
    await asyncio.sleep(0)
    loop = asyncio.get_running_loop()
    assert isinstance(loop, VirtualLoop)
    left = [task for task in loop.tasks() if task is not asyncio.current_task()]
    if left:
        raise LeakError(f"Tasks were left behind: {'; '.join(_describe(task) for task in left)}.")
    return result
