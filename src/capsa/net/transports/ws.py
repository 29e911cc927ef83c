"""The WebSocket transport, for networks that allow only web traffic: `ws://host:port/path`, or `wss://` with TLS.

The bytes travel in binary messages (docs/specifications/protocol.md), whose boundaries have no meaning. A listener
without a path accepts any path.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from typing import TYPE_CHECKING, Final, cast

from capsa.errors import ProtocolError, UnreachableError, UsageError
from capsa.installation import how_to_add
from capsa.net.base import Connection, Listener, Receiver, ReceiverFactory
from capsa.net.tls import TlsFiles, client_context, server_context
from capsa.net.transports.proxies import connect_to_web, explain_status
from capsa.net.transports.tcp import Connect, Listen, listen_at
from capsa.net.transports.urls import Url, parse_web_address

if TYPE_CHECKING:
    from websockets.client import ClientProtocol
    from websockets.http11 import Request
    from websockets.server import ServerProtocol

MESSAGE_SIZE_MAX: Final = 256 * 1024
"""The maximum size of one WebSocket message, with all its fragments together."""
HEAD_SIZE_MAX: Final = 16 * 1024
"""The maximum size of the HTTP request or response in a WebSocket handshake."""
PING_SECONDS: Final = 20.0
"""The interval between keep-alive pings. Proxies end connections that are silent for a minute."""
_READ_SIZES: Final = (16 * 1024, 256 * 1024)
"""The size of the read buffer for an idle connection, and for a busy one."""
_HEAD_END: Final = b"\r\n\r\n"
_PARTS_MAX: Final = 16
_HTTP: Final = b"HTTP/1.1 "
_STATUS_END: Final = len(_HTTP) + 3
_SWITCHING: Final = 101

_library_log = logging.getLogger(f"{__name__}.websockets")
# The library would otherwise log every message, and every connection from a stranger.
_library_log.setLevel(logging.WARNING)


class WebSocketTransport:
    """A `Transport` over WebSocket, with TLS for `wss`. By default, it connects by TCP or through a proxy's tunnel."""

    def __init__(
        self,
        scheme: str = "ws",
        tls: TlsFiles | None = None,
        *,
        ping_seconds: float = PING_SECONDS,
        listen: Listen = listen_at,
        connect: Connect = connect_to_web,
    ) -> None:
        self.scheme = scheme
        self._listen_at = listen
        self._connect_to = connect
        self._tls = (tls or TlsFiles()) if scheme == "wss" else None
        self._ping_seconds = ping_seconds

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        url = parse_web_address(address, self.scheme)
        _check_installed(address)
        tls = None if self._tls is None else server_context(self._tls, address)
        return await self._listen_at(url, lambda: _Accepted(accept, url.path, self._ping_seconds), tls)

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        url = parse_web_address(address, self.scheme)
        _check_installed(address)
        tls = None if self._tls is None else await asyncio.to_thread(client_context, self._tls)
        end = _Dialled(receiver, url, self._ping_seconds)
        stream = await self._connect_to(url, end, tls)
        try:
            await end.opened
        except BaseException:
            stream.abort()
            raise
        return end


def _check_installed(address: str) -> None:
    try:
        import websockets  # noqa: F401 - the import is deferred, because the package is optional and slow to load
    except ImportError:
        raise UsageError(f"{address} needs a package that is not installed.", how_to_add("ws")) from None


class _WebSocket:
    """One end of a WebSocket. It is a `Receiver` of the TCP connection, and a `Connection` for the layer above."""

    remote = ""
    local = ""

    def __init__(self, protocol: ClientProtocol | ServerProtocol, ping_seconds: float) -> None:
        self._receiver: Receiver
        self._protocol = protocol
        self._ping_seconds = ping_seconds
        self._loop = asyncio.get_running_loop()
        self._stream: Connection
        self._buffer = memoryview(bytearray(_READ_SIZES[0]))
        self._head = bytearray()
        """The bytes of the other side's HTTP handshake that have arrived so far."""
        self._open = False
        """Whether the WebSocket handshake has succeeded."""
        self._incoming: deque[memoryview] = deque()
        """The decoded data that the receiver has not read yet."""
        self._left = memoryview(b"")
        """The bytes of the last write that have not been sent yet."""
        self._control = b""
        """The latest control frame, such as a pong, that waits for the TCP connection to become writable."""
        self._clogged = True
        """Whether writes must wait, either for the handshake or because of backpressure."""
        self._waiting = False
        """Whether the receiver is waiting for a call to `writable` before it writes again."""
        self._paused = False
        self._ended = False
        """Whether the connection accepts no more data in either direction."""
        self._closing = False
        """Whether `close` was called, and the close frame still has to follow the remaining data."""
        self._in_order = False
        """Whether the WebSocket was closed normally. A later error of the TCP connection is then ignored."""
        self._fault: Exception | None = None
        self._alarm: asyncio.TimerHandle | None = None

    # --- Connection ------------------------------------------------------------------------------

    def write(self, data: memoryview) -> bool:
        if self._ended:
            return True
        self._left = data
        self._send_left()
        self._waiting = self._clogged
        return not self._waiting

    def pause_reading(self) -> None:
        self._paused = True
        self._stream.pause_reading()

    def resume_reading(self) -> None:
        if self._paused:
            self._paused = False
            self._loop.call_soon(self._deliver)

    def close(self) -> None:
        if self._ended:
            return
        self._ended = self._closing = True
        if not self._open:
            self._stream.close()
        elif not self._clogged:
            self._send_close_frame()

    def abort(self) -> None:
        self._ended = True
        self._stream.abort()

    # --- Receiver --------------------------------------------------------------------------------

    def connected(self, connection: Connection) -> None:
        self._stream = connection
        self.remote, self.local = connection.remote, connection.local

    def get_buffer(self) -> memoryview:
        return self._buffer

    def buffer_updated(self, size: int) -> None:
        if self._ended:
            return
        data = self._buffer[:size]
        if not self._open:
            self._head += data
            head, end, rest = self._head.partition(_HEAD_END)
            if not end:
                self._check_head(head)
                return
            self._open = self._shake_hands(head + end, rest)
            if not self._open:
                return
            self._head, data = bytearray(), memoryview(rest)
            self._alarm = self._loop.call_later(self._ping_seconds, self._ping)
        # The cast is safe, because the library accepts any buffer and copies it.
        self._protocol.receive_data(cast(bytes, data))
        if size == _READ_SIZES[0]:
            self._buffer = memoryview(bytearray(_READ_SIZES[1]))
        self._take_messages()
        self._send_control_frames()
        self._deliver()

    def writable(self) -> None:
        self._clogged = False
        control, self._control = self._control, b""
        if control:
            self._write(control)
        self._send_left()
        if self._clogged:
            return
        if self._closing:
            self._send_close_frame()
        elif self._waiting and not self._ended:
            self._waiting = False
            self._receiver.writable()

    def disconnected(self, error: Exception | None) -> None:
        self._ended = True
        # The buffers are freed now, because this object is in reference cycles and outlives its connection.
        self._incoming.clear()
        self._left = self._buffer = memoryview(b"")
        self._protocol.reader.discard()
        if self._alarm is not None:
            self._alarm.cancel()
        self._receiver.disconnected(self._fault or (None if self._in_order else error))

    # --- the handshake ---------------------------------------------------------------------------

    def _check_head(self, head: bytearray) -> None:
        """End the connection if this cannot be the beginning of a handshake."""
        raise NotImplementedError

    def _shake_hands(self, head: bytearray, rest: bytearray) -> bool:
        """Process the other side's HTTP handshake, and return whether it succeeded. `rest` is the data after `head`."""
        raise NotImplementedError

    # --- sending ---------------------------------------------------------------------------------

    def _write(self, data: bytes) -> None:
        self._clogged = not self._stream.write(memoryview(data))

    def _send_left(self) -> None:
        while self._left and not self._clogged:
            self._protocol.send_binary(self._left[:MESSAGE_SIZE_MAX])
            self._left = self._left[MESSAGE_SIZE_MAX:]
            self._write(b"".join(self._protocol.data_to_send()))

    def _send_control_frames(self) -> None:
        """Send the control frames that the library has queued, such as pongs.

        Under backpressure, keep only the latest.
        """
        said = [data for data in self._protocol.data_to_send() if data]
        if said and self._clogged:
            self._control = said[-1]
        elif said:
            self._write(b"".join(said))

    def _ping(self) -> None:
        self._alarm = self._loop.call_later(self._ping_seconds, self._ping)
        self._buffer = memoryview(bytearray(_READ_SIZES[0]))
        if not self._clogged and not self._ended:
            self._protocol.send_ping(b"")
            self._send_control_frames()

    def _send_close_frame(self) -> None:
        self._closing = False
        self._in_order = True
        if not self._protocol.close_expected():
            self._protocol.send_close(1000)
            self._send_control_frames()
        self._stream.close()

    # --- receiving -------------------------------------------------------------------------------

    def _take_messages(self) -> None:
        """Queue the bytes that have come, and note how the other side ended, if it did."""
        from websockets.frames import Frame, Opcode

        parts = []
        for frame in self._protocol.events_received():
            if not isinstance(frame, Frame):
                continue
            if frame.opcode is Opcode.TEXT:
                self._protocol.fail(1003, "binary messages only")
                break
            if frame.opcode is Opcode.CLOSE:
                self._in_order = True
            elif frame.opcode in {Opcode.BINARY, Opcode.CONT} and frame.data:
                parts.append(frame.data)
        # Many small frames are joined, because each would take much more memory than its few bytes.
        if len(parts) > _PARTS_MAX:
            parts = [b"".join(parts)]
        self._incoming.extend(map(memoryview, parts))
        if self._protocol.close_expected() and not self._in_order:
            self._fault = ProtocolError("The other side sent what is no binary message, or too long a one.")

    def _deliver(self) -> None:
        """Pass queued data to the receiver until it pauses.

        Then resume reading, or close if the other side has closed.
        """
        while self._incoming and not self._paused and not self._ended:
            data = self._incoming.popleft()
            buffer = self._receiver.get_buffer()
            size = min(len(buffer), len(data))
            buffer[:size] = data[:size]
            if size < len(data):
                self._incoming.appendleft(data[size:])
            self._receiver.buffer_updated(size)
        if self._paused or self._ended:
            return
        if self._protocol.close_expected():
            self._ended = True
            if self._clogged:
                self._stream.abort()
            else:
                self._stream.close()
        else:
            self._stream.resume_reading()


class _Accepted(_WebSocket):
    """The server's end of a WebSocket.

    Its receiver is connected before the handshake, so that the receiver's own timeout also ends a stalled handshake.
    """

    def __init__(self, accept: ReceiverFactory, path: str, ping_seconds: float) -> None:
        from websockets.server import ServerProtocol

        self._server = ServerProtocol(max_size=MESSAGE_SIZE_MAX, logger=_library_log)
        super().__init__(self._server, ping_seconds)
        self._accept = accept
        self._path = path

    def connected(self, connection: Connection) -> None:
        super().connected(connection)
        self._receiver = self._accept()
        self._receiver.connected(self)

    def _check_head(self, head: bytearray) -> None:
        # An HTTP method begins with a capital letter. Anything else is another protocol, such as TLS.
        if len(head) > HEAD_SIZE_MAX or not head[:1].isupper():
            self.abort()

    def _shake_hands(self, head: bytearray, rest: bytearray) -> bool:
        """Accept a WebSocket upgrade on our path. Any other request gets a plain 404, which reveals nothing."""
        self._server.receive_data(head)
        requests = self._server.events_received()
        if rest or not requests:
            self.abort()
            return False
        request = cast("Request", requests[0])
        response = self._server.accept(request)
        if response.status_code != _SWITCHING or self._path not in {"", request.path.partition("?")[0]}:
            response = self._server.reject(404, "Not found.\n")
        self._server.send_response(response)
        self._write(b"".join(self._server.data_to_send()))
        if response.status_code != _SWITCHING:
            self._ended = True
            self._stream.close()
            return False
        if not self._clogged:
            # This sends any data that the receiver has written during the handshake.
            self.writable()
        return True


class _Dialled(_WebSocket):
    """The client's end of a WebSocket. After the handshake, it is handed to its receiver, and `opened` completes."""

    def __init__(self, receiver: Receiver, url: Url, ping_seconds: float) -> None:
        from websockets.client import ClientProtocol
        from websockets.uri import WebSocketURI

        uri = WebSocketURI(url.scheme == "wss", url.host, url.port, url.path, "")
        self._client = ClientProtocol(uri, max_size=MESSAGE_SIZE_MAX, logger=_library_log)
        super().__init__(self._client, ping_seconds)
        self._receiver = receiver
        self._url = url
        self.opened: asyncio.Future[None] = self._loop.create_future()

    def connected(self, connection: Connection) -> None:
        super().connected(connection)
        self._client.send_request(self._client.connect())
        self._write(b"".join(self._client.data_to_send()))

    def disconnected(self, error: Exception | None) -> None:
        if self._open:
            super().disconnected(error)
        else:
            self._fail("the other side ended the connection", "Check that a capsa node listens there with ws://.")

    def _check_head(self, head: bytearray) -> None:
        if len(head) > HEAD_SIZE_MAX or not head.startswith(_HTTP[: len(head)]):
            self._fail("what answers there is no web server", "Check the scheme and the port.")

    def _shake_hands(self, head: bytearray, rest: bytearray) -> bool:
        status = head[:_STATUS_END].partition(b" ")[2]
        if status == b"101":
            self._client.receive_data(head)
            self._client.events_received()
        if status != b"101" or self._client.handshake_exc is not None:
            self._fail(*explain_status(status.decode("ascii", "replace")))
            return False
        self._open = True
        self._receiver.connected(self)
        if not self.opened.done():
            self.opened.set_result(None)
        return True

    def _fail(self, reason: str, hint: str) -> None:
        if not self.opened.done():
            self.opened.set_exception(UnreachableError(f"Cannot connect to {self._url}: {reason}.", hint))
            # Retrieving the exception keeps asyncio from logging it if the dial was cancelled.
            self.opened.exception()
        self.abort()
