"""What `capsa.runtime` does itself."""

from __future__ import annotations

import asyncio
import weakref

import pytest

from capsa.errors import NotFoundError
from capsa.runtime import concurrently, flat_task_group, shielded
from tests.memory import without_cycle_collector


async def after(turns, outcome):
    for _ in range(turns):
        await asyncio.sleep(0)
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


async def test_results_come_in_the_order_of_the_jobs_not_of_their_ends():
    assert await concurrently([after(3, "slow"), after(0, "quick")]) == ["slow", "quick"]


async def test_a_job_that_fails_cancels_the_others():
    with pytest.raises(ExceptionGroup):
        await concurrently([asyncio.Event().wait(), after(1, ValueError())])


async def test_a_failed_flat_group_leaves_its_parent_uncancelled():
    with pytest.raises(NotFoundError):
        async with flat_task_group() as group:
            group.create_task(after(1, NotFoundError("It is gone.")))
    assert asyncio.current_task().cancelling() == 0


async def test_a_flat_group_raises_capsas_own_error_first():
    with pytest.raises(NotFoundError):
        async with flat_task_group() as group:
            group.create_task(after(0, ValueError()))
            group.create_task(after(0, NotFoundError("It is not here.")))


async def test_a_shielded_job_gives_its_outcome():
    assert await shielded(asyncio.create_task(after(1, "done"))) == "done"
    with pytest.raises(NotFoundError):
        await shielded(asyncio.create_task(after(1, NotFoundError("Gone."))))


async def test_a_shielded_job_outlives_its_waiter_and_its_error_is_not_logged(caplog):
    job = asyncio.create_task(after(3, NotFoundError("Gone.")))
    shielded(job).cancel()
    await asyncio.wait([job])
    await after(2, None)
    assert isinstance(job.exception(), NotFoundError)
    assert not caplog.records


@pytest.mark.parametrize("is_in_task", [False, True])
async def test_the_error_of_a_flat_task_group_is_freed_without_the_cycle_collector(is_in_task):
    class BrokenError(Exception):
        pass

    async def fail():
        raise BrokenError

    with without_cycle_collector():
        try:
            async with flat_task_group() as group:
                if is_in_task:
                    group.create_task(fail())
                else:
                    await fail()
        except BrokenError as error:
            raised = weakref.ref(error)
        await asyncio.sleep(0)
        assert raised() is None
