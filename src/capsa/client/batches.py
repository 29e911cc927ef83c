"""Helpers that bound memory use: batching of async iterators, and coalescing of concurrent calls."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable, Sequence


async def abatched[T](items: AsyncIterable[T], count_max: int) -> AsyncIterator[list[T]]:
    """Yield the items in order, at most `count_max` together; no batch is empty."""
    batch: list[T] = []
    async for item in items:
        batch.append(item)
        if len(batch) == count_max:
            yield batch
            batch = []
    if batch:
        yield batch


class SharedAnswer[R]:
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


class _SharedCall[T, R]:
    def __init__(self) -> None:
        self.items: list[T] = []
        self.outcome: tuple[R] | Exception | None = None
        self.attempt: asyncio.Event | None = None
        """An event that signals the end or cancellation of the running call; None if no caller is making the call."""


class CallBatcher[T, R]:
    """Merges the items of concurrent callers into one call. Callers that arrive during a call share the next one."""

    def __init__(self) -> None:
        self._turn = asyncio.Lock()
        self._next = _SharedCall[T, R]()

    async def call(self, function: Callable[[Sequence[T]], Awaitable[R]], items: Iterable[T] = ()) -> R:
        """Return the result, or raise the error, of a call that began after this request and included `items`.

        The `function` of any of the callers is used. If that caller is cancelled, another one repeats the call.
        """
        shared = self._next
        shared.items += items
        while shared.outcome is None:
            if shared.attempt is None:
                await self._attempt(shared, function)
            else:
                await shared.attempt.wait()
        if isinstance(shared.outcome, Exception):
            raise shared.outcome
        return shared.outcome[0]

    async def _attempt(self, shared: _SharedCall[T, R], function: Callable[[Sequence[T]], Awaitable[R]]) -> None:
        attempt = shared.attempt = asyncio.Event()
        try:
            async with self._turn:
                # Callers that were woken together, as by one group commit, get to add their items first.
                await asyncio.sleep(0)
                if shared is self._next:
                    self._next = _SharedCall()
                shared.outcome = (await function(shared.items),)
        except Exception as error:  # noqa: BLE001 - every caller raises it
            shared.outcome = error
        finally:
            shared.attempt = None
            attempt.set()
