"""An HTTP/2 client on a pair of pipes. The library h2 implements the protocol, and this module does the waiting."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.exceptions import H2Error
from h2.settings import SettingCodes
from hpack import Decoder, HeaderTuple

from capsa.core.batches import batched
from capsa.runtime import loop_time

DECLARED_LENGTH: Final = b"declared-length"
"""The name under which `Exchange.headers` has the response's Content-Length. The caller must check the length."""
_WINDOW_SIZE: Final = 16 * 1024 * 1024
_FRAME_SIZE: Final = 256 * 1024


class Exchange:
    """One request, and as much of its response as has arrived."""

    def __init__(self, stream: int, size_max: int) -> None:
        self.stream = stream
        self.size_max = size_max
        """The longest body that is accepted, in bytes. A longer one ends the exchange as incomplete."""
        self.headers: dict[bytes, bytes] = {}
        self.body = bytearray()
        self.wants_body = False
        """Whether the server has answered "100 Continue"."""
        self.is_complete = False
        """Whether the whole response has arrived."""
        self.ended = asyncio.Event()
        """Is set once the response is complete, the stream is reset, or the connection is lost."""

    @property
    def status(self) -> int:
        """The status code of a complete response, and otherwise 0."""
        text = self.headers.get(b":status", b"")
        return int(text) if self.is_complete and len(text) == len("200") and text.isdigit() else 0


class _LenientDecoder(Decoder):
    """Hides Content-Length from h2, which would end the whole connection if one body has another length.

    rclone sends such a body whenever a download fails after it has looked up the file's size.
    """

    def decode(self, data: bytes, raw: bool = False) -> Iterable[HeaderTuple]:
        headers = super().decode(data, raw)
        return [HeaderTuple(DECLARED_LENGTH, one[1]) if one[0] == b"content-length" else one for one in headers]


class Http2Client:
    """One connection, which works while `run` runs. A failure is never raised: it ends exchanges as incomplete.

    `write` need not wait for the server, because flow control limits the bytes that are under way.
    """

    def __init__(self, reader: asyncio.StreamReader, write: Callable[[bytes], None]) -> None:
        self._reader = reader
        self._write = write
        self._exchanges: dict[int, Exchange] = {}
        self._changed = asyncio.Event()
        self._turn = asyncio.Lock()
        """Makes uploads take turns. Otherwise the first one would take the whole window each time that it opens."""
        self.is_closed = False
        self.heard_at: float | None = None
        """The loop's time when the server last sent anything; None until it has."""
        self._connection = H2Connection(H2Configuration(client_side=True))
        self._connection.decoder = _LenientDecoder()
        self._connection.initiate_connection()
        self._connection.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: _WINDOW_SIZE, SettingCodes.ENABLE_PUSH: 0})
        self._connection.increment_flow_control_window(_WINDOW_SIZE)
        self._flush()

    async def run(self) -> None:
        """Receive responses until the connection ends, or the server breaks the protocol."""
        try:
            with suppress(OSError, H2Error):
                while not self.is_closed and (data := await self._reader.read(_FRAME_SIZE)):
                    self.heard_at = loop_time()
                    for event in self._connection.receive_data(data):
                        self._handle(event)
                    self._flush()
        finally:
            self.close()

    def close(self) -> None:
        """End all exchanges, and send nothing more."""
        self.is_closed = True
        for exchange in list(self._exchanges.values()):
            self.end(exchange)

    def begin(self, method: str, path: str, headers: Mapping[str, str], *, body_size: int, size_max: int) -> Exchange:
        """Send the head of a request. If `body_size` is not 0, `send_body` must follow."""
        head = {":method": method, ":scheme": "http", ":authority": "localhost", ":path": path, **headers}
        if body_size:
            # All uploads share one window. A body that the server does not read yet would block the others.
            head |= {"content-length": str(body_size), "expect": "100-continue"}
        exchange = Exchange(0, size_max)
        try:
            exchange.stream = self._connection.get_next_available_stream_id()
            self._connection.send_headers(exchange.stream, list(head.items()), end_stream=not body_size)
        except H2Error:
            self.close()
        if self.is_closed:
            exchange.ended.set()
        else:
            self._exchanges[exchange.stream] = exchange
            self._flush()
        return exchange

    async def send_body(self, exchange: Exchange, pieces: Sequence[bytes]) -> None:
        """Send a request's body, unless the exchange ends first.

        If this is cancelled, the body ends before its declared length. Unlike after a reset, the server then still
        responds, and so tells when it has stopped working on the request.
        """
        try:
            await self.wait_for_continue(exchange)
            for batch in batched(pieces, size_max=_FRAME_SIZE, size=len):
                rest = memoryview(b"".join(batch))
                while rest and not exchange.ended.is_set():
                    rest = rest[await self._send_frame(exchange, rest) :]
        finally:
            if not exchange.ended.is_set():
                self._connection.end_stream(exchange.stream)
                self._flush()

    async def wait_for_continue(self, exchange: Exchange) -> None:
        """Wait until the server asks for a request's body, or the exchange ends."""
        await self._wait_until(exchange, lambda: exchange.wants_body)

    async def _send_frame(self, exchange: Exchange, data: memoryview) -> int:
        """Send as many bytes as flow control allows at once, and return their number."""
        connection, stream = self._connection, exchange.stream
        async with self._turn:
            if not await self._wait_until(exchange, lambda: connection.local_flow_control_window(stream) > 0):
                return 0
            size = min(len(data), _FRAME_SIZE, connection.max_outbound_frame_size)
            size = min(size, connection.local_flow_control_window(stream))
            connection.send_data(stream, data[:size])
            self._flush()
            return size

    async def _wait_until(self, exchange: Exchange, condition: Callable[[], bool]) -> bool:
        """Wait for a condition; return False if the exchange ends first."""
        while not exchange.ended.is_set() and not condition():
            self._changed.clear()
            await self._changed.wait()
        return not exchange.ended.is_set()

    def end(self, exchange: Exchange) -> None:
        """End an exchange. If its stream is still open, the server is told to cancel the request."""
        if self._exchanges.pop(exchange.stream, None):
            with suppress(H2Error):  # the stream is closed already
                self._connection.reset_stream(exchange.stream, ErrorCodes.CANCEL)
            self._flush()
            exchange.ended.set()
            self._changed.set()

    def _handle(self, event: events.Event) -> None:
        self._changed.set()
        exchange = self._exchanges.get(getattr(event, "stream_id", 0))
        match event:
            case events.ConnectionTerminated():
                self.close()
            case events.DataReceived():
                self._connection.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                if exchange and len(exchange.body) + len(event.data) > exchange.size_max:
                    self.end(exchange)
                elif exchange:
                    exchange.body += event.data
            case events.InformationalResponseReceived() if exchange:
                exchange.wants_body = True
            case events.ResponseReceived() if exchange:
                exchange.headers = dict(event.headers)
            case events.StreamEnded() | events.StreamReset() if exchange:
                exchange.is_complete = isinstance(event, events.StreamEnded)
                self.end(exchange)

    def _flush(self) -> None:
        if (data := self._connection.data_to_send()) and not self.is_closed:
            self._write(data)
