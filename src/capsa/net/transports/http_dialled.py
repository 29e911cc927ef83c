"""The connecting side of `http`: a row of requests for data, and a row of requests with data."""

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

BODY_SIZE_MAX: Final = 512 * 1024
"""The most bytes in a request: nginx takes a MiB unless told otherwise."""
AT_ONCE: Final = 8
"""How many requests with data may be under way: more than a line of 50 ms and 300 Mbit/s holds."""
_TRIES: Final = 3
"""How often a request is sent, each time on a new stream."""

Connect = Callable[[Receiver], Awaitable[Connection]]


class DialledHttp(HttpConnection):
    """The `Connection` of the connecting side; its receiver has it once the node has answered."""

    def __init__(self, receiver: Receiver, url: Url, connect: Connect, name: str) -> None:
        super().__init__()
        self.url = url
        self.connect = connect
        self._receiver = receiver
        self._name = name
        self._opened: asyncio.Future[None] = self._loop.create_future()
        self._open = False
        self._asks = Asks(self)
        self._sends = Sends(self)
        self._sent = 0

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

    def _resume(self) -> None:
        self._loop.call_soon(self._asks.read_on)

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

    def flush(self) -> None:
        while self._left and self._sends.ready:
            body, self._left = self._left[:BODY_SIZE_MAX], self._left[BODY_SIZE_MAX:]
            self._sends.send(self.request("send", self._sent, body))
            self._sent += len(body)
        if self._left or self.over:
            return
        if self._closing:
            self._closing = False
            self._sends.finish(self.request("end", self._sent, memoryview(b"")))
        elif self._waiting:
            self._waiting = False
            self._receiver.writable()

    def finish(self, error: Exception | None) -> None:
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


class RefusedStatusError(Exception):
    """A proxy or web server answered, or the node has forgotten the connection."""

    def __init__(self, status: str) -> None:
        super().__init__(explain_status(status)[0])
        self.status = status


class _Row(ABC):
    """Requests in their order, on one stream at a time. If that ends, those without an answer are sent on a new one."""

    _expected: frozenset[str]
    """The status of a node's answers."""

    def __init__(self, end: DialledHttp) -> None:
        self._end = end
        self._unanswered: deque[bytes] = deque()
        self._stream: _Stream | None = None
        self._connecting: asyncio.Task[None] | None = None
        self._tries = 0

    # --- what differs ----------------------------------------------------------------------------

    @abstractmethod
    def room(self) -> memoryview:
        """Return a buffer for the body of an answer; empty while it takes none."""

    @abstractmethod
    def landed(self, size: int) -> None:
        """Take `size` bytes of that buffer."""

    @abstractmethod
    def _go_on(self) -> None:
        """Send what is next, after an answer."""

    @abstractmethod
    def _may_repeat(self, stream: _Stream) -> bool:
        """Whether requests without an answer may be sent again after this stream ended."""

    # --- for the connection ----------------------------------------------------------------------

    def send(self, request: bytes) -> None:
        self._unanswered.append(request)
        if self._stream is not None:
            self._stream.write(request)
        else:
            self._reconnect()

    def read_on(self) -> None:
        if self._stream is not None:
            self._stream.read_on()

    def stop(self) -> None:
        if self._connecting is not None:
            self._connecting.cancel()
        if self._stream is not None:
            self._stream.abort()

    async def connect(self) -> None:
        """Connect, and send what has no answer; raises `UnreachableError`."""
        stream = _Stream(self)
        await self._end.connect(stream)
        if self._end.over:
            stream.abort()
            return
        self._tries += 1
        self._stream = stream
        if stream.over:  # already
            self.lost(stream, None)
            return
        for request in self._unanswered:
            stream.write(request)

    # --- for the stream --------------------------------------------------------------------------

    def take_head(self, status: str, *, from_node: bool) -> None:
        if not from_node or status not in self._expected or not self._unanswered:
            self.fail(RefusedStatusError(status))

    def take_end(self) -> None:
        """Take the end of an answer."""
        self._tries = 0
        self._unanswered.popleft()
        self._go_on()
        self._reconnect()

    def writable(self) -> None:
        """Take that more may be sent now."""
        self._end.flush()

    def lost(self, stream: _Stream, error: Exception | None) -> None:
        """Take the end of a stream."""
        if stream is not self._stream:
            return
        self._stream = None
        if self._unanswered and (self._tries >= _TRIES or not self._may_repeat(stream)):
            self.fail(error)
        else:
            self._reconnect()

    def leave(self) -> None:
        """Use another stream from now on: the other side takes no more requests on this one."""
        if self._stream is not None:
            self._stream.abort()
            self._stream = None

    def fail(self, error: Exception | None) -> None:
        """Take that requests cannot be sent, or are not answered by the node."""
        self._end.finish(error or LostConnectionError("The other side ended the connection."))

    # --- inside ----------------------------------------------------------------------------------

    def _reconnect(self) -> None:
        """Connect anew if that is needed, and not under way."""
        if self._unanswered and self._stream is None and self._connecting is None and not self._end.over:
            self._connecting = asyncio.get_running_loop().create_task(self._connect())

    async def _connect(self) -> None:
        try:
            await self.connect()
        except CapsaError as error:
            self.fail(error)
            return
        finally:
            self._connecting = None
        self._reconnect()  # the stream may have ended already
        self.writable()


class Asks(_Row):
    """Requests for data, one after the other: each answer lasts until the node ends it."""

    _expected = frozenset({"200", "410"})

    def __init__(self, end: DialledHttp) -> None:
        super().__init__(end)
        self._order = "receive"
        self._first: _Stream | None = None  # that of a request which was given up
        self._count = 0
        self._greeted = False  # the first byte of the answer under way has come
        self._greeting = memoryview(bytearray(len(GREETING)))

    async def start(self) -> None:
        """Connect, and ask for the first time."""
        self._unanswered.append(self._next())
        await self.connect()

    async def start_again(self) -> None:
        """Ask for complete answers instead.

        The stream of the first request stays until the node has taken the other: it would end the connection with it.
        """
        self._first, self._stream = self._stream, None
        if self._first is not None:
            self._first.fall_silent()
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

    def take_head(self, status: str, *, from_node: bool) -> None:
        self._greeted = False
        self._forget_first()
        if from_node and status == "410":
            self._end.finish(None)
        else:
            super().take_head(status, from_node=from_node)

    def room(self) -> memoryview:
        return self._end.room() if self._greeted else self._greeting

    def landed(self, size: int) -> None:
        if self._greeted:
            self._end.landed(size)
        elif self._greeting.tobytes() == GREETING and self._stream is not None:
            self._greeted = True
            self._end.greeted(self._stream.connection)
        else:
            self.fail(ProtocolError("The other side sent an HTTP answer that is not a node's."))

    def _go_on(self) -> None:
        if not self._end.over:
            self.send(self._next())

    def _may_repeat(self, stream: _Stream) -> bool:
        return self._count > 1 and not stream.answering  # the rest of an answer does not come again

    def fail(self, error: Exception | None) -> None:
        if self._end.ended:  # after that, only the answer to the last request with data counts
            self._unanswered.clear()
            self.leave()
        else:
            super().fail(error)


class Sends(_Row):
    """Requests with data, several at once. The other side takes them in their order."""

    _expected = frozenset({"204"})

    def __init__(self, end: DialledHttp) -> None:
        super().__init__(end)
        self._last = False

    @property
    def ready(self) -> bool:
        """Whether one more may be sent now."""
        return len(self._unanswered) < AT_ONCE and (self._stream is None or not self._stream.clogged)

    def finish(self, request: bytes) -> None:
        """Send the last one."""
        self._last = True
        self.send(request)

    def room(self) -> memoryview:
        return memoryview(b"")

    def landed(self, size: int) -> None:
        """Take nothing: these answers have no body."""

    def _go_on(self) -> None:
        if self._last and not self._unanswered:
            self._end.finish(None)
        else:
            self._end.flush()

    def _may_repeat(self, stream: _Stream) -> bool:
        return True  # the other side passes over what it has


class _Stream(MessageStream):
    """The stream that a row uses now."""

    _answers = True

    def __init__(self, row: _Row) -> None:
        super().__init__()
        self.answering = False
        """Whether a part of an answer has come."""
        self._last = False  # the other side takes no more requests on this stream
        self._row = row

    @property
    def connection(self) -> Connection:
        return self._stream

    def fall_silent(self) -> None:
        self.over = True

    def _take_head(self, head: Head) -> None:
        self.answering = True
        self._last = head.ends_stream
        self._row.take_head(head.status, from_node=FIELD.lower() in head.fields)

    def _room(self) -> memoryview:
        return self._row.room()

    def _landed(self, size: int) -> None:
        self._row.landed(size)

    def _take_end(self) -> None:
        self.answering = False
        if self._last:
            self._row.leave()
        self._row.take_end()

    def _fail(self, error: ProtocolError) -> None:
        self._row.fail(error)

    def writable(self) -> None:
        super().writable()
        self._row.writable()

    def disconnected(self, error: Exception | None) -> None:
        super().disconnected(error)
        self._row.lost(self, error)
