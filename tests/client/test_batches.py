"""Batches of what an async iterator yields, and work on a few items at a time."""

from __future__ import annotations

import asyncio

import pytest

from capsa.client.batches import abatched
from capsa.errors import NotFoundError
from capsa.runtime import in_parallel


@pytest.mark.parametrize(
    ("count", "batches"), [(0, []), (1, [[0]]), (2, [[0, 1]]), (3, [[0, 1], [2]]), (4, [[0, 1], [2, 3]])]
)
async def test_items_come_in_order_and_no_batch_is_empty(count, batches):
    async def numbers():
        for number in range(count):
            yield number

    assert [batch async for batch in abatched(numbers(), 2)] == batches


async def test_only_a_few_items_are_worked_on_at_once_and_results_keep_their_order():
    running, most = set(), 0

    async def double(number):
        nonlocal most
        running.add(number)
        most = max(most, len(running))
        for _ in range(5 - number):
            await asyncio.sleep(0)
        running.remove(number)
        return 2 * number

    assert await in_parallel(double, range(5), at_once=3) == [0, 2, 4, 6, 8]
    assert most == 3


async def test_an_error_cancels_the_rest_and_is_raised_by_itself():
    async def work(fails):
        if fails:
            raise NotFoundError("It is lost.")
        await asyncio.Event().wait()

    with pytest.raises(NotFoundError):
        await in_parallel(work, [False, True])


@pytest.mark.parametrize(("total", "batches"), [(0, []), (1, [[0]]), (2, [[0, 1]]), (5, [[0, 1], [2, 3], [4]])])
async def test_items_come_in_batches(total, batches):
    async def numbers():
        for number in range(total):
            yield number

    assert [batch async for batch in abatched(numbers(), 2)] == batches
