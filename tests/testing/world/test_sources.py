"""The sources of the simulated world: the same seed gives the same bytes, times and order of jobs."""

from __future__ import annotations

import asyncio

import pytest

from capsa.runtime import Lane
from capsa.testing.world.loop import run
from capsa.testing.world.sources import START, InlineWorkers, SeededEntropy, VirtualClock, seeded_rng
from capsa.testing.world.trace import Trace


def test_entropy_is_one_stream_however_it_is_taken() -> None:
    at_once, in_parts = SeededEntropy(1, "a"), SeededEntropy(1, "a")
    assert at_once.take(100) == in_parts.take(1) + in_parts.take(64) + in_parts.take(35)
    assert len({SeededEntropy(1, "a").take(32), SeededEntropy(2, "a").take(32), SeededEntropy(1, "b").take(32)}) == 3


def test_entropy_and_chance_are_frozen_so_that_seeds_replay_in_later_versions() -> None:
    assert SeededEntropy(1, "a").take(8).hex() == "5b0fbeb10423bcae"
    assert seeded_rng(1, "a").random() == 0.6792234219369656


def test_a_clock_may_be_wrong_and_run_fast() -> None:
    async def main() -> tuple[float, float]:
        right, wrong = VirtualClock(), VirtualClock(offset=-3600, drift=0.01)
        await asyncio.sleep(1000)
        return right.now() - START, wrong.now() - START

    assert run(main()) == (1000, -3600 + 1010)


def test_a_clock_jumps_at_once_and_drifts_from_where_it_is() -> None:
    async def main() -> list[float]:
        clock, seen = VirtualClock(), list[float]()
        for offset, drift in ((0.0, 0.5), (-3600.0, 0.5), (-3600.0, -0.5), (0.0, 0.0)):
            await asyncio.sleep(100)
            clock.offset, clock.drift = offset, drift
            seen.append(clock.now() - START)
        return seen

    assert run(main()) == [100, 250 - 3600, 400 - 3600, 450]


def workers(seed: int = 1) -> InlineWorkers:
    return InlineWorkers("ann", seeded_rng(seed, "workers"), Trace())


@pytest.mark.gate
def test_a_lane_is_serial_and_lanes_overlap() -> None:
    async def main(seed: int) -> list[str]:
        pool, order = workers(seed), list[str]()
        async with asyncio.TaskGroup() as group:
            for number in range(20):
                for lane in (Lane.DISK, Lane.READ):
                    group.create_task(pool.run(lane, order.append, f"{lane} {number}"))
        return order

    order = run(main(1))
    for lane in (Lane.DISK, Lane.READ):
        assert [job for job in order if job.startswith(lane)] == [f"{lane} {number}" for number in range(20)]
    assert order == run(main(1))
    assert order != run(main(2))


@pytest.mark.gate
def test_what_a_job_returns_or_raises_reaches_its_caller() -> None:
    async def main() -> int:
        pool = workers()
        with pytest.raises(ZeroDivisionError):
            await pool.run(Lane.SEAL, lambda: 1 // 0)
        return await pool.run(Lane.SEAL, int, "12", base=3)

    assert run(main()) == 5


@pytest.mark.gate
def test_cancelling_the_caller_does_not_stop_the_job() -> None:
    async def main() -> list[int]:
        pool, done = workers(), list[int]()
        caller = asyncio.create_task(pool.run(Lane.DISK, done.append, 1))
        await asyncio.sleep(0)
        caller.cancel()
        with pytest.raises(asyncio.CancelledError):
            await caller
        assert not done
        await pool.run(Lane.DISK, done.append, 2)
        return done

    assert run(main()) == [1, 2]


@pytest.mark.gate
def test_a_halted_pool_runs_nothing_and_cancels_its_callers() -> None:
    async def main() -> list[int]:
        pool, done = workers(), list[int]()
        caller = asyncio.create_task(pool.run(Lane.DISK, done.append, 1))
        await asyncio.sleep(0)
        pool.halt()
        pool.halt()
        for late in (caller, asyncio.create_task(pool.run(Lane.DISK, done.append, 2))):
            with pytest.raises(asyncio.CancelledError):
                await late
        await asyncio.sleep(10)
        return done

    assert run(main()) == []
