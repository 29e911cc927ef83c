"""The client side of the `http` transport, which polls for incoming data and uploads outgoing data."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Final

from capsa.errors import CapsaError, LostConnectionError, ProtocolError, UnreachableError
from capsa.net.base import Connection, Receiver
from capsa.net.transports.http1 import FIELD, GREETING, Head, HttpConnection, MessageStream
from capsa.net.transports.proxies import explain_status
from capsa.net.transports.urls import Url
from capsa.runtime import start_task

BODY_SIZE_MAX: Final = 512 * 1024
"""The maximum size of a request's body. By default, nginx accepts up to 1 MiB."""
AT_ONCE: Final = 8
"""The maximum number of pipelined uploads. That is enough to fill a link of 300 Mbit/s with a latency of 50 ms."""
_TRIES: Final = 3
"""The maximum number of attempts for a request, each on a new TCP connection."""

Connect = Callable[[Receiver], Awaitable[Connection]]


class DialledHttp(HttpConnection):
    """The client's end of a `Connection` over HTTP. It is handed to its receiver once the node has responded."""

    def __init__(self, receiver: Receiver, url: Url, connect: Connect, name: str) -> None:
        super().__init__()
        self.url = url
        self.connect = connect
        self._receiver = receiver
        self._name = name
        self._opened: asyncio.Future[None] = self._loop.create_future()
        self._open = False
        self._polls = PollPipeline(self)
        self._uploads = UploadPipeline(self)
        self._sent = 0

    async def open(self, patience: float) -> None:
        """Send the first poll request, and wait until the node responds. Raises `UnreachableError`.

        If no response begins within `patience` seconds, a proxy seems to buffer it, and complete responses are
        requested instead of streamed ones.
        """
        try:
            await self._polls.start()
            await asyncio.wait((self._opened,), timeout=patience)
            if not self._opened.done():
                await self._polls.start_again()
            await self._opened
        except BaseException:
            self.abort()
            raise

    def request(self, order: str, number: int, body: memoryview) -> bytes:
        """Encode an HTTP request. `order` is the operation, and `number` is its sequence number or stream offset."""
        head = (
            f"POST {self.url.path or '/'} HTTP/1.1\r\nHost: {self.url.authority}\r\n"
            f"{FIELD}: {self._name} {order} {number}\r\nContent-Length: {len(body)}\r\n\r\n"
        )
        return b"".join((head.encode(), body))

    def _resume(self) -> None:
        self._loop.call_soon(self._polls.process_input)

    # --- called by the request pipelines ---------------------------------------------------------

    def greeted(self, connection: Connection) -> None:
        """Mark the connection as open, and hand it to the receiver, when the node's first response begins."""
        if self._open:
            return
        self.remote, self.local = connection.remote, connection.local
        self._open = True
        self._receiver.connected(self)
        if not self._opened.done():
            self._opened.set_result(None)

    def flush(self) -> None:
        while self._left and self._uploads.ready:
            body, self._left = self._left[:BODY_SIZE_MAX], self._left[BODY_SIZE_MAX:]
            self._uploads.send(self.request("send", self._sent, body))
            self._sent += len(body)
        if self._left or self.over:
            return
        if self._closing:
            self._closing = False
            self._uploads.finish(self.request("end", self._sent, memoryview(b"")))
        elif self._waiting:
            self._waiting = False
            self._receiver.writable()

    def finish(self, error: Exception | None) -> None:
        if self.over:
            return
        self.over = self.ended = True
        self._left = memoryview(b"")
        self._polls.stop()
        self._uploads.stop()
        if self._open:
            self._loop.call_soon(self._receiver.disconnected, error)
        elif not self._opened.done():
            self._opened.set_exception(self._explain(error))
            # Retrieving the exception keeps asyncio from logging it if the dial was cancelled.
            self._opened.exception()

    def _explain(self, error: Exception | None) -> UnreachableError:
        if isinstance(error, UnreachableError):
            return error
        reason, hint = "the other side ended the connection", "Check that a capsa node listens there with http://."
        if isinstance(error, RefusedStatusError):
            reason, hint = explain_status(error.status)
        elif isinstance(error, ProtocolError):
            reason, hint = "what answers there is no web server", "Check the scheme and the port."
        return UnreachableError(f"Cannot connect to {self.url}: {reason}.", hint)


class RefusedStatusError(Exception):
    """An unexpected HTTP response has come, from a proxy or web server, or from a node that lost the connection."""

    def __init__(self, status: str) -> None:
        super().__init__(explain_status(status)[0])
        self.status = status


class _Pipeline(ABC):
    """An ordered pipeline of HTTP requests on one TCP connection.

    If that breaks, unanswered requests are sent again.
    """

    _expected: frozenset[str]
    """The HTTP status codes with which a node responds to this kind of request."""

    def __init__(self, end: DialledHttp) -> None:
        self._end = end
        self._unanswered: deque[bytes] = deque()
        self._stream: _Stream | None = None
        self._connecting: asyncio.Task[None] | None = None
        self._tries = 0

    # --- for subclasses --------------------------------------------------------------------------

    @abstractmethod
    def receive_buffer(self) -> memoryview:
        """Return a buffer for the next bytes of a response's body, or an empty buffer to pause reading."""

    @abstractmethod
    def bytes_received(self, size: int) -> None:
        """Process `size` bytes of a response's body that have arrived in the buffer from `receive_buffer`."""

    @abstractmethod
    def _send_next(self) -> None:
        """Send the next request, if there is one, after a response has ended."""

    @abstractmethod
    def _may_repeat(self, stream: _Stream) -> bool:
        """Whether requests without an answer may be sent again after this stream ended."""

    # --- called by the connection ----------------------------------------------------------------

    def send(self, request: bytes) -> None:
        self._unanswered.append(request)
        if self._stream is not None:
            self._stream.write(request)
        else:
            self._reconnect()

    def process_input(self) -> None:
        if self._stream is not None:
            self._stream.process_input()

    def stop(self) -> None:
        if self._connecting is not None:
            self._connecting.cancel()
        if self._stream is not None:
            self._stream.abort()

    async def connect(self) -> None:
        """Open a TCP connection, and send all unanswered requests on it. Raises `UnreachableError`."""
        stream = _Stream(self)
        await self._end.connect(stream)
        if self._end.over:
            stream.abort()
            return
        self._tries += 1
        self._stream = stream
        # If the TCP connection has already ended, `lost` has ignored that, because it was not yet the current one.
        if stream.over:
            self.lost(stream, None)
            return
        for request in self._unanswered:
            stream.write(request)

    # --- called by the response parser -----------------------------------------------------------

    def on_head(self, status: str, *, from_node: bool) -> None:
        if not from_node or status not in self._expected or not self._unanswered:
            self.fail(RefusedStatusError(status))

    def on_message_end(self) -> None:
        """Mark the oldest request as answered, and continue with the next one."""
        self._tries = 0
        self._unanswered.popleft()
        self._send_next()
        self._reconnect()

    def writable(self) -> None:
        """Send more pending data, because the TCP connection can accept writes again."""
        self._end.flush()

    def lost(self, stream: _Stream, error: Exception | None) -> None:
        """Handle a closed TCP connection: repeat the unanswered requests on a new one if allowed, or else fail."""
        if stream is not self._stream:
            return
        self._stream = None
        if self._unanswered and (self._tries >= _TRIES or not self._may_repeat(stream)):
            self.fail(error)
        else:
            self._reconnect()

    def leave(self) -> None:
        """Drop the current TCP connection, because the server accepts no more requests on it."""
        if self._stream is not None:
            self._stream.abort()
            self._stream = None

    def fail(self, error: Exception | None) -> None:
        """End the tunnelled connection with an error, because its requests do not reach the node."""
        self._end.finish(error or LostConnectionError("The other side ended the connection."))

    # --- internals -------------------------------------------------------------------------------

    def _reconnect(self) -> None:
        """Start a new TCP connection if requests are waiting, unless one is open or being opened."""
        if self._unanswered and self._stream is None and self._connecting is None and not self._end.over:
            self._connecting = start_task(self._connect())

    async def _connect(self) -> None:
        try:
            await self.connect()
        except CapsaError as error:
            self.fail(error)
            return
        finally:
            self._connecting = None
        # The new TCP connection may have ended already, in which case another is needed.
        self._reconnect()
        self.writable()


class PollPipeline(_Pipeline):
    """The long-poll requests that download data, one at a time. Each response lasts until the node ends it."""

    _expected = frozenset({"200", "410"})

    def __init__(self, end: DialledHttp) -> None:
        super().__init__(end)
        self._order = "receive"
        self._first: _Stream | None = None
        """The TCP connection of an abandoned first poll, which stays open until the repeated poll is answered."""
        self._count = 0
        self._greeted = False
        """Whether the marker byte (`GREETING`) at the start of the current response has arrived."""
        self._greeting = memoryview(bytearray(len(GREETING)))

    async def start(self) -> None:
        """Connect, and send the first poll request."""
        self._unanswered.append(self._next())
        await self.connect()

    async def start_again(self) -> None:
        """Repeat the first poll on a new TCP connection, asking for complete responses instead of streamed ones.

        The first TCP connection stays open until the node has accepted the new request. Closing it earlier would make
        the node end the tunnelled connection.
        """
        self._first, self._stream = self._stream, None
        if self._first is not None:
            self._first.ignore_input()
        self._unanswered.clear()
        self._order, self._count = "fetch", 0
        await self.start()

    def stop(self) -> None:
        super().stop()
        self._forget_first()

    def _forget_first(self) -> None:
        if self._first is not None:
            self._first.abort()
            self._first = None

    def _next(self) -> bytes:
        request = self._end.request(self._order, self._count, memoryview(b""))
        self._count += 1
        return request

    def on_head(self, status: str, *, from_node: bool) -> None:
        self._greeted = False
        self._forget_first()
        if from_node and status == "410":
            self._end.finish(None)
        else:
            super().on_head(status, from_node=from_node)

    def receive_buffer(self) -> memoryview:
        return self._end.receive_buffer() if self._greeted else self._greeting

    def bytes_received(self, size: int) -> None:
        if self._greeted:
            self._end.bytes_received(size)
        elif self._greeting.tobytes() == GREETING and self._stream is not None:
            self._greeted = True
            self._end.greeted(self._stream.connection)
        else:
            self.fail(ProtocolError("The other side sent an HTTP answer that is not a node's."))

    def _send_next(self) -> None:
        if not self._end.over:
            self.send(self._next())

    def _may_repeat(self, stream: _Stream) -> bool:
        # A poll cannot be repeated once its response has begun, because the server does not send that data again.
        return self._count > 1 and not stream.answering

    def fail(self, error: Exception | None) -> None:
        # After `close`, a failed poll does not matter. Only the final upload still needs its response.
        if self._end.ended:
            self._unanswered.clear()
            self.leave()
        else:
            super().fail(error)


class UploadPipeline(_Pipeline):
    """The pipelined requests that upload data. The server processes them in order."""

    _expected = frozenset({"204"})

    def __init__(self, end: DialledHttp) -> None:
        super().__init__(end)
        self._last = False

    @property
    def ready(self) -> bool:
        """Whether another upload request may be sent now."""
        return len(self._unanswered) < AT_ONCE and (self._stream is None or not self._stream.clogged)

    def finish(self, request: bytes) -> None:
        """Send the final request. The connection ends once that request is answered."""
        self._last = True
        self.send(request)

    def receive_buffer(self) -> memoryview:
        return memoryview(b"")

    def bytes_received(self, size: int) -> None:
        """Do nothing, because the responses to uploads have no body."""

    def _send_next(self) -> None:
        if self._last and not self._unanswered:
            self._end.finish(None)
        else:
            self._end.flush()

    def _may_repeat(self, stream: _Stream) -> bool:
        # Repeating an upload is safe, because the server skips the bytes that it already has.
        return True


class _Stream(MessageStream):
    """Parses the responses on one TCP connection, and passes them to its request pipeline."""

    _answers = True

    def __init__(self, pipeline: _Pipeline) -> None:
        super().__init__()
        self.answering = False
        """Whether a response has begun to arrive, and is not complete yet."""
        self._last = False
        """Whether the server accepts no more requests on this TCP connection."""
        self._pipeline = pipeline

    @property
    def connection(self) -> Connection:
        return self._stream

    def ignore_input(self) -> None:
        self.over = True

    def _on_head(self, head: Head) -> None:
        self.answering = True
        self._last = head.ends_stream
        self._pipeline.on_head(head.status, from_node=FIELD.lower() in head.fields)

    def _body_buffer(self) -> memoryview:
        return self._pipeline.receive_buffer()

    def _bytes_received(self, size: int) -> None:
        self._pipeline.bytes_received(size)

    def _on_message_end(self) -> None:
        self.answering = False
        if self._last:
            self._pipeline.leave()
        self._pipeline.on_message_end()

    def _fail(self, error: ProtocolError) -> None:
        self._pipeline.fail(error)

    def writable(self) -> None:
        super().writable()
        self._pipeline.writable()

    def disconnected(self, error: Exception | None) -> None:
        super().disconnected(error)
        self._pipeline.lost(self, error)
