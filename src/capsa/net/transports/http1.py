"""A strict HTTP/1.1 parser (RFC 9112) with size limits, for both sides of the `http` transport and for proxies.

h11 parses and checks each message head. It also accepts ambiguous heads that would allow request smuggling, and these
are refused here. Bodies are read directly into the receiver's buffer, because h11 copies each byte three times, and
refuses a space before a chunk's extension.

In these modules, a stream is one TCP connection, and a connection is the byte stream that spans many requests.
"""

from __future__ import annotations

import asyncio
import re
from abc import ABC, abstractmethod
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum, auto
from typing import Final, NamedTuple

import h11

from capsa.errors import ProtocolError
from capsa.net.base import Connection, Receiver

HEAD_SIZE_MAX: Final = 16 * 1024
"""The maximum size of an HTTP message's start line and headers, including the empty line after them."""
_LINE_END: Final = b"\r\n"
HEAD_END: Final = b"\r\n\r\n"
"""The empty line that ends the headers of an HTTP message."""
FIELD: Final = "Capsa"
"""The name of the HTTP header that marks the requests and responses of capsa nodes."""
GREETING: Final = b"\n"
"""The first byte of each response body, which shows the client that the body is arriving. It is not data."""
_LENGTH_DIGITS_MAX: Final = 15
_CHUNK_LINE_MAX: Final = 256
_CHUNK_LINE: Final = re.compile(rb"([0-9A-Fa-f]{1,8})[ \t]*(;[^\r\n]*)?")
_HEAD_LINES: Final = re.compile(rb"(?:[!-~][\t -~\x80-\xff]*\r\n)+")
"""Matches header lines that have no line folding, bare line feed or control character."""
_LENGTH: Final = re.compile(rb"\ncontent-length:[^\r]*", re.IGNORECASE)
_ENDLESS: Final = 1 << 62


class Head(NamedTuple):
    """The parsed start line and headers of an HTTP request or response."""

    version: str
    fields: Mapping[str, str]
    """The headers, by their names in lower case."""
    method: str = ""
    """The method of a request; empty for a response."""
    target: str = ""
    """The path and query of a request; empty for a response."""
    status: str = ""
    """The status code of a response; empty for a request."""

    @property
    def ends_stream(self) -> bool:
        """Whether the sender will close the TCP connection after this exchange, instead of keeping it alive."""
        connection = {word.strip() for word in self.fields.get("connection", "").lower().split(",")}
        return "close" in connection or (self.version == "1.0" and "keep-alive" not in connection)


def parse_head(data: bytes, *, answer: bool) -> Head:
    """Parse the start line and headers of a request, or of a response if `answer` is set.

    `data` excludes the final empty line. Raises `ProtocolError` for an invalid head, and for a status of 1xx.
    """
    parser = h11.Connection(h11.CLIENT if answer else h11.SERVER)
    parser.receive_data(data + HEAD_END)
    event = None
    # h11 accepts a repeated Content-Length, which is refused here.
    has_one_length = b"," not in b",".join(_LENGTH.findall(data))
    if has_one_length and _HEAD_LINES.fullmatch(data + _LINE_END):
        with suppress(h11.RemoteProtocolError):
            event = parser.next_event()
    if not isinstance(event, h11.Request | h11.Response) or event.http_version[:1] != b"1":
        raise ProtocolError("The other side sent no valid HTTP/1 head.")
    fields: dict[str, str] = {}
    for pair in event.headers:
        name, value = (part.decode("latin-1") for part in pair)
        fields[name] = f"{fields[name]}, {value}" if name in fields else value
    if isinstance(event, h11.Request):
        return Head(event.http_version.decode(), fields, event.method.decode(), event.target.decode())
    return Head(event.http_version.decode(), fields, status=str(event.status_code))


class _Part(Enum):
    """The parser's state: which part of an HTTP message it expects next."""

    HEAD = auto()
    BODY = auto()
    CHUNK_LINE = auto()
    CHUNK_END = auto()
    BODY_END = auto()
    """The empty line after the last chunk. Trailer fields are refused."""


class MessageStream(ABC):
    """A `Receiver` that parses the HTTP messages of one TCP connection, and passes their parts to a subclass.

    Body bytes are read into the buffer from `_body_buffer`. While that buffer is empty, or `_held` is set, parsing
    pauses and only a small amount is read ahead.
    """

    _answers = False
    """Whether the incoming messages are responses, whose bodies may be ended by closing the connection."""

    def __init__(self) -> None:
        self.over = False
        """Whether the stream has ended, so that further input is ignored."""
        self.clogged = True
        """Whether the underlying connection cannot accept a write now."""
        self._stream: Connection
        self._data = bytearray(HEAD_SIZE_MAX)
        self._start = self._end = 0
        """The start and end of the bytes in `_data` that were received, but are not parsed yet."""
        self._next = _Part.HEAD
        self._left = 0
        """The number of bytes that remain of the current body, or of its current chunk."""
        self._chunked = False
        self._direct = False
        """Whether `get_buffer` last returned the body's own buffer, so that the bytes need no copying."""
        self._held = False
        self._unwritten = b""
        self._closing = False

    # --- for subclasses --------------------------------------------------------------------------

    @abstractmethod
    def _on_head(self, head: Head) -> None: ...

    @abstractmethod
    def _body_buffer(self) -> memoryview:
        """Return a buffer for the next bytes of the body, or an empty buffer to pause reading."""

    @abstractmethod
    def _bytes_received(self, size: int) -> None:
        """Process `size` body bytes that have arrived in the buffer from `_body_buffer`."""

    @abstractmethod
    def _on_message_end(self) -> None:
        """Handle the end of the current HTTP message."""

    @abstractmethod
    def _fail(self, error: ProtocolError) -> None:
        """Handle bytes that are no valid message."""

    def write(self, data: bytes) -> None:
        """Write bytes, or buffer them under backpressure, so that the end of a message can always be written."""
        if self.clogged:
            self._unwritten += data
        else:
            self.clogged = not self._stream.write(memoryview(data))

    def close(self) -> None:
        """Close the TCP connection once all buffered bytes are written."""
        self.over = self._closing = True
        if not self._unwritten:
            self._stream.close()

    def abort(self) -> None:
        self.over = True
        self._stream.abort()

    def process_input(self) -> None:
        """Parse as much of the buffered input as possible, and then pause or resume reading as needed."""
        try:
            while not self._held and not self.over and self._parse_next():
                pass
        except ProtocolError as error:
            self._fail(error)
        if self.over:
            return
        unread = self._end - self._start
        if unread == len(self._data) or (unread and self._next is _Part.BODY):
            self._stream.pause_reading()
        else:
            self._stream.resume_reading()

    # --- Receiver --------------------------------------------------------------------------------

    def connected(self, connection: Connection) -> None:
        self._stream = connection
        self.clogged = False

    def get_buffer(self) -> memoryview:
        if self._next is _Part.BODY and self._start == self._end and not self.over:
            room = self._body_buffer()[: self._left]
            self._direct = bool(room)
            if self._direct:
                return room
        self._direct = False
        if self._start:
            unread = self._data[self._start : self._end]
            self._data[: len(unread)] = unread
            self._start, self._end = 0, len(unread)
        return memoryview(self._data)[self._end :]

    def buffer_updated(self, size: int) -> None:
        if self.over:
            return
        if self._direct:
            self._left -= size
            self._bytes_received(size)
        else:
            self._end += size
        self.process_input()

    def writable(self) -> None:
        data, self._unwritten, self.clogged = self._unwritten, b"", False
        if data:
            self.write(data)
            if self._closing:
                self._stream.close()

    def disconnected(self, error: Exception | None) -> None:
        if self._answers and self._next is _Part.BODY and self._left > _ENDLESS // 2 and error is None:
            self._next = _Part.HEAD
            self._on_message_end()
        self.over = True
        # The buffer is freed now, because this object is in a reference cycle and outlives its connection.
        self._data = bytearray()

    # --- internals -------------------------------------------------------------------------------

    def _parse_next(self) -> bool:
        """Parse the next part of a message from the buffer, and return whether any progress was made."""
        if self._next is _Part.BODY and not self._left:
            self._next = _Part.CHUNK_END if self._chunked else _Part.HEAD
            if not self._chunked:
                self._on_message_end()
            return True
        if self._start == self._end:
            return False
        if self._next is _Part.BODY:
            return self._parse_body()
        if self._next is _Part.HEAD:
            return self._parse_head()
        line = self._read_until(_LINE_END, _CHUNK_LINE_MAX if self._next is _Part.CHUNK_LINE else 0)
        if line is None:
            return False
        if self._next is _Part.CHUNK_LINE:
            size = _CHUNK_LINE.fullmatch(line)
            if size is None:
                raise ProtocolError("The other side sent a malformed HTTP chunk.")
            self._left = int(size[1], 16)
            self._next = _Part.BODY if self._left else _Part.BODY_END
        elif self._next is _Part.CHUNK_END:
            self._next = _Part.CHUNK_LINE
        else:
            self._next = _Part.HEAD
            self._on_message_end()
        return True

    def _parse_body(self) -> bool:
        room = self._body_buffer()[: min(self._end - self._start, self._left)]
        if not room:
            return False
        room[:] = memoryview(self._data)[self._start : self._start + len(room)]
        self._start += len(room)
        self._left -= len(room)
        self._bytes_received(len(room))
        return True

    def _parse_head(self) -> bool:
        start = bytes(self._data[self._start : min(self._end, self._start + 7)])
        # Other protocols, such as TLS, are recognised by their first bytes, because they would never complete a head.
        if not (b"HTTP/1.".startswith(start) if self._answers else start[:1].isupper()):
            raise ProtocolError("The other side does not speak HTTP/1.")
        data = self._read_until(HEAD_END, HEAD_SIZE_MAX - len(HEAD_END))
        if data is None:
            return False
        head = parse_head(data, answer=self._answers)
        self._left = self._body_size(head)
        self._next = _Part.CHUNK_LINE if self._chunked else _Part.BODY
        self._on_head(head)
        return True

    def _body_size(self, head: Head) -> int:
        length = head.fields.get("content-length")
        self._chunked = "transfer-encoding" in head.fields
        if self._answers and head.status in {"204", "304"}:
            self._chunked = False
            return 0
        # h11 has already validated the length, and has refused every transfer coding but chunked.
        if length is not None:
            if self._chunked or len(length) > _LENGTH_DIGITS_MAX:
                raise ProtocolError("The other side sent an HTTP body of an unclear length.")
            return int(length)
        return _ENDLESS if self._answers and not self._chunked else 0

    def _read_until(self, end: bytes, size_max: int) -> bytes | None:
        """Consume the input up to the delimiter `end`, and return the bytes before it; None if it has not arrived.

        Raises `ProtocolError` if more than `size_max` bytes precede the delimiter.
        """
        at = self._data.find(end, self._start, min(self._end, self._start + size_max + len(end)))
        if at < 0:
            if self._end - self._start >= size_max + len(end):
                raise ProtocolError("The other side sent an HTTP line that is too long.")
            return None
        data = bytes(self._data[self._start : at])
        self._start = at + len(end)
        return data


class HttpConnection(ABC):
    """The base class for both ends of a `Connection` that is tunnelled through HTTP requests and responses."""

    def __init__(self, remote: str = "", local: str = "") -> None:
        self.remote = remote
        self.local = local
        self.ended = False
        """Whether the connection accepts no more data in either direction. Written data may still be in transit."""
        self.over = False
        self._receiver: Receiver
        self._loop = asyncio.get_running_loop()
        self._left = memoryview(b"")
        """The bytes of the last write that have not been sent yet."""
        self._waiting = False
        """Whether the receiver is waiting for a call to `writable` before it writes again."""
        self._paused = False
        self._closing = False
        """Whether `close` was called, so that the connection ends once its remaining data is sent."""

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
            self._resume()

    def close(self) -> None:
        if not self.ended:
            self.ended = self._closing = True
            self.flush()

    def abort(self) -> None:
        self.finish(None)

    def receive_buffer(self) -> memoryview:
        """Return the receiver's buffer for incoming bytes; empty while reading is paused, and after the end."""
        return memoryview(b"") if self._paused or self.ended else self._receiver.get_buffer()

    def bytes_received(self, size: int) -> None:
        self._receiver.buffer_updated(size)

    @abstractmethod
    def flush(self) -> None:
        """Send as much of the pending data as is possible now."""

    @abstractmethod
    def finish(self, error: Exception | None) -> None:
        """End the connection at once, and report `error` to the receiver. Calling it again does nothing."""

    @abstractmethod
    def _resume(self) -> None:
        """Resume reading from the TCP connection that carries the incoming data."""
