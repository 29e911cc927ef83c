"""What comes over a connection that should carry HTTP."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from capsa.errors import ProtocolError
from capsa.net.transports.http1 import Head, MessageStream
from tests.fuzz.target import Target

_PORTION: Final = 7
_ROOM: Final = 100


class _Nothing:
    """A connection that does nothing."""

    remote = local = ""

    def write(self, data: memoryview) -> bool:
        return True

    def nothing(self) -> None: ...

    pause_reading = resume_reading = close = abort = nothing


class _Reader(MessageStream):
    """Notes all messages, and whether the rules were kept."""

    def __init__(self, answers: bool) -> None:
        super().__init__()
        self._answers = answers
        self._buffer = bytearray(_ROOM)
        self.messages: list[tuple[Head, bytearray]] = []
        self.complete = 0
        self.broken = False
        self.connected(_Nothing())

    def _on_head(self, head: Head) -> None:
        self.messages.append((head, bytearray()))

    def _body_buffer(self) -> memoryview:
        return memoryview(self._buffer)

    def _bytes_received(self, size: int) -> None:
        self.messages[-1][1].extend(self._buffer[:size])

    def _on_message_end(self) -> None:
        self.complete += 1

    def _fail(self, error: ProtocolError) -> None:
        self.broken = True
        self.abort()


def _read(data: bytes, portion: int, answers: bool) -> tuple[list[tuple[Head, bytearray]], int, bool]:
    reader = _Reader(answers)
    at = 0
    while at < len(data) and not reader.over:
        buffer = reader.get_buffer()
        part = data[at : at + min(portion, len(buffer))]
        buffer[: len(part)] = part
        reader.buffer_updated(len(part))
        at += len(part)
    return reader.messages, reader.complete, reader.broken


def _messages(*, answers: bool) -> Callable[[bytes], None]:
    """However the stream is cut, the same messages come out of it, and the same end."""

    def run(data: bytes) -> None:
        assert _read(data, _PORTION, answers) == _read(data, len(data) or 1, answers)

    return run


_BODY: Final = b"0123456789" * 30
_CHUNKED: Final = b"Transfer-Encoding: chunked\r\n\r\n12c\r\n" + _BODY + b"\r\n5 ;odd=1\r\nhello\r\n0\r\n\r\n"
_KNOWN: Final = b"Content-Length: 300\r\n\r\n" + _BODY
_REQUESTS: Final = [
    b"POST /capsa HTTP/1.1\r\nHost: a\r\nCapsa: %b send 0\r\n" % (b"0" * 32) + rest + b"GET / HTTP/1.0\r\n\r\n"
    for rest in (_KNOWN, _CHUNKED)
]
_ANSWERS: Final = [
    b"HTTP/1.1 204 No Content\r\nCapsa: 1\r\n\r\nHTTP/1.1 200 OK\r\n"
    + rest
    + b"HTTP/1.0 200\r\nConnection: close\r\n\r\n..."
    for rest in (_KNOWN, _CHUNKED)
]
TARGETS: Final = [
    Target("HTTP requests", _messages(answers=False), lambda: _REQUESTS, 1_000),
    Target("HTTP answers", _messages(answers=True), lambda: _ANSWERS, 1_000),
]
