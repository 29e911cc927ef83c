"""Limit a node's upload and download bandwidth, over all transports and connections together.

After a connection has sent or read a small portion, it pauses for the time that these bytes take at the limited rate.
All connections share one budget, so busy connections alternate, and a connection that was idle does not wait.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping
from typing import Final

from capsa.net.base import Connection, Listener, Receiver, ReceiverFactory, Transport

PORTION_SECONDS: Final = 0.05
"""The time that one portion takes at the limited rate. Small messages wait for one portion per busy connection."""
_PORTION_SIZES: Final = (1024, 256 * 1024)
_BURST_SECONDS: Final = 0.25
"""The maximum credit for unused bandwidth, in seconds, so that a busy event loop still reaches the full rate."""


class RateLimit:
    """A bandwidth limit in bytes per second that all connections share in one direction. 0 means unlimited."""

    def __init__(self, rate: int) -> None:
        self.change(rate)

    def change(self, rate: int) -> None:
        """Set a new rate in bytes per second, which also applies to open connections."""
        self.rate = rate
        self._paid_at = float("-inf")
        smallest, largest = _PORTION_SIZES
        self.portion = min(max(int(rate * PORTION_SECONDS), smallest), largest) if rate else largest
        """The maximum number of bytes that a connection sends or reads at a time."""

    def spend(self, size: int, now: float) -> float:
        """Charge `size` transferred bytes to the limit, and return the time at which the connection may continue."""
        self._paid_at = max(self._paid_at, now - _BURST_SECONDS) + (size / self.rate if self.rate else 0)
        return self._paid_at


class LimitedConnection:
    """Throttles a connection by standing between it and its receiver, as both a `Receiver` and a `Connection`."""

    def __init__(self, receiver: Receiver, upload: RateLimit | None, download: RateLimit | None) -> None:
        self._receiver = receiver
        self._upload = upload
        self._download = download
        self._loop = asyncio.get_running_loop()
        self._inner: Connection
        self._left = memoryview(b"")
        """The bytes of the last write that have not been sent yet."""
        self._clogged = False
        """Whether the wrapped connection has signalled backpressure."""
        self._sending: asyncio.TimerHandle | None = None
        """The timer that ends the pause which the upload limit requires; None while there is no such pause."""
        self._reading: asyncio.TimerHandle | None = None
        self._awaited = False
        """Whether the receiver is waiting for a call to `writable` before it writes again."""
        self._paused = False
        """Whether the receiver has paused reading, as opposed to a pause for the download limit."""
        self._closing = False

    @property
    def write_size_max(self) -> int | None:
        """Return the largest write that does not delay small messages for long; None if uploads are not limited."""
        return self._upload.portion if self._upload is not None and self._upload.rate else None

    # --- Connection ------------------------------------------------------------------------------

    @property
    def remote(self) -> str:
        return self._inner.remote

    @property
    def local(self) -> str:
        return self._inner.local

    def write(self, data: memoryview) -> bool:
        if self._closing:
            return True
        if self._upload is None or not self._upload.rate:
            self._awaited = not self._inner.write(data)
            return not self._awaited
        self._left = data
        self._send(self._upload)
        self._awaited = self._is_busy()
        return not self._awaited

    def pause_reading(self) -> None:
        self._paused = True
        self._inner.pause_reading()

    def resume_reading(self) -> None:
        self._paused = False
        if self._reading is None:
            self._inner.resume_reading()

    def close(self) -> None:
        self._closing = True
        if not self._left:
            self._inner.close()

    def abort(self) -> None:
        self._end()
        self._inner.abort()

    # --- Receiver --------------------------------------------------------------------------------

    def connected(self, connection: Connection) -> None:
        self._inner = connection
        self._receiver.connected(self)

    def get_buffer(self) -> memoryview:
        buffer = self._receiver.get_buffer()
        return buffer if self._download is None else buffer[: self._download.portion]

    def buffer_updated(self, size: int) -> None:
        if self._download is not None and self._reading is None:
            now = self._loop.time()
            paid_at = self._download.spend(size, now)
            if paid_at > now:
                self._reading = self._loop.call_at(paid_at, self._end_read_pause)
                self._inner.pause_reading()
        self._receiver.buffer_updated(size)

    def writable(self) -> None:
        self._clogged = False
        self._resume_sending()

    def disconnected(self, error: Exception | None) -> None:
        self._end()
        self._receiver.disconnected(error)

    # --- internals -------------------------------------------------------------------------------

    def _is_busy(self) -> bool:
        return bool(self._left) or self._clogged or self._sending is not None

    def _send(self, limit: RateLimit) -> None:
        """Send the rest of the last write in portions, until the rate limit or backpressure requires a pause."""
        while self._left and not self._clogged and self._sending is None:
            portion, self._left = self._left[: limit.portion], self._left[limit.portion :]
            self._clogged = not self._inner.write(portion)
            now = self._loop.time()
            paid_at = limit.spend(len(portion), now)
            if paid_at > now:
                self._sending = self._loop.call_at(paid_at, self._end_send_pause)

    def _end_send_pause(self) -> None:
        self._sending = None
        self._resume_sending()

    def _resume_sending(self) -> None:
        if self._upload is not None:
            self._send(self._upload)
        if self._closing:
            if not self._left:
                self._inner.close()
        elif not self._is_busy() and (self._awaited or self._upload is None):
            self._awaited = False
            self._receiver.writable()

    def _end_read_pause(self) -> None:
        self._reading = None
        if not self._paused:
            self._inner.resume_reading()

    def _end(self) -> None:
        self._closing = True
        self._left = memoryview(b"")
        for timer in (self._sending, self._reading):
            if timer is not None:
                timer.cancel()


class LimitedTransport:
    """A `Transport` wrapper that applies shared upload and download limits to all its connections."""

    def __init__(self, inner: Transport, upload: RateLimit | None, download: RateLimit | None) -> None:
        self._inner = inner
        self._limits = (upload, download)
        self.scheme = inner.scheme

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        return await self._inner.listen(address, lambda: LimitedConnection(accept(), *self._limits))

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        connection = LimitedConnection(receiver, *self._limits)
        await self._inner.dial(address, connection)
        return connection


class _LimitedTransports(Mapping[str, Transport]):
    """A lazy, throttled view of a table of transports. A copy would make the table search for all plug-ins."""

    def __init__(self, inner: Mapping[str, Transport], upload: RateLimit, download: RateLimit | None) -> None:
        self._inner = inner
        self._limits = (upload, download)

    def __getitem__(self, scheme: str) -> Transport:
        return LimitedTransport(self._inner[scheme], *self._limits)

    def __iter__(self) -> Iterator[str]:
        return iter(self._inner)

    def __len__(self) -> int:
        return len(self._inner)


def limit_transports(
    transports: Mapping[str, Transport], *, upload: int | RateLimit, download: int
) -> Mapping[str, Transport]:
    """Wrap transports so that they share upload and download limits, in bytes per second. 0 means unlimited.

    Pass a `RateLimit` as `upload` to be able to change that limit later.
    """
    if not upload and not download:
        return transports
    limits = (upload if isinstance(upload, RateLimit) else RateLimit(upload), RateLimit(download) if download else None)
    return _LimitedTransports(transports, *limits)
