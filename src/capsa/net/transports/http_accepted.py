"""The server side of the `http` transport, which assembles connections from their individual requests."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from functools import partial
from typing import Final

from capsa.errors import ProtocolError
from capsa.net.base import Connection, Receiver, ReceiverFactory
from capsa.net.transports.http1 import FIELD, GREETING, Head, HttpConnection, MessageStream

ANSWER_SECONDS: Final = 20.0
"""The maximum duration of a long-poll response. Proxies end responses that last, or are silent, for a minute."""
NEXT_REQUEST_SECONDS: Final = 120.0
"""The time that a client has to poll again after a response has ended. It must read the whole response first."""
RETURN_SECONDS: Final = 5.0
"""The time that a client has to poll again after closing the TCP connection of its last poll. It is probably gone."""
IDLE_SECONDS: Final = 60.0
"""How long a TCP connection may stay open without a request."""
IDLE_MAX: Final = 256
"""The maximum number of idle TCP connections. Beyond it, the oldest is closed, and its client connects again."""

_ORDER: Final = re.compile(r"([0-9a-f]{32}) (receive|fetch|send|end) ([0-9]{1,18})")
_CHUNK_SIZE_MAX: Final = 1024 * 1024
_NOT_FOUND: Final = (
    b"HTTP/1.1 404 Not Found\r\nContent-Type: text/plain\r\nContent-Length: 11\r\nConnection: close\r\n\r\nNot found.\n"
)
_TAKEN: Final = f"HTTP/1.1 204 No Content\r\n{FIELD}: 1\r\n\r\n".encode()
_OVER: Final = f"HTTP/1.1 410 Gone\r\n{FIELD}: 1\r\nContent-Length: 0\r\n\r\n".encode()
_ANSWER: Final = (
    f"HTTP/1.1 200 OK\r\n{FIELD}: 1\r\nContent-Type: application/octet-stream\r\n"
    "Cache-Control: no-store, no-transform\r\nX-Accel-Buffering: no\r\n"
)


class ListenerState:
    """The shared state of one HTTP listener: its tunnelled connections, and its idle TCP connections."""

    def __init__(self, accept: ReceiverFactory, path: str) -> None:
        self.accept = accept
        self.path = path
        self.connections: dict[str, AcceptedHttp] = {}
        self._idle: dict[RequestStream, asyncio.TimerHandle] = {}
        self._closed = False

    def close(self) -> None:
        """Mark the listener as closed. Its idle TCP connections are aborted once no tunnelled connection is left."""
        self._closed = True
        self._end_idle()

    def forget(self, name: str) -> None:
        """Remove a tunnelled connection that has ended."""
        del self.connections[name]
        self._end_idle()

    def _end_idle(self) -> None:
        if self._closed and not self.connections:
            for stream in tuple(self._idle):
                stream.abort()

    def wait(self, stream: RequestStream) -> None:
        """Register a TCP connection as idle, and abort it unless a request arrives within `IDLE_SECONDS`."""
        if self._closed and not self.connections:
            stream.abort()
            return
        if len(self._idle) >= IDLE_MAX:
            next(iter(self._idle)).abort()
        self._idle[stream] = asyncio.get_running_loop().call_later(IDLE_SECONDS, stream.abort)

    def leave(self, stream: RequestStream) -> None:
        """Cancel the idle timeout of a TCP connection, if it has one."""
        alarm = self._idle.pop(stream, None)
        if alarm is not None:
            alarm.cancel()


class RequestStream(MessageStream):
    """Serves the HTTP requests of one TCP connection.

    A proxy may mix requests of several tunnelled connections on it.
    """

    def __init__(self, site: ListenerState) -> None:
        super().__init__()
        self.remote = self.local = ""
        self._site = site
        self._connection: AcceptedHttp | None = None
        """The tunnelled connection to which the current request belongs; None between requests."""
        self._order = ""
        self._last = False
        """Whether the TCP connection is to be closed after the current request."""
        self._chunks = False
        """Whether the client understands chunked responses, which HTTP/1.0 does not have."""
        self.on_lost: Callable[[], None] | None = None
        """Called when the other side ends this stream between two requests."""

    # --- responses -------------------------------------------------------------------------------

    def begin_answer(self) -> None:
        """Send the headers of a streamed response."""
        if self._chunks:
            self.write(f"{_ANSWER}Transfer-Encoding: chunked\r\n\r\n1\r\n".encode() + GREETING + b"\r\n")
        # An HTTP/1.0 proxy knows no chunks, and reads the body until the TCP connection closes.
        else:
            self.write(f"{_ANSWER}Connection: close\r\n\r\n".encode() + GREETING)

    def write_piece(self, data: memoryview) -> None:
        self.write(b"".join((b"%x\r\n" % len(data), data, b"\r\n")) if self._chunks else bytes(data))

    def end_answer(self) -> None:
        """Finish a streamed response."""
        if self._chunks:
            self.write(b"0\r\n\r\n")
        self._answered()

    def answer(self, data: bytes | memoryview) -> None:
        """Send a complete response, with `data` as its body."""
        self.write(b"".join((f"{_ANSWER}Content-Length: {len(data) + 1}\r\n\r\n".encode(), GREETING, data)))
        self._answered()

    def answer_gone(self) -> None:
        """Respond with 410 Gone, which tells the client that the tunnelled connection was closed normally."""
        self.write(_OVER)
        self._answered()

    def _answered(self) -> None:
        """Continue with the next request after a response, or close the TCP connection if that was its last request."""
        self._connection = None
        if self._last:
            self.close()
        elif not self.over:
            self._site.wait(self)
            if self._held:
                self._held = False
                asyncio.get_running_loop().call_soon(self.process_input)

    def _refuse(self) -> None:
        """Respond with a plain 404, as any web server would, and close the TCP connection."""
        self.write(_NOT_FOUND)
        self.close()

    # --- MessageStream ---------------------------------------------------------------------------

    def _on_head(self, head: Head) -> None:
        self._site.leave(self)
        order = _ORDER.fullmatch(head.fields.get(FIELD.lower(), ""))
        if head.method != "POST" or order is None or self._site.path not in {"", head.target.partition("?")[0]}:
            self._refuse()
            return
        name, self._order, number = order[1], order[2], int(order[3])
        self._last = head.ends_stream
        self._chunks = head.version != "1.0"
        connection = self._site.connections.get(name)
        asks = self._order in {"receive", "fetch"}
        if connection is None and asks and not number:
            connection = AcceptedHttp(partial(self._site.forget, name), self.remote, self.local)
            self._site.connections[name] = connection
            connection.open(self._site.accept())
        if connection is None or not (connection.accept_poll if asks else connection.accept_upload)(self, number):
            self._refuse()
            return
        self._connection = connection
        if asks:
            self._held = True
            connection.answer_poll(self, whole=self._order == "fetch")

    def _body_buffer(self) -> memoryview:
        return memoryview(b"") if self._connection is None else self._connection.receive_buffer()

    def _bytes_received(self, size: int) -> None:
        if self._connection is not None:
            self._connection.bytes_received(size)

    def _on_message_end(self) -> None:
        connection = self._connection
        if self._held or connection is None:
            return
        self.write(_TAKEN)
        self._answered()
        connection.upload_ended(last=self._order == "end")

    def _fail(self, error: ProtocolError) -> None:
        self.abort()

    # --- Receiver --------------------------------------------------------------------------------

    def connected(self, connection: Connection) -> None:
        super().connected(connection)
        self.remote, self.local = connection.remote, connection.local
        self._site.wait(self)

    def writable(self) -> None:
        super().writable()
        if self._connection is not None:
            self._connection.flush()

    def disconnected(self, error: Exception | None) -> None:
        super().disconnected(error)
        self._site.leave(self)
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.lost(self, error)
        elif self.on_lost is not None and not self._last:
            self.on_lost()


class AcceptedHttp(HttpConnection):
    """The server's end of a `Connection` over HTTP. It can only send while the client has a poll request open."""

    def __init__(self, forget: Callable[[], object], remote: str, local: str) -> None:
        super().__init__(remote, local)
        self._forget = forget
        self._answer: RequestStream | None = None
        """The TCP connection of the open poll request, to which outgoing data is written; None between polls."""
        self._whole = False
        """Whether the client has asked for complete responses, because a proxy buffers streamed ones."""
        self._answered: RequestStream | None = None
        """The TCP connection of the last answered long-poll request, which is watched until the next poll.

        If it closes, the client is probably gone, and gets less time to poll again.
        """
        self._asked = 0
        """The number of poll requests so far, which is also the sequence number of the next one."""
        self._written = False
        """Whether any data was sent to the client. After that, it may not repeat its first poll."""
        self._inflow: RequestStream | None = None
        """The TCP connection of the upload request that is being received; None between uploads."""
        self._received = 0
        self._skipped = 0
        """The number of bytes at the start of a repeated upload that were already received."""
        self._alarm: asyncio.TimerHandle | None = None

    def open(self, receiver: Receiver) -> None:
        self._receiver = receiver
        receiver.connected(self)

    def _resume(self) -> None:
        if self._inflow is not None:
            self._loop.call_soon(self._inflow.process_input)

    # --- sending: poll requests and their responses ----------------------------------------------

    def accept_poll(self, stream: RequestStream, number: int) -> bool:
        """Whether a poll request has the expected sequence number.

        The client may repeat its first poll if a proxy holds back the response. That response is then aborted.
        """
        if number == 0 and self._asked == 1 and not self._written and self._answer is not None:
            answer, self._answer, self._asked = self._answer, None, 0
            answer.abort()
        return not self.over and self._answer is None and number == self._asked

    def answer_poll(self, stream: RequestStream, *, whole: bool) -> None:
        """Start to answer a poll request with outgoing data. The response is streamed unless `whole` is set."""
        self._asked += 1
        self._forget_answered()
        if self._closing and not self._left:
            stream.answer_gone()
            self.finish(None)
            return
        self._answer, self._whole = stream, whole
        if not whole:
            stream.begin_answer()
        self._await(ANSWER_SECONDS, self._end_answer)
        # The first poll is answered at once, because the client's dial waits for that response.
        if whole and self._asked == 1:
            self._end_answer()
        self.flush()

    def flush(self) -> None:
        while self._left and self._answer is not None and not self._answer.clogged:
            self._written = True
            piece, self._left = self._left[:_CHUNK_SIZE_MAX], self._left[_CHUNK_SIZE_MAX:]
            if self._whole:
                self._end_answer(piece)
            else:
                self._answer.write_piece(piece)
        if self._left:
            return
        if self._closing:
            self._end_answer()
        elif self._waiting:
            self._waiting = False
            self._receiver.writable()

    def _end_answer(self, data: bytes | memoryview = b"") -> None:
        answer, self._answer = self._answer, None
        if answer is None:
            return
        self._answered = answer
        answer.on_lost = partial(self._await_request, RETURN_SECONDS)
        self._await_request(NEXT_REQUEST_SECONDS)
        if self._whole:
            answer.answer(data)
        else:
            answer.end_answer()

    def _await_request(self, seconds: float) -> None:
        self._await(seconds, self.finish, TimeoutError("the other side asks for no more data"))

    def _forget_answered(self) -> None:
        if self._answered is not None:
            self._answered.on_lost = None
            self._answered = None

    # --- receiving: upload requests --------------------------------------------------------------

    def accept_upload(self, stream: RequestStream, number: int) -> bool:
        """Accept an upload request whose body starts at the stream offset `number`; False if that would leave a gap."""
        if self.over or number > self._received:
            return False
        if self._inflow is not None and self._inflow is not stream:
            # The client is repeating an upload that broke off, so the old request is dropped.
            self._inflow.abort()
        self._inflow = stream
        self._skipped = self._received - number
        return True

    def receive_buffer(self) -> memoryview:
        if self._skipped:
            return memoryview(bytearray(min(self._skipped, _CHUNK_SIZE_MAX)))
        return super().receive_buffer()

    def bytes_received(self, size: int) -> None:
        if self._skipped:
            self._skipped -= size
        else:
            self._received += size
            super().bytes_received(size)

    def upload_ended(self, *, last: bool) -> None:
        """Handle the end of an upload request. If `last` is set, the client has closed the connection."""
        self._inflow = None
        if last:
            self.finish(None)

    # --- closing ---------------------------------------------------------------------------------

    def lost(self, stream: RequestStream, error: Exception | None) -> None:
        """Handle a TCP connection that broke during a request. An upload is retried, but a lost poll is fatal."""
        if stream is self._inflow:
            self._inflow = None
        elif stream is self._answer:
            self.finish(error)

    def finish(self, error: Exception | None) -> None:
        if self.over:
            return
        self.over = self.ended = True
        self._left = memoryview(b"")
        self._forget()
        self._forget_answered()
        if self._alarm is not None:
            self._alarm.cancel()
        for stream in (self._answer, self._inflow):
            if stream is not None:
                stream.abort()
        self._answer = self._inflow = None
        self._loop.call_soon(self._receiver.disconnected, error)

    def _await(self, seconds: float, then: Callable[..., None], *arguments: object) -> None:
        if self._alarm is not None:
            self._alarm.cancel()
        self._alarm = self._loop.call_later(seconds, then, *arguments)
