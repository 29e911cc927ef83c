"""Interfaces through which time, randomness and threads are injected, and small asyncio helpers.

The real implementations are in `capsa.api.runtime`, and the disk's interface is in `capsa.stores.disk`. `Clock` is only
the wall clock. Intervals and deadlines come from the event loop (`loop_time`, `asyncio.timeout`), which the simulation
replaces.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Coroutine, Generator, Iterable
from contextlib import asynccontextmanager
from enum import StrEnum
from typing import Any, Protocol

from capsa.errors import leading


class Clock(Protocol):
    """The wall clock."""

    def now(self) -> float:
        """Return Unix time in seconds."""
        ...


class Entropy(Protocol):
    """A source of random bytes that is suitable for cryptographic keys."""

    def take(self, size: int) -> bytes:
        """Return `size` random bytes."""
        ...


class Lane(StrEnum):
    """A queue for blocking work. All but `PARALLEL` run one job at a time, in the order given."""

    DISK = "disk"
    """The lane for all writes to the block store's segment files, its index and `state.db`."""
    READ = "read"
    """The lane for reads of segment files and of the index, which must not wait for an fsync."""
    CARE = "care"
    """The lane for long background reads, such as scrubbing and compaction."""
    SEAL = "seal"
    """The lane on which a command reads, hashes and encrypts files."""
    CIPHER = "cipher"
    """The lane that encrypts, or writes, a large file's chunks while the `SEAL` lane reads or decrypts the next."""
    PARALLEL = "parallel"
    """Computations that share no state. As many may run at once as there are cores."""


class Workers(Protocol):
    """Runs blocking work in threads. No other code starts threads, except the helpers of a running job."""

    async def run[**P, R](self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Call a blocking function in a thread of the given lane, and return its result.

        `fn` must not use objects of the event loop. Cancelling the caller does not stop `fn`.
        """
        ...


def loop_time() -> float:
    """Return the event loop's time in seconds, which never jumps: for intervals, not for dates."""
    return asyncio.get_running_loop().time()


class TaskGroup(asyncio.TaskGroup):
    """A task group whose tasks never start eagerly, for the reasons that `start_task` gives."""

    def create_task[R](self, coro: Generator[Any, None, R] | Coroutine[Any, Any, R], **options: Any) -> asyncio.Task[R]:
        create: Callable[..., asyncio.Task[R]] = super().create_task
        return _without_task_factory(create, coro, **options)


def start_task[R](work: Coroutine[Any, Any, R]) -> asyncio.Task[R]:
    """Create a task that begins only after its creator has yielded to the event loop.

    A program may give its event loop `asyncio.eager_task_factory`, which runs a task inside the call that creates it.
    capsa's code registers tasks after creating them, and creates tasks in the middle of state changes. Its tasks
    therefore bypass the loop's factory, and run in the same order in every program.
    """
    return _without_task_factory(asyncio.create_task, work)


def _without_task_factory[**P, T](create: Callable[P, T], /, *args: P.args, **options: P.kwargs) -> T:
    loop = asyncio.get_running_loop()
    factory = loop.get_task_factory()
    loop.set_task_factory(None)
    try:
        return create(*args, **options)
    finally:
        loop.set_task_factory(factory)


class TaskOwner:
    """A base class for services that start background tasks in a task group, which is open during `run`."""

    _tasks: TaskGroup | None = None
    """The task group for background tasks; None before and after `run`."""

    async def run(self) -> None:
        """Keep the task group open until this call is cancelled, and then cancel all its tasks."""
        async with TaskGroup() as tasks:
            self._tasks = tasks
            try:
                await asyncio.get_running_loop().create_future()
            finally:
                self._tasks = None  # a group that is ending accepts no more tasks


class Signal:
    """Wakes all tasks that wait for a change. Unlike an event, it has no state that must be cleared."""

    def __init__(self) -> None:
        self._event = asyncio.Event()

    def fire(self) -> None:
        self._event.set()
        self._event.clear()

    async def wait(self) -> None:
        """Wait for the next call of `fire`."""
        await self._event.wait()

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait until a condition holds, and check it again after each change."""
        while not condition():
            await self._event.wait()


def shielded[R](job: asyncio.Future[R]) -> asyncio.Future[R]:
    """Return a future with the outcome of `job` that can be cancelled without cancelling `job`.

    This replaces `asyncio.shield`, which in Python 3.14 reports a later error of the job to the event loop even if the
    job's owner handles it.
    """
    if job.done():
        return job
    waiter: asyncio.Future[R] = job.get_loop().create_future()

    def pass_on(_: object) -> None:
        if job.cancelled():
            waiter.cancel()
        elif (error := job.exception()) is not None and not waiter.done():
            waiter.set_exception(error)
        elif not waiter.done():
            waiter.set_result(job.result())

    def let_go(_: object) -> None:
        job.remove_done_callback(pass_on)

    job.add_done_callback(pass_on)
    waiter.add_done_callback(let_go)
    return waiter


async def wait_at_most(seconds: float | None, event: asyncio.Event) -> bool:
    """Wait until `event` is set, for `seconds` at most; return whether it came in time."""
    try:
        async with asyncio.timeout(seconds):
            await event.wait()
    except TimeoutError:
        return False
    return True


async def wait_uncancelled(job: asyncio.Future[Any]) -> None:
    """Wait until `job` is done, however often we are cancelled; then raise the cancellation, if any.

    For callers that must know the outcome of a job on a lane, which no cancellation stops.
    """
    cancelled: asyncio.CancelledError | None = None
    while not job.done():
        try:
            await asyncio.wait([job])
        except asyncio.CancelledError as error:
            cancelled = error
    if cancelled is not None:
        raise cancelled


async def concurrently[R](jobs: Iterable[Coroutine[Any, Any, R]]) -> list[R]:
    """Run jobs in one task group, and return their results in order; if one fails, the others are cancelled."""
    async with TaskGroup() as group:
        tasks = [group.create_task(job) for job in jobs]
    return [task.result() for task in tasks]


@asynccontextmanager
async def flat_task_group() -> AsyncIterator[TaskGroup]:
    """Open a task group that raises a single error, preferably a `CapsaError`, instead of an exception group."""
    try:
        async with TaskGroup() as group:
            yield group
    except BaseExceptionGroup as errors:
        error = leading(errors)
    else:
        return
    # The error must refer neither to its group nor, through this frame, to itself. Such a reference cycle would keep
    # the data of all callers in memory until the garbage collector runs.
    try:
        raise error from None
    finally:
        del error


async def in_parallel[T, R](job: Callable[[T], Awaitable[R]], items: Collection[T], at_once: int = 16) -> list[R]:
    """Run `job` on all items concurrently, and return the results in order.

    `at_once` is the maximum number of running jobs. The first error cancels the other jobs.
    """
    if at_once == 1:
        return [await job(item) for item in items]
    results, left = dict[int, R](), enumerate(items)

    async def work() -> None:
        for index, item in left:
            results[index] = await job(item)

    async with flat_task_group() as group:
        for _ in range(min(at_once, len(items))):
            group.create_task(work())
    return [results[index] for index in range(len(items))]
