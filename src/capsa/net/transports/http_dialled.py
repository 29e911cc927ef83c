"""The connecting side of `http`: a row of requests for data, and a row of requests with data."""

from __future__ import annotations

import asyncio
from typing import Final

from capsa.errors import ProtocolError, UnreachableError
from capsa.net.base import Connection, Receiver
from capsa.net.transports.http_accepted import FIELD
from capsa.net.transports.http_rows import Asks, Connect, RefusedStatusError, Sends
from capsa.net.transports.proxies import explain_status
from capsa.net.transports.urls import Url

BODY_SIZE_MAX: Final = 512 * 1024
"""The most bytes in a request: nginx takes a MiB unless told otherwise."""


class DialledHttp:
    """The `Connection` of the connecting side; its receiver has it once the node has answered."""

    def __init__(self, receiver: Receiver, url: Url, connect: Connect, name: str) -> None:
        self.remote = self.local = ""
        self.url = url
        self.connect = connect
        self.over = False
        self.closing = False  # it ends once all is sent
        self._receiver = receiver
        self._name = name
        self._loop = asyncio.get_running_loop()
        self._opened: asyncio.Future[None] = self._loop.create_future()
        self._open = False
        self._asks = Asks(self)
        self._sends = Sends(self)
        self._left = memoryview(b"")  # the rest of a write
        self._sent = 0
        self._waiting = False  # the receiver waits until it may write again
        self._paused = False
        self.ended = False
        """Whether nothing more is taken from either side; what was written may still be on its way."""

    async def open(self, patience: float) -> None:
        """Wait until the node answers; if that takes longer than `patience`, ask for complete answers.

        Raises `UnreachableError`.
        """
        try:
            await self._asks.start()
            await asyncio.wait((self._opened,), timeout=patience)
            if not self._opened.done():
                await self._asks.start_again()
            await self._opened
        except BaseException:
            self.abort()
            raise

    def request(self, order: str, number: int, body: memoryview) -> bytes:
        """Return a request, ready to be sent."""
        head = (
            f"POST {self.url.path or '/'} HTTP/1.1\r\nHost: {self.url.authority}\r\n"
            f"{FIELD}: {self._name} {order} {number}\r\nContent-Length: {len(body)}\r\n\r\n"
        )
        return b"".join((head.encode(), body))

    # --- Connection ------------------------------------------------------------------------------

    def write(self, data: memoryview) -> bool:
        if self.ended:
            return True
        self._left = data
        self.flush()
        self._waiting = bool(self._left)
        return not self._waiting

    def pause_reading(self) -> None:
        self._paused = True

    def resume_reading(self) -> None:
        if self._paused:
            self._paused = False
            self._loop.call_soon(self._asks.read_on)

    def close(self) -> None:
        if not self.ended:
            self.ended = self.closing = True
            self.flush()

    def abort(self) -> None:
        self.finish(None)

    # --- for the rows ----------------------------------------------------------------------------

    def greeted(self, connection: Connection) -> None:
        """Take the beginning of an answer: there is a node, and it can be heard."""
        if self._open:
            return
        self.remote, self.local = connection.remote, connection.local
        self._open = True
        self._receiver.connected(self)
        if not self._opened.done():
            self._opened.set_result(None)

    def room(self) -> memoryview:
        return memoryview(b"") if self._paused or self.ended else self._receiver.get_buffer()

    def landed(self, size: int) -> None:
        self._receiver.buffer_updated(size)

    def flush(self) -> None:
        """Send what is left, as far as that goes now."""
        while self._left and self._sends.ready:
            body, self._left = self._left[:BODY_SIZE_MAX], self._left[BODY_SIZE_MAX:]
            self._sends.send(self.request("send", self._sent, body))
            self._sent += len(body)
        if self._left or self.over:
            return
        if self.closing:
            self.closing = False
            self._sends.finish(self.request("end", self._sent, memoryview(b"")))
        elif self._waiting:
            self._waiting = False
            self._receiver.writable()

    def finish(self, error: Exception | None) -> None:
        """End now. A repeat does nothing."""
        if self.over:
            return
        self.over = self.ended = True
        self._left = memoryview(b"")
        self._asks.stop()
        self._sends.stop()
        if self._open:
            self._loop.call_soon(self._receiver.disconnected, error)
        elif not self._opened.done():
            self._opened.set_exception(self._explain(error))
            self._opened.exception()  # marks it as retrieved: a cancelled dial does not wait for it

    def _explain(self, error: Exception | None) -> UnreachableError:
        if isinstance(error, UnreachableError):
            return error
        reason, hint = "the other side ended the connection", "Check that a capsa node listens there with http://."
        if isinstance(error, RefusedStatusError):
            reason, hint = explain_status(error.status)
        elif isinstance(error, ProtocolError):
            reason, hint = "what answers there is no web server", "Check the scheme and the port."
        return UnreachableError(f"Cannot connect to {self.url}: {reason}.", hint)
