"""The deadline of a call, which measures silence: it moves while a slow connection is busy carrying data.

A call may wait behind bulk data in either direction, so all bytes of the connection count, and not only its own.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Hashable
from typing import Final, Self

from capsa.core.messages import PAYLOAD_SIZE_MAX
from capsa.net.channel import Channel
from capsa.net.rpc import REPLY_BYTES_MAX, REQUEST_BYTES_MAX

SLOWEST_RATE: Final = 4000
"""The transfer rate, in bytes per second, below which a connection counts as stalled."""
_AHEAD_SIZE_MAX: Final = REQUEST_BYTES_MAX + REPLY_BYTES_MAX + 2 * PAYLOAD_SIZE_MAX
"""The most bytes that flow control lets pass before a call's reply, or that of an earlier call, must arrive."""
_CHECKS: Final = 4
"""How often the progress is checked within one timeout."""


class MovingDeadline:
    """A context manager that lets an `asyncio.Timeout` expire once a call has made no progress for `seconds`.

    Each byte that crosses the busy connection extends the deadline by the time that it takes at `SLOWEST_RATE`, but
    never to more than `seconds` from now. So silence ends the call after `seconds`, and a trickle somewhat later.

    Two rules keep other traffic from hiding a request that is never answered. Bytes count only if the connection is in
    the middle of a transfer, and only up to the amount that can be queued ahead of the call.
    """

    def __init__(
        self, timeout: asyncio.Timeout, seconds: float, channel: Channel, ahead: Callable[[], Hashable]
    ) -> None:
        """Watch a call on `channel`. The value of `ahead` changes whenever an earlier call is sent or answered."""
        self._loop = asyncio.get_running_loop()
        self._timeout = timeout
        self._seconds = seconds
        self._channel = channel
        self._ahead = ahead
        self._last_ahead: Hashable = None
        self._allowance = _AHEAD_SIZE_MAX
        """The bytes that may still extend the deadline, unless the call moves up in the queue."""
        self._moved = channel.moved_in() + channel.moved_out()
        self._expires_at = self._loop.time() + seconds
        self._timer: asyncio.TimerHandle

    def __enter__(self) -> Self:
        self._schedule_check()
        return self

    def __exit__(self, *_: object) -> None:
        self._timer.cancel()

    def restart(self) -> None:
        """Allow the full time for the reply, because the request has just been sent."""
        self._expires_at = self._loop.time() + self._seconds

    def _schedule_check(self) -> None:
        when = min(self._expires_at, self._loop.time() + self._seconds / _CHECKS)
        self._timer = self._loop.call_at(when, self._check)

    def _check(self) -> None:
        now = self._loop.time()
        self._expires_at = min(now + self._seconds, self._expires_at + self._take_progress() / SLOWEST_RATE)
        # A timer may run slightly early, so its own time counts as reached.
        if self._expires_at <= max(now, self._timer.when()):
            self._timeout.reschedule(now)
        else:
            self._schedule_check()

    def _take_progress(self) -> int:
        """Return the bytes that count as progress since the last check."""
        before = self._moved
        self._moved = self._channel.moved_in() + self._channel.moved_out()
        if not (self._channel.is_receiving or self._channel.is_clogged):
            return 0
        if (ahead := self._ahead()) != self._last_ahead:
            self._last_ahead = ahead
            self._allowance = _AHEAD_SIZE_MAX
        progress = min(self._moved - before, self._allowance)
        self._allowance -= progress
        return progress
