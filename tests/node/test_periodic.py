"""The loop of background jobs, on the simulated world's clock."""

from __future__ import annotations

import asyncio
import logging
import math

import pytest

from capsa.errors import DiskError
from capsa.node.periodic import PeriodicWorker, Ticks
from capsa.testing.world.world import simulate


def runs_of(*, at_once=False, woken_at=(), fails=False):
    """Return when a job of one second with pauses of ten began, in the first 30 seconds."""
    began = []

    async def main(world):
        loop = asyncio.get_running_loop()
        start = loop.time()

        async def job():
            began.append(round(loop.time() - start))
            await asyncio.sleep(1)
            if fails:
                raise DiskError("The disk failed.", "Check it.")

        worker = PeriodicWorker(job, pause=10, log=logging.getLogger("capsa.job"), failure="job postponed")
        for moment in woken_at:
            loop.call_later(moment, worker.wake)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(worker.run(at_once=at_once), 30)

    simulate(main, 0)
    return began


@pytest.mark.parametrize(
    ("at_once", "woken_at", "expected"),
    [(False, (), [10, 21]), (True, (), [0, 11, 22]), (False, (3,), [3, 14, 25]), (False, (10.2, 10.4), [10, 11, 22])],
)
def test_a_job_runs_after_each_pause_and_when_woken(at_once, woken_at, expected):
    assert runs_of(at_once=at_once, woken_at=woken_at) == expected


def test_a_run_that_fails_is_logged_and_the_next_follows(caplog):
    assert runs_of(fails=True) == [10, 21]
    assert caplog.messages == ["job postponed: The disk failed."] * 2


@pytest.mark.parametrize(
    ("changed_at", "deadline", "expected"),
    [(None, math.inf, 15), (None, 7.2, 7.5), (None, 0, 5.5), (8.1, math.inf, 8.5), (4.9, math.inf, 5.5), (1, 99, 15)],
)
def test_ticks_are_skipped_until_a_change_or_a_deadline(changed_at, deadline, expected):
    async def main(world):
        loop, ticks = asyncio.get_running_loop(), Ticks(0.5)
        if changed_at is not None:
            loop.call_at(changed_at, ticks.note_change)
        await asyncio.sleep(5)
        await ticks.wait(deadline)
        assert loop.time() == pytest.approx(expected)

    simulate(main, 0)
