"""Helpers that bound memory use: batching of async iterators, and coalescing of concurrent calls."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable
from typing import Generic, TypeVar

T = TypeVar("T")
R = TypeVar("R")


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


class SharedAnswer(Generic[R]):
    """Coalesces concurrent calls of an async function, so that waiting callers share one result.

    A result is never stale: it comes from a call of `find` that began after the caller asked.
    """

    def __init__(self, find: Callable[[], Awaitable[R]]) -> None:
        self._find = find
        self._turn = asyncio.Lock()
        self._begun = 0
        self._waiting = 0
        self._last: tuple[int, R] | None = None

    async def __call__(self) -> R:
        before = self._begun
        self._waiting += 1
        try:
            async with self._turn:
                if self._last is None or self._last[0] <= before:
                    self._begun += 1
                    self._last = self._begun, await self._find()
                return self._last[1]
        finally:
            self._waiting -= 1
            # The result may contain secret keys, so it is dropped as soon as nobody waits for it.
            if not self._waiting:
                self._last = None
