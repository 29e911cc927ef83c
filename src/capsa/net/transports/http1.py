"""HTTP/1.1 (RFC 9112) as both sides of the `http` transport use it, and proxies. Every part of a message has a limit.

h11 parses and checks each head. It also accepts heads that a web server on the way may read differently, by which
requests can be smuggled: these are refused here. Bodies do not pass through h11, which copies each byte three times,
and refuses a space before a chunk's extension: they land in the receiver's buffer.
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
"""The most bytes of the head of a request or an answer, with its empty line."""
_LINE_END: Final = b"\r\n"
HEAD_END: Final = b"\r\n\r\n"
"""The end of a head: an empty line."""
FIELD: Final = "Capsa"
"""The field that tells the requests and answers of nodes from others."""
GREETING: Final = b"\n"
"""The first byte of each answer with a body; it belongs to no data."""
_LENGTH_DIGITS_MAX: Final = 15
_CHUNK_LINE_MAX: Final = 256
_CHUNK_LINE: Final = re.compile(rb"([0-9A-Fa-f]{1,8})[ \t]*(;[^\r\n]*)?")
_HEAD_LINES: Final = re.compile(rb"(?:[!-~][\t -~\x80-\xff]*\r\n)+")
"""No folded line, bare line feed or control character."""
_LENGTH: Final = re.compile(rb"\ncontent-length:[^\r]*", re.IGNORECASE)
_ENDLESS: Final = 1 << 62


class Head(NamedTuple):
    """The head of a request, with `method` and `target`, or of an answer, with `status`. Field names are lower case."""

    version: str
    fields: Mapping[str, str]
    method: str = ""
    target: str = ""
    status: str = ""

    @property
    def ends_stream(self) -> bool:
        """Whether the sender takes or sends nothing after this message."""
        connection = {word.strip() for word in self.fields.get("connection", "").lower().split(",")}
        return "close" in connection or (self.version == "1.0" and "keep-alive" not in connection)


def parse_head(data: bytes, *, answer: bool) -> Head:
    """Return the parts of a head without its empty line; raises `ProtocolError`, also for an answer with status 1xx."""
    parser = h11.Connection(h11.CLIENT if answer else h11.SERVER)
    parser.receive_data(data + HEAD_END)
    event = None
    has_one_length = b"," not in b",".join(_LENGTH.findall(data))  # h11 takes a repeated one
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
    """What of a message comes next."""

    HEAD = auto()
    BODY = auto()
    CHUNK_LINE = auto()
    CHUNK_END = auto()
    BODY_END = auto()
    """The empty line after the last chunk. Fields before it are refused."""


class MessageStream(ABC):
    """The receiver of a connection that carries HTTP messages; a subclass takes their parts.

    The bytes of a body land in the buffer that `_room` gives. While that is empty, or `_held` is set, little is read.
    """

    _answers = False
    """Whether answers come in rather than requests: these may end with the connection."""

    def __init__(self) -> None:
        self.over = False
        """Whether nothing more is taken."""
        self.clogged = True
        """Whether nothing should be written now."""
        self._stream: Connection
        self._data = bytearray(HEAD_SIZE_MAX)
        self._start = self._end = 0  # of what was read and not taken yet
        self._next = _Part.HEAD
        self._left = 0  # of the body, or of its chunk
        self._chunked = False
        self._direct = False  # the buffer last given was that for the body
        self._held = False
        self._unwritten = b""
        self._closing = False

    # --- for the two sides -----------------------------------------------------------------------

    @abstractmethod
    def _take_head(self, head: Head) -> None: ...

    @abstractmethod
    def _room(self) -> memoryview:
        """Return a buffer for the next bytes of the body; empty while it takes none."""

    @abstractmethod
    def _landed(self, size: int) -> None:
        """Take `size` bytes of the buffer last given."""

    @abstractmethod
    def _take_end(self) -> None:
        """Take the end of a message."""

    @abstractmethod
    def _fail(self, error: ProtocolError) -> None:
        """Handle bytes that are no valid message."""

    def write(self, data: bytes) -> None:
        """Write, or keep the bytes while the stream is clogged: the end of a message cannot wait for its turn."""
        if self.clogged:
            self._unwritten += data
        else:
            self.clogged = not self._stream.write(memoryview(data))

    def close(self) -> None:
        """End the stream in order, behind all that was written."""
        self.over = self._closing = True
        if not self._unwritten:
            self._stream.close()

    def abort(self) -> None:
        self.over = True
        self._stream.abort()

    def read_on(self) -> None:
        """Take what has come, as far as that goes now; then read more."""
        try:
            while not self._held and not self.over and self._take():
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
            room = self._room()[: self._left]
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
            self._landed(size)
        else:
            self._end += size
        self.read_on()

    def writable(self) -> None:
        data, self._unwritten, self.clogged = self._unwritten, b"", False
        if data:
            self.write(data)
            if self._closing:
                self._stream.close()

    def disconnected(self, error: Exception | None) -> None:
        if self._answers and self._next is _Part.BODY and self._left > _ENDLESS // 2 and error is None:
            self._next = _Part.HEAD
            self._take_end()
        self.over = True
        self._data = bytearray()  # at once: this is in a reference cycle, and stays until the garbage collector comes

    # --- inside ----------------------------------------------------------------------------------

    def _take(self) -> bool:
        """Take the next part; whether it was there."""
        if self._next is _Part.BODY and not self._left:
            self._next = _Part.CHUNK_END if self._chunked else _Part.HEAD
            if not self._chunked:
                self._take_end()
            return True
        if self._start == self._end:
            return False
        if self._next is _Part.BODY:
            return self._take_body()
        if self._next is _Part.HEAD:
            return self._take_whole_head()
        line = self._cut(_LINE_END, _CHUNK_LINE_MAX if self._next is _Part.CHUNK_LINE else 0)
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
            self._take_end()
        return True

    def _take_body(self) -> bool:
        room = self._room()[: min(self._end - self._start, self._left)]
        if not room:
            return False
        room[:] = memoryview(self._data)[self._start : self._start + len(room)]
        self._start += len(room)
        self._left -= len(room)
        self._landed(len(room))
        return True

    def _take_whole_head(self) -> bool:
        start = bytes(self._data[self._start : min(self._end, self._start + 7)])
        if not (b"HTTP/1.".startswith(start) if self._answers else start[:1].isupper()):  # TLS, SSH: no head will end
            raise ProtocolError("The other side does not speak HTTP/1.")
        data = self._cut(HEAD_END, HEAD_SIZE_MAX - len(HEAD_END))
        if data is None:
            return False
        head = parse_head(data, answer=self._answers)
        self._left = self._body_size(head)
        self._next = _Part.CHUNK_LINE if self._chunked else _Part.BODY
        self._take_head(head)
        return True

    def _body_size(self, head: Head) -> int:
        length = head.fields.get("content-length")
        self._chunked = "transfer-encoding" in head.fields
        if self._answers and head.status in {"204", "304"}:
            self._chunked = False
            return 0
        if length is not None:  # h11 has checked it, and knows no coding but chunked
            if self._chunked or len(length) > _LENGTH_DIGITS_MAX:
                raise ProtocolError("The other side sent an HTTP body of an unclear length.")
            return int(length)
        return _ENDLESS if self._answers and not self._chunked else 0

    def _cut(self, end: bytes, size_max: int) -> bytes | None:
        """Return what stands before `end`, at most `size_max` bytes, and pass over both; None if that has not come."""
        at = self._data.find(end, self._start, min(self._end, self._start + size_max + len(end)))
        if at < 0:
            if self._end - self._start >= size_max + len(end):
                raise ProtocolError("The other side sent an HTTP line that is too long.")
            return None
        data = bytes(self._data[self._start : at])
        self._start = at + len(end)
        return data


class HttpConnection(ABC):
    """A `Connection` that consists of requests and answers, at either side."""

    def __init__(self, remote: str = "", local: str = "") -> None:
        self.remote = remote
        self.local = local
        self.ended = False
        """Whether nothing more is taken from either side; what was written may still be on its way."""
        self.over = False
        self._receiver: Receiver
        self._loop = asyncio.get_running_loop()
        self._left = memoryview(b"")  # the rest of a write
        self._waiting = False  # the receiver waits until it may write again
        self._paused = False
        self._closing = False  # it ends once all is sent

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

    def room(self) -> memoryview:
        """Return the receiver's buffer; empty while it takes nothing."""
        return memoryview(b"") if self._paused or self.ended else self._receiver.get_buffer()

    def landed(self, size: int) -> None:
        self._receiver.buffer_updated(size)

    @abstractmethod
    def flush(self) -> None:
        """Send what is left, as far as that goes now."""

    @abstractmethod
    def finish(self, error: Exception | None) -> None:
        """End now. A repeat does nothing."""

    @abstractmethod
    def _resume(self) -> None:
        """Have the stream that brings data read on."""
