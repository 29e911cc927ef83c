"""Work through many items with bounded memory: in batches for one request each, or a few at a time."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable
from typing import Final, TypeVar

from capsa.runtime import flat_task_group

T = TypeVar("T")
R = TypeVar("R")

_AT_ONCE: Final = 16


async def abatched(items: AsyncIterable[T], count_max: int) -> AsyncIterator[list[T]]:
    """Yield the items in order, at most `count_max` together; no batch is empty."""
    batch: list[T] = []
    async for item in items:
        batch.append(item)
        if len(batch) == count_max:
            yield batch
            batch = []
    if batch:
        yield batch


async def map_concurrently(work: Callable[[T], Awaitable[R]], items: Iterable[T], at_once: int = _AT_ONCE) -> list[R]:
    """Return the result of `work` for each item, in order. The first error cancels the rest, and is raised."""
    slots = asyncio.Semaphore(at_once)

    async def run(item: T) -> R:
        async with slots:
            return await work(item)

    async with flat_task_group() as group:
        tasks = [group.create_task(run(item)) for item in items]
    return [task.result() for task in tasks]
