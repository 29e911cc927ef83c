"""Tell the senders that keep up with the server from those that keep it waiting.

Shared memory is reserved for bytes that have yet to arrive only while their sender is fast. Many fast senders therefore
take turns, and a slow sender, which fills memory of its own, delays nobody.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

PACE_SECONDS: Final = 0.02
PACE_SIZE: Final = 128 * 1024
"""The bytes that a fast sender delivers in each `PACE_SECONDS`. A few dozen such senders keep a node fully busy."""
HEAD_SIZE_MAX: Final = 256 * 1024
"""The bytes at the start of a request's body that are received without any reservation."""


class PaceWatch:
    """Calls `lapse` once, as soon as a sender is too slow, unless it is stopped before."""

    def __init__(self, lapse: Callable[[], object]) -> None:
        self._size = 0
        self._loop = asyncio.get_running_loop()
        # Only the timer holds the callback, so that it makes no reference cycle with the watch's owner.
        self._check_later(lapse)

    def note_received(self, size: int) -> None:
        self._size += size

    def stop(self) -> None:
        self._timer.cancel()

    def _check_later(self, lapse: Callable[[], object]) -> None:
        self._timer: asyncio.Handle = self._loop.call_later(PACE_SECONDS, self._check_soon, lapse)

    def _check_soon(self, lapse: Callable[[], object]) -> None:
        # If the event loop was busy, the receiver needs one more turn to take the bytes that have arrived meanwhile.
        self._timer = self._loop.call_soon(self._check, lapse)

    def _check(self, lapse: Callable[[], object]) -> None:
        if self._size < PACE_SIZE:
            lapse()
        else:
            self._size = 0
            self._check_later(lapse)
