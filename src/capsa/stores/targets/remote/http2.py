"""An HTTP/2 client (RFC 9113) on a pair of pipes, with the features that rclone needs.

The library hpack codes the headers. The frames are handled here, because the library h2 takes several times as much CPU
time for the small frames that rclone sends. h2 also ends the whole connection if one body is shorter than announced,
which happens whenever a download fails. The tests run this client against a server that is built with h2.
"""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from hpack import Decoder, Encoder, HPACKError

from capsa.core.batches import batched
from capsa.errors import ProtocolError
from capsa.runtime import loop_time

_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_FRAME_HEADER: Final = struct.Struct(">IBI")
"""The payload's length in three bytes with the frame's type in the fourth, then the flags, and the stream's id."""
_SETTING: Final = struct.Struct(">HI")
_NUMBER: Final = struct.Struct(">I")
_NUMBER_MAX: Final = 2**31 - 1

# The types of frames, their flags, and the settings (section 6).
_DATA, _HEADERS, _RST_STREAM, _SETTINGS, _PING, _GOAWAY, _WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
_ACK, _END_STREAM, _END_HEADERS, _PADDED, _PRIORITY = 0x1, 0x1, 0x4, 0x8, 0x20
_ENABLE_PUSH, _INITIAL_WINDOW_SIZE, _MAX_FRAME_SIZE = 2, 4, 5
_CANCEL: Final = 8
_DEFAULT_WEIGHT: Final = b"\x0f"
_DEFAULT_WINDOW: Final = 65_535
_DEFAULT_FRAME_SIZE: Final = 16_384

_FRAME_SIZE_MAX: Final = 256 * 1024
_RECEIVE_WINDOW: Final = 16 * 1024 * 1024


class Exchange:
    """One request, and as much of its response as has arrived."""

    def __init__(self, stream: int, size_max: int) -> None:
        self.stream = stream
        self.headers: dict[bytes, bytes] = {}
        self.body = list[bytes]()
        """The pieces of the response's body. The caller must check whether they have the announced length."""
        self.size_left = size_max
        """How many more bytes of the body are accepted. A longer body ends the exchange as incomplete."""
        self.window_used = 0
        """The bytes of the request's body that were sent, less those that the server has granted again."""
        self.is_sent = False
        """Whether the end of the request was sent."""
        self.wants_body = False
        """Whether the server has answered "100 Continue"."""
        self.is_complete = False
        """Whether the end of the response has arrived."""
        self.on_progress: Callable[[int], None] = lambda size: None
        """Is called with the size of each piece of either body that is sent or received."""
        self.ended = asyncio.Event()
        """Is set once the response is complete, the stream is reset, or the connection is lost."""

    @property
    def status(self) -> int:
        """The status code of a complete response, and otherwise 0."""
        text = self.headers.get(b":status", b"")
        return int(text) if self.is_complete and len(text) == len("200") and text.isdigit() else 0


class Http2Client:
    """The client side of one HTTP/2 connection, driven by `run`. Failures are not raised, but end the exchanges.

    `write` need not wait for the server, because flow control limits the bytes that are under way.
    """

    def __init__(self, write: Callable[[bytes], None]) -> None:
        self._write = write
        self._encoder, self._decoder = Encoder(), Decoder()
        self._exchanges: dict[int, Exchange] = {}
        self._next_stream = 1
        self._unparsed = b""
        self._server_settings = {_INITIAL_WINDOW_SIZE: _DEFAULT_WINDOW, _MAX_FRAME_SIZE: _DEFAULT_FRAME_SIZE}
        self._send_window = _DEFAULT_WINDOW
        self._received = 0
        """The bytes of bodies that have arrived since the last window update."""
        self._changed = asyncio.Event()
        self._turn = asyncio.Lock()
        """The lock that makes uploads alternate. Otherwise, the first upload would always take the whole window."""
        self.is_closed = False
        self.heard_at: float | None = None
        """The loop's time when the server last sent anything; None until it has."""
        write(_PREFACE)
        # Each response has its own limit, so the window of a stream can be so large that it needs no updates.
        settings = {_ENABLE_PUSH: 0, _INITIAL_WINDOW_SIZE: _NUMBER_MAX, _MAX_FRAME_SIZE: _FRAME_SIZE_MAX}
        self._send(_SETTINGS, 0, 0, b"".join(_SETTING.pack(*one) for one in settings.items()))
        self._send(_WINDOW_UPDATE, 0, 0, _NUMBER.pack(_RECEIVE_WINDOW))

    async def run(self, reader: asyncio.StreamReader) -> None:
        """Receive responses until the connection ends, or the server breaks the protocol."""
        try:
            with suppress(OSError, ProtocolError):
                while not self.is_closed and (data := await reader.read(_RECEIVE_WINDOW)):
                    self.heard_at = loop_time()
                    self.receive(data)
        finally:
            self.close()

    def close(self) -> None:
        """End all exchanges, and send nothing more."""
        self.is_closed = True
        for exchange in list(self._exchanges.values()):
            self.end(exchange)

    # --- sending

    def begin(self, method: str, path: str, headers: Mapping[str, str], *, body_size: int, size_max: int) -> Exchange:
        """Send the head of a request. If `body_size` is not 0, `send_body` must follow."""
        head = {":method": method, ":scheme": "http", ":authority": "localhost", ":path": path, **headers}
        if body_size:
            # All uploads share one window. A body that the server does not read yet would block the others.
            head |= {"content-length": str(body_size), "expect": "100-continue"}
        # Unless each stream depends on the one before it, rclone 1.60 serves the newest first, and starves the oldest.
        priority = _NUMBER.pack(max(self._exchanges, default=0)) + _DEFAULT_WEIGHT
        exchange = self._exchanges[self._next_stream] = Exchange(self._next_stream, size_max)
        exchange.is_sent = not body_size
        self._next_stream += 2
        if self.is_closed or exchange.stream > _NUMBER_MAX:
            self.close()
        flags = _END_HEADERS | _PRIORITY | (_END_STREAM if exchange.is_sent else 0)
        self._send(_HEADERS, flags, exchange.stream, priority + self._encoder.encode(head.items(), huffman=False))
        return exchange

    async def send_body(self, exchange: Exchange, pieces: Sequence[bytes]) -> None:
        """Send a request's body, unless the exchange ends first.

        If this is cancelled, the body ends before its declared length. Unlike after a reset, the server then still
        responds, and so tells when it has stopped working on the request.
        """
        try:
            await self.wait_for_continue(exchange)
            for batch in batched(pieces, size_max=_FRAME_SIZE_MAX, size=len):
                rest = memoryview(b"".join(batch))
                while rest and not exchange.ended.is_set():
                    rest = rest[await self._send_data(exchange, rest) :]
        finally:
            if not exchange.ended.is_set():
                exchange.is_sent = True
                self._send(_DATA, _END_STREAM, exchange.stream, b"")

    async def wait_for_continue(self, exchange: Exchange) -> None:
        """Wait until the server asks for a request's body, or the exchange ends."""
        await self._wait_until(exchange, lambda: exchange.wants_body)

    def end(self, exchange: Exchange, *, is_reset: bool = False) -> None:
        """End an exchange, and cancel its request if that is unfinished.

        `is_reset` says that the server has reset it.
        """
        if self._exchanges.pop(exchange.stream, None):
            if not (is_reset or (exchange.is_sent and exchange.is_complete)):
                self._send(_RST_STREAM, 0, exchange.stream, _NUMBER.pack(_CANCEL))
            exchange.ended.set()
            self._changed.set()

    async def _send_data(self, exchange: Exchange, data: memoryview) -> int:
        """Send one frame with as many bytes as flow control allows, and return their number."""

        def allowed() -> int:
            stream_window = self._server_settings[_INITIAL_WINDOW_SIZE] - exchange.window_used
            return min(self._send_window, stream_window, self._server_settings[_MAX_FRAME_SIZE], _FRAME_SIZE_MAX)

        async with self._turn:
            if not await self._wait_until(exchange, lambda: allowed() > 0):
                return 0
            size = min(len(data), allowed())
            self._send_window -= size
            exchange.window_used += size
            self._send(_DATA, 0, exchange.stream, data[:size])
            exchange.on_progress(size)
            return size

    async def _wait_until(self, exchange: Exchange, condition: Callable[[], bool]) -> bool:
        """Wait for a condition; return False if the exchange ends first."""
        while not exchange.ended.is_set() and not condition():
            self._changed.clear()
            await self._changed.wait()
        return not exchange.ended.is_set()

    def _send(self, kind: int, flags: int, stream: int, payload: bytes | memoryview) -> None:
        if not self.is_closed:
            self._write(_FRAME_HEADER.pack(len(payload) << 8 | kind, flags, stream) + payload)

    # --- receiving

    def receive(self, data: bytes) -> None:
        """Handle the next bytes from the server. Raises `ProtocolError`."""
        data, offset = self._unparsed + data, 0
        while (start := offset + _FRAME_HEADER.size) <= len(data):
            length_and_kind, flags, stream = _FRAME_HEADER.unpack_from(data, offset)
            length, kind = divmod(length_and_kind, 256)
            if length > _FRAME_SIZE_MAX:
                raise ProtocolError("An HTTP/2 frame is too long.")
            if start + length > len(data):
                break
            offset = start + length
            try:
                if stream:
                    self._handle_stream_frame(kind, flags, self._exchanges.get(stream), data[start:offset])
                else:
                    self._handle_connection_frame(kind, flags, data[start:offset])
            except struct.error, HPACKError:
                raise ProtocolError("An HTTP/2 frame is malformed.") from None
        self._unparsed = data[offset:]
        if 2 * self._received >= _RECEIVE_WINDOW:
            self._send(_WINDOW_UPDATE, 0, 0, _NUMBER.pack(self._received))
            self._received = 0
        self._changed.set()

    def _handle_connection_frame(self, kind: int, flags: int, payload: bytes) -> None:
        if kind == _WINDOW_UPDATE:
            self._send_window += _NUMBER.unpack(payload)[0]
        elif kind == _SETTINGS and not flags & _ACK:
            self._server_settings.update(_SETTING.iter_unpack(payload))
            self._send(_SETTINGS, _ACK, 0, b"")
        elif kind == _PING and not flags & _ACK:
            self._send(_PING, _ACK, 0, payload)
        elif kind in (_GOAWAY, _DATA, _HEADERS):
            raise ProtocolError("The HTTP/2 server has ended the connection, or has responded without a stream.")

    def _handle_stream_frame(self, kind: int, flags: int, exchange: Exchange | None, payload: bytes) -> None:
        if kind in (_DATA, _HEADERS):
            self._handle_response_frame(kind, flags, exchange, payload)
        elif exchange and kind == _WINDOW_UPDATE:
            exchange.window_used -= _NUMBER.unpack(payload)[0]
        elif exchange and kind == _RST_STREAM:
            self.end(exchange, is_reset=True)

    def _handle_response_frame(self, kind: int, flags: int, exchange: Exchange | None, payload: bytes) -> None:
        if flags & (_PADDED | _PRIORITY) or (kind == _HEADERS and not flags & _END_HEADERS):
            raise ProtocolError("An HTTP/2 response has padding, a priority, or headers that need several frames.")
        # The late frames of an ended exchange still change the table of headers, and use up the connection's window.
        headers = dict(self._decoder.decode(payload, raw=True)) if kind == _HEADERS else {}
        self._received += len(payload) if kind == _DATA else 0
        if exchange is None:
            return
        if headers.get(b":status") == b"100":
            exchange.wants_body = True
        elif kind == _HEADERS:
            # Any later header frame contains trailers, which are ignored.
            exchange.headers = exchange.headers or headers
        elif payload:
            exchange.body.append(payload)
            exchange.size_left -= len(payload)
            exchange.on_progress(len(payload))
        if flags & _END_STREAM or exchange.size_left < 0:
            exchange.is_complete = exchange.size_left >= 0
            self.end(exchange)
