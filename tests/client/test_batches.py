"""Batches of what an async iterator yields, merged calls, and work on a few items at a time."""

from __future__ import annotations

import asyncio

import pytest

from capsa.client.batches import CallBatcher, abatched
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


class HeldCalls:
    """A function for a `CallBatcher` that records its calls, and returns only once it is released."""

    def __init__(self):
        self.calls = []
        self.begun, self.released = asyncio.Event(), asyncio.Event()

    async def __call__(self, items):
        self.calls.append(list(items))
        self.begun.set()
        await self.released.wait()
        if "missing" in items:
            raise NotFoundError("It is missing.")
        return "".join(items)


async def test_concurrent_callers_share_a_call_and_later_ones_the_next():
    batcher, function = CallBatcher(), HeldCalls()
    early = asyncio.gather(batcher.call(function, "a"), batcher.call(function, "b"))
    await function.begun.wait()
    late = asyncio.gather(batcher.call(function, "c"), batcher.call(function, "d"))
    function.released.set()
    assert [await early, await late] == [["ab", "ab"], ["cd", "cd"]]
    assert function.calls == [["a", "b"], ["c", "d"]]


async def test_a_merged_call_is_repeated_if_its_caller_is_cancelled():
    batcher, function = CallBatcher(), HeldCalls()
    first, second = (asyncio.create_task(batcher.call(function, item)) for item in "ab")
    await function.begun.wait()
    first.cancel()
    function.released.set()
    assert await second == "ab"
    assert first.cancelled()
    assert len(function.calls) == 2


async def test_the_error_of_a_merged_call_reaches_only_its_callers():
    batcher, function = CallBatcher(), HeldCalls()
    function.released.set()
    callers = (batcher.call(function, [item]) for item in ("a", "missing"))
    assert [type(one) for one in await asyncio.gather(*callers, return_exceptions=True)] == [NotFoundError] * 2
    assert await batcher.call(function, "b") == "b"
    assert len(function.calls) == 2
