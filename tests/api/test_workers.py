"""When the threads of the lanes start and end."""

from __future__ import annotations

import asyncio
import threading
from contextlib import closing

from capsa.api.runtime import ThreadWorkers
from capsa.runtime import Lane, concurrently


async def test_the_named_lanes_start_at_once_and_the_others_when_they_are_used():
    before = set(threading.enumerate())

    def started():
        return sorted(thread.name for thread in set(threading.enumerate()) - before)

    with closing(ThreadWorkers(Lane.CARE)) as workers:
        assert started() == ["capsa-care"]
        await workers.run(Lane.CARE, int)
        await workers.run(Lane.SEAL, int)
        assert started() == ["capsa-care", "capsa-seal"]
    assert started() == []


async def test_the_parallel_lane_runs_a_job_on_each_core_at_once(monkeypatch):
    monkeypatch.setattr("capsa.api.runtime.usable_cores", lambda: 3)
    all_there = threading.Barrier(3, timeout=60)
    with closing(ThreadWorkers()) as workers:
        assert sorted(await concurrently(workers.run(Lane.PARALLEL, all_there.wait) for _ in range(3))) == [0, 1, 2]


async def test_only_the_chosen_lane_runs_inline_and_only_within_the_context():
    here = threading.get_ident()
    with closing(ThreadWorkers()) as workers:
        await workers.run(Lane.READ, int)
        with workers.running_inline(Lane.READ):
            assert await workers.run(Lane.READ, threading.get_ident) == here
            assert await workers.run(Lane.DISK, threading.get_ident) != here
        assert await workers.run(Lane.READ, threading.get_ident) != here


async def test_no_job_runs_inline_beside_a_job_whose_caller_was_cancelled():
    has_begun, may_end, order = threading.Event(), threading.Event(), []

    def slow():
        has_begun.set()
        may_end.wait(60)
        order.append("first")

    with closing(ThreadWorkers()) as workers:
        first = asyncio.create_task(workers.run(Lane.READ, slow))
        await workers.run(Lane.DISK, has_begun.wait, 60)
        first.cancel()
        await asyncio.wait([first])
        with workers.running_inline(Lane.READ):
            await concurrently([workers.run(Lane.READ, order.append, "second"), workers.run(Lane.DISK, may_end.set)])
    assert order == ["first", "second"]
