"""Adapt an asyncio stream transport to the `Connection` interface, for `tcp` and `unix`.

As an `asyncio.BufferedProtocol`, the adapter reads directly into the receiver's buffer, without a copy.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import cast

from capsa.net.base import Receiver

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
        self._ended = False  # nothing more is written
        self._lost = False  # the transport is gone
        self._resuming = False  # the transport is about to check its write buffer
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
        if self._resuming:  # asyncio would end the transport twice, and print a traceback
            asyncio.get_running_loop().call_soon(self._end, end)
        else:
            end()

    # --- asyncio.BufferedProtocol ----------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        with contextlib.suppress(OSError):  # macOS sets no options (EINVAL) once the other side has gone
            self._prepare(self._transport)
        # If the socket does not take everything at once, it is clogged: only the sender has a queue.
        # (Below TLS, asyncio counts what is left after each write, and pauses as soon as it reaches the limit.)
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
        self._ended = self._lost = True
        self._receiver.disconnected(exc)


class StreamListener:
    """A simple `Listener` whose `close` awaits the given function `stop`."""

    def __init__(self, address: str, stop: Callable[[], Awaitable[None]]) -> None:
        self.address = address
        self._stop = stop

    async def close(self) -> None:
        await self._stop()
