"""Calls: their types, their limits, and the limiter that keeps a caller within them.

A session limits what it does for the other side, and callers wait so that they never exceed these limits.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Sequence
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.core.ids import Buffer
from capsa.core.messages import PAYLOAD_SIZE_MAX, Message
from capsa.core.wire.frames import SHORT_SIZE_MAX
from capsa.errors import CapsaError

REQUESTS_MAX: Final = 256
"""Requests of one side whose answers have not left yet. One more ends the session, since honest callers wait."""
REQUEST_BYTES_MAX: Final = 16 * 1024 * 1024
"""Payload of unanswered requests, in bytes; beyond it, reading from the connection pauses."""
REPLY_BYTES_MAX: Final = 16 * 1024 * 1024
"""Replies waiting to be sent, in bytes; beyond it, no further request is handled."""
ANSWER_BYTES_MAX: Final = PAYLOAD_SIZE_MAX
"""Answers known to be large that a caller has under way, in bytes.

That is about what TCP lets be under way, too; more would only wait at the other side, and what is small behind it.
"""
HANDLERS_MAX: Final = 64
"""Requests being handled at once; the others wait."""

Answer: TypeAlias = tuple[Message, Sequence[Buffer]]


class Reply(Struct, frozen=True):
    """An answer; the payload is the caller's own memory."""

    body: Message
    payload: memoryview


class RequestLimiter:
    """Limits the requests under way, and their bytes together; others wait in order."""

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
        """Enter if that takes no waiting; return whether it did. If so, `leave` must follow."""
        free = not self._waiting and self._fits(size)
        if free:
            self._take(size)
        return free

    async def enter(self, size: int) -> None:
        """Wait until a request of `size` bytes may go; `leave` must follow. Cancellation leaves nothing taken."""
        if self.enter_at_once(size):
            return
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        entry = (size, turn)
        self._waiting.append(entry)
        try:
            await turn
        except asyncio.CancelledError:
            if turn.done() and not turn.cancelled() and turn.exception() is None:
                self.leave(size)  # cancelled in the very moment in which it was admitted
            elif entry in self._waiting:
                self._waiting.remove(entry)
                self._admit()
            raise

    def leave(self, size: int) -> None:
        """End a request that still counts with `size`."""
        self._count_left += 1
        self.give_back(size)

    def give_back(self, size: int) -> None:
        """Let a request that is under way count with `size` bytes less."""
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


class Gates:
    """The limits for a caller's requests: one for all, and before it one for large answers."""

    def __init__(self) -> None:
        self._requests = RequestLimiter()
        self._answers = RequestLimiter(size_max=ANSWER_BYTES_MAX)
        self._lost: CapsaError | None = None

    async def enter(self, size: int, answer_size: int) -> None:
        """Wait until a request of this size, with an answer of about that size, may be sent; `leave` must follow."""
        if large := _large(answer_size):
            await self._answers.enter(large)
        try:
            if self._lost is not None:
                raise self._lost
            await self._requests.enter(size)
        except BaseException:
            if large:
                self._answers.leave(large)
            raise

    def leave(self, size: int, answer_size: int) -> None:
        """End a request that entered with these sizes."""
        self._requests.leave(size)
        if large := _large(answer_size):
            self._answers.leave(large)

    def close(self, error: CapsaError) -> None:
        """Raise `error` in all waiting and future callers."""
        self._lost = error
        self._requests.close(error)
        self._answers.close(error)


def _large(answer_size: int) -> int:
    """Return what an answer counts for: nothing if it is short, since it then overtakes large ones."""
    return min(answer_size, PAYLOAD_SIZE_MAX) if answer_size > SHORT_SIZE_MAX else 0
