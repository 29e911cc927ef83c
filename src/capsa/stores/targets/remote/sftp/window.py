"""Flow control: how much file data may be under way in one direction of a connection."""

from __future__ import annotations

import asyncio
from typing import Any, Final

from capsa.runtime import Signal, loop_time
from capsa.stores.targets.remote.sftp.packets import CHUNK_SIZE

_DELAY_SECONDS: Final = 1.0
_CHUNKS_IN_WINDOW: Final = 16
_SIZE_MIN: Final = 128 * 1024
_SIZE_MAX: Final = 4 * 1024 * 1024
"""The largest window in bytes. It is twice that of an OpenSSH channel, so that ssh never waits for capsa."""


class Window:
    """An adaptive flow-control window that limits the data in flight to about one second's worth.

    All requests share one stream. With a fixed window that is large enough for a fast connection, a small request on a
    slow connection would wait behind megabytes of an upload, and exceed its time limit.
    """

    def __init__(self) -> None:
        self.chunk_size_max = CHUNK_SIZE
        """The most data that the server accepts in one request."""
        self._size: float = _SIZE_MIN
        self._used = 0
        self._freed = Signal()

    @property
    def chunk_size(self) -> int:
        """The size for the next request. Large ones save CPU time, but would block a slow connection for too long."""
        return min(self.chunk_size_max, max(CHUNK_SIZE, int(self._size) // _CHUNKS_IN_WINDOW))

    async def wait_for_room(self, previous: asyncio.Future[Any]) -> None:
        """Wait until the window has space or the caller's previous request is answered, so that no transfer starves."""
        await self._freed.until(lambda: self._used < self._size or previous.done())

    def occupy(self, size: int, reply: asyncio.Future[Any]) -> None:
        """Count `size` bytes as in flight until `reply` arrives, and then adapt the window to the measured delay."""
        self._used += size
        queued, sent_at = self._used, loop_time()

        def release(_: object) -> None:
            seconds = max(loop_time() - sent_at, 0.001)
            fitting = min(max(queued * _DELAY_SECONDS / seconds, _SIZE_MIN), _SIZE_MAX)
            # A quick reply gives only a lower bound, because the connection may have been nearly idle.
            self._size = max(self._size, fitting) if seconds < _DELAY_SECONDS else fitting
            self._used -= size
            self._freed.fire()

        reply.add_done_callback(release)
