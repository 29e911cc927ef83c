"""When the threads of the lanes start and end."""

from __future__ import annotations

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
