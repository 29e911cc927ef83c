"""Work on threads: in order on each lane, its outcome given to whoever asked for it."""

from __future__ import annotations

import asyncio
import gc
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import closing, suppress

import pytest

from capsa.api.runtime import ThreadWorkers
from capsa.runtime import Lane


@pytest.fixture
def workers() -> Iterator[ThreadWorkers]:
    with closing(ThreadWorkers()) as workers:
        yield workers


async def test_a_lane_does_its_jobs_in_order_beside_other_lanes(workers: ThreadWorkers) -> None:
    done: list[int] = []
    go_on = threading.Event()
    first = asyncio.create_task(workers.run(Lane.DISK, go_on.wait))
    others = [asyncio.create_task(workers.run(Lane.DISK, done.append, number)) for number in range(100)]
    assert await workers.run(Lane.READ, len, done) == 0
    go_on.set()
    assert await first
    await asyncio.gather(*others)
    assert done == list(range(100))


def stop() -> None:
    raise StopIteration


@pytest.mark.parametrize(("job", "error"), [(lambda: 1 // 0, ZeroDivisionError), (stop, RuntimeError)])
async def test_what_a_job_raises_is_its_callers_alone(
    workers: ThreadWorkers, job: Callable[[], None], error: type[Exception]
) -> None:
    outcomes = await asyncio.gather(
        workers.run(Lane.DISK, int), workers.run(Lane.DISK, job), workers.run(Lane.DISK, int), return_exceptions=True
    )
    assert (outcomes[0], type(outcomes[1]), outcomes[2]) == (0, error, 0)


class Held:
    """Something large that a caller has at hand."""


async def test_an_error_keeps_nothing_that_its_callers_held_until_the_collector_comes(workers: ThreadWorkers) -> None:
    async def ask() -> weakref.ref[Held]:
        held = Held()
        with suppress(ZeroDivisionError):
            await workers.run(Lane.DISK, lambda: 1 // 0)
        return weakref.ref(held)

    gc.disable()
    try:
        held = await ask()
        await workers.run(Lane.DISK, int)  # the thread has let go of the job before
        assert held() is None
    finally:
        gc.enable()


async def test_a_job_that_nobody_waits_for_any_more_is_left_out_unless_it_has_begun(workers: ThreadWorkers) -> None:
    done: list[str] = []
    begun, go_on = threading.Event(), threading.Event()

    def slow() -> None:
        begun.set()
        go_on.wait()
        done.append("begun")

    tasks = [asyncio.create_task(workers.run(Lane.DISK, job)) for job in (slow, lambda: done.append("not begun"))]
    await asyncio.to_thread(begun.wait)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    go_on.set()
    await workers.run(Lane.DISK, int)
    assert done == ["begun"]


def test_workers_outlive_a_loop_that_did_not_wait_for_them(workers: ThreadWorkers) -> None:
    go_on = threading.Event()

    async def leave() -> None:
        task = asyncio.create_task(workers.run(Lane.DISK, go_on.wait))
        await asyncio.sleep(0)
        task.cancel()

    asyncio.run(leave())
    go_on.set()
    assert asyncio.run(workers.run(Lane.DISK, int)) == 0
