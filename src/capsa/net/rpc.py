"""The types of replies in a session's remote procedure calls, and the flow control for these calls.

A session limits the work that it does for the other side, and callers wait so that they never exceed these limits.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterator, Sequence
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.core.ids import Buffer
from capsa.core.messages import PAYLOAD_SIZE_MAX, Message
from capsa.core.wire.frames import SHORT_SIZE_MAX
from capsa.errors import CapsaError

REQUESTS_MAX: Final = 256
"""The maximum number of unanswered requests in one direction. Honest callers wait, so one more ends the session."""
REQUEST_BYTES_MAX: Final = 16 * 1024 * 1024
"""The total payload size of unanswered requests above which a session pauses reading from its connection."""
REPLY_BYTES_MAX: Final = 16 * 1024 * 1024
"""The total size of unsent replies above which a session starts no further request handler."""
ANSWER_BYTES_MAX: Final = PAYLOAD_SIZE_MAX
"""The maximum total size of the large replies that a caller may wait for at once.

That is about as much as TCP keeps in flight. More would only queue up at the other side, and delay small replies.
"""
_BULK_REQUESTS_MAX: Final = REQUESTS_MAX - 32
"""The maximum number of unanswered requests with a payload, which leaves slots for pings and other small requests."""
HANDLERS_MAX: Final = 64
"""The maximum number of requests that a session handles concurrently. Further requests wait."""

Answer: TypeAlias = tuple[Message, Sequence[Buffer]]


class Reply[M: Message](Struct, frozen=True):
    """The reply to a call: a message and its payload, whose buffer the caller may keep."""

    body: M
    payload: memoryview


class RequestLimiter:
    """A first-come, first-served semaphore that limits both the number and the total size of requests in flight."""

    def __init__(self, count_max: int = REQUESTS_MAX, size_max: int = REQUEST_BYTES_MAX) -> None:
        self._count_left = count_max
        self._size_left = size_max
        self._waiting: deque[tuple[int, asyncio.Future[None]]] = deque()

    def _fits(self, size: int) -> bool:
        return self._count_left > 0 and size <= self._size_left

    def _take(self, size: int) -> None:
        self._count_left -= 1
        self._size_left -= size

    def enter_at_once(self, size: int) -> bool:
        """Acquire a slot and `size` bytes without waiting, and return whether that worked.

        If so, call `leave` later.
        """
        free = not self._waiting and self._fits(size)
        if free:
            self._take(size)
        return free

    async def enter(self, size: int) -> None:
        """Wait until one more request of `size` bytes may be in flight, and reserve that capacity until `leave`.

        If the call is cancelled, nothing is reserved.
        """
        if self.enter_at_once(size):
            return
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        entry = (size, turn)
        self._waiting.append(entry)
        try:
            await turn
        except asyncio.CancelledError:
            if turn.done() and not turn.cancelled() and turn.exception() is None:
                # The cancellation came just after the slot was granted, so the slot must be released.
                self.leave(size)
            elif entry in self._waiting:
                self._waiting.remove(entry)
                self._admit()
            raise

    def leave(self, size: int) -> None:
        """Release a request's slot, and the `size` bytes that it still holds."""
        self._count_left += 1
        self.give_back(size)

    def give_back(self, size: int) -> None:
        """Release `size` bytes of a request that is still in flight, but keep its slot."""
        self._size_left += size
        self._admit()

    def close(self, error: CapsaError) -> None:
        """Raise `error` in all waiting callers."""
        while self._waiting:
            _, turn = self._waiting.popleft()
            if not turn.done():
                turn.set_exception(error)

    def _admit(self) -> None:
        while self._waiting and self._fits(self._waiting[0][0]):
            size, turn = self._waiting.popleft()
            if not turn.done():
                self._take(size)
                turn.set_result(None)


class CallLimits:
    """The flow control for a session's outgoing calls: limits on payloads, on large expected replies, and on all calls.

    Each limit has its own queue, so a call without bulk data never waits behind the calls with it.
    """

    def __init__(self) -> None:
        self._payloads = RequestLimiter(count_max=_BULK_REQUESTS_MAX)
        self._answers = RequestLimiter(size_max=ANSWER_BYTES_MAX)
        self._requests = RequestLimiter()
        self._lost: CapsaError | None = None

    async def enter(self, size: int, answer_size: int) -> None:
        """Wait until a request of this size, with an answer of about that size, may be sent; `leave` must follow."""
        entered = []
        try:
            for limiter, share in self._shares(size, answer_size):
                if self._lost is not None:
                    raise self._lost
                await limiter.enter(share)
                entered.append((limiter, share))
        except BaseException:
            for limiter, share in entered:
                limiter.leave(share)
            raise

    def leave(self, size: int, answer_size: int) -> None:
        """Release the capacity that `enter` has acquired with the same sizes."""
        for limiter, share in self._shares(size, answer_size):
            limiter.leave(share)

    def close(self, error: CapsaError) -> None:
        """Raise `error` in all waiting and future callers."""
        self._lost = error
        for limiter in (self._payloads, self._answers, self._requests):
            limiter.close(error)

    def _shares(self, size: int, answer_size: int) -> Iterator[tuple[RequestLimiter, int]]:
        """Yield the limits that apply to a call, each with the bytes that the call takes from it."""
        if large := _large(answer_size):
            yield self._answers, large
        if size:
            yield self._payloads, size
        yield self._requests, 0


def _large(answer_size: int) -> int:
    """Return the bytes that flow control reserves for an expected reply; 0 for a short reply, which skips the queue."""
    return min(answer_size, PAYLOAD_SIZE_MAX) if answer_size > SHORT_SIZE_MAX else 0
