"""Work through many items with bounded memory: in batches, or with one answer for many askers."""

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
    """Answers all who wait by one call of `find` that began after they asked: none gets an older answer."""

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
            if not self._waiting:  # it may hold keys
                self._last = None
