"""Adapt an asyncio stream transport to the `Connection` interface, for `tcp` and `unix`.

As an `asyncio.BufferedProtocol`, the adapter reads directly into the receiver's buffer, without a copy.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import cast

from capsa.net.base import Receiver
from capsa.platform.forks import stop_withholding, withhold_from_forks

Describe = Callable[[object], str]
"""A function that converts a socket address, as `getpeername` returns it, to a URL."""


class StreamConnection(asyncio.BufferedProtocol):
    """A ready-made `Connection` for asyncio's sockets: use it as their protocol.

    The optional function `describe` turns a socket's name into a URL.
    """

    def __init__(
        self,
        receiver: Receiver,
        describe: Describe = lambda name: "",
        prepare: Callable[[asyncio.Transport], None] = lambda transport: None,
    ) -> None:
        """Set up the protocol for one connection.

        `describe` converts socket addresses to the URLs in `remote` and `local`. `prepare` is called with the new
        transport, and may set socket options.
        """
        self._receiver = receiver
        self._describe = describe
        self._prepare = prepare
        self._transport: asyncio.Transport
        self._clogged = False
        self._ended = False
        """Whether the connection was closed, aborted or lost, so that further writes are dropped."""
        self._lost = False
        """Whether asyncio has reported the connection's end, after which its transport must not be used."""
        self._resuming = False
        """Whether `resume_writing` is running, during which the transport must not be closed."""
        self.remote = ""
        self.local = ""

    # --- Connection ------------------------------------------------------------------------------

    def write(self, data: memoryview) -> bool:
        if self._ended:
            return True
        self._transport.write(data)
        return not self._clogged

    def pause_reading(self) -> None:
        if not self._ended and self._transport.is_reading():
            self._transport.pause_reading()

    def resume_reading(self) -> None:
        if not self._ended and not self._transport.is_reading():
            self._transport.resume_reading()

    def close(self) -> None:
        self._ended = True
        self._end(self._transport.close)

    def abort(self) -> None:
        self._ended = True
        self._end(self._transport.abort)

    def _end(self, end: Callable[[], None]) -> None:
        if self._lost:
            return
        # asyncio checks its write buffer after `resume_writing`. If the transport were closed during that call, asyncio
        # would end it a second time, and print a traceback.
        if self._resuming:
            asyncio.get_running_loop().call_soon(self._end, end)
        else:
            end()

    # --- asyncio.BufferedProtocol ----------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if (connection := transport.get_extra_info("socket")) is not None:
            withhold_from_forks(self, connection.fileno)
        # On macOS, setting a socket option fails with EINVAL once the other side has gone.
        with contextlib.suppress(OSError):
            self._prepare(self._transport)
        # Backpressure begins as soon as the socket does not accept a whole write, so that data queues only in the
        # sender. With TLS the limit is 1, because asyncio then pauses when the limit is reached, and not when it is
        # exceeded.
        self._transport.set_write_buffer_limits(high=0 if transport.get_extra_info("sslcontext") is None else 1, low=0)
        self.remote = self._describe(transport.get_extra_info("peername"))
        self.local = self._describe(transport.get_extra_info("sockname"))
        self._receiver.connected(self)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._receiver.get_buffer()

    def buffer_updated(self, nbytes: int) -> None:
        self._receiver.buffer_updated(nbytes)

    def eof_received(self) -> bool:
        return False

    def pause_writing(self) -> None:
        self._clogged = True

    def resume_writing(self) -> None:
        self._clogged = False
        if not self._ended:
            self._resuming = True
            try:
                self._receiver.writable()
            finally:
                self._resuming = False

    def connection_lost(self, exc: Exception | None) -> None:
        stop_withholding(self)
        self._ended = self._lost = True
        self._receiver.disconnected(exc)


class StreamListener:
    """A simple `Listener` whose `close` awaits the given function `stop`."""

    def __init__(self, address: str, stop: Callable[[], Awaitable[None]]) -> None:
        self.address = address
        self._stop = stop

    async def close(self) -> None:
        await self._stop()
