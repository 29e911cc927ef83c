"""An HTTP protocol for uvicorn that limits the size of a request's headers, and the time to receive them.

An `Upgrade` header is ignored, and the request is served as ordinary HTTP (RFC 9110, 7.8).
"""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress
from email.utils import formatdate
from typing import Any, Final, cast

import httptools
import msgspec
from uvicorn.protocols.http.httptools_impl import STATUS_LINE, HttpToolsProtocol, RequestResponseCycle

from capsa.api.runtime import SystemClock
from capsa.frontends.http.joined_writes import TRANSPORT, JoiningTransport
from capsa.frontends.http.problems import Problem
from capsa.platform.sockets import set_tcp_options

HEAD_MAX: Final = 64 * 1024
"""The maximum size in bytes of a request line and its headers. A single read, of up to 256 KiB, is always accepted."""
HEAD_SECONDS: Final = 20.0
"""The timeout for receiving a request's headers. It also applies to idle connections and to rejected bodies."""
UNSENT_MAX: Final = 256 * 1024
"""The size of a socket's send buffer in bytes. By default, the system would hold megabytes for each slow client."""
_PROBES: Final = (("TCP_KEEPIDLE", 60), ("TCP_KEEPALIVE", 60), ("TCP_KEEPINTVL", 15), ("TCP_KEEPCNT", 4))
"""The TCP keepalive settings that detect a vanished client, such as a phone whose upload would otherwise hang.

`TCP_KEEPALIVE` is what macOS calls `TCP_KEEPIDLE`.
"""
_RETRY: Final = b"retry-after: 10\r\n"


class BoundedProtocol(HttpToolsProtocol):
    """An HTTP connection that is closed if a request's headers are too long, or do not arrive in time."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        # This class enforces the connection limit, because uvicorn's error response is plain text.
        self._connections_max, self.limit_concurrency = self.limit_concurrency, None
        self._header_timeout: asyncio.TimerHandle | None = None
        self._in_head = False
        self._head_size = 0
        self._socket: socket.socket | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Configure the socket and start the header timeout, or respond with 503 if too many connections are open."""
        super().connection_made(transport)
        if (line := transport.get_extra_info("socket")) is not None:
            self._socket = line
            line.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, UNSENT_MAX)
            # asyncio sets this option only if the socket names its protocol. Without it, each response body waits 40 ms
            # for an ACK.
            line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            line.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            set_tcp_options(line, _PROBES)
        # Connections are limited, so that they cannot use up the node's file descriptors.
        if self._connections_max and len(self.connections) > self._connections_max:
            self._refuse(503, "Too many connections are open.", "Try again in a moment.")
        else:
            self._start_header_timeout()

    def connection_lost(self, exc: Exception | None) -> None:
        """Cancel the header timeout of the closed connection."""
        self._cancel_header_timeout()
        super().connection_lost(exc)

    def shutdown(self) -> None:
        """Close the connection if it is idle, and otherwise after its response. It may be called repeatedly."""
        if not self.transport.is_closing():
            # A request whose headers are just arriving is still answered.
            if not self._in_head:
                super().shutdown()
        elif self._socket is not None and self.scheme == "https":
            # TLS waits for the client's `close_notify`, which a connection that rests in a pool never sends. Ending the
            # input ends that wait, and unsent data is still delivered.
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RD)

    def data_received(self, data: bytes | memoryview) -> None:
        """Parse received bytes, and reject the request if it is malformed or its headers are too long."""
        was_in_head = self._in_head
        self._unset_keepalive_if_required()
        try:
            self._parse(memoryview(data))
        except httptools.HttpParserError, httptools.HttpParserUpgrade:
            # Only a CONNECT request lets `HttpParserUpgrade` get this far.
            self._refuse(400, "This is not a valid HTTP request.", "See the HTTP API reference in the manual.")
        if self.transport.is_closing():
            return
        if self._is_idle():
            self._start_header_timeout()
        if self._in_head:
            self._head_size = self._head_size + len(data) if was_in_head else 0
            if self._head_size > HEAD_MAX:
                self._refuse(431, "This request's address and headers are too long.", "Leave some out.")

    def on_message_begin(self) -> None:
        """Start counting the bytes of a new request's headers."""
        super().on_message_begin()
        self._in_head = True

    def on_headers_complete(self) -> None:
        """Cancel the header timeout, and pass the request to the application. A URL with `#` is rejected."""
        # The parser would drop the fragment, so that `DELETE /a#b` would delete `/a`.
        if b"#" in self.url:
            raise httptools.HttpParserError
        if not self.parser.should_upgrade():
            self._in_head = False
            self._cancel_header_timeout()
            super().on_headers_complete()
            # The request's task has not started yet.
            self.cycle.transport = cast("asyncio.Transport", JoiningTransport(self.transport))
            cast("dict[str, object]", self.scope)[TRANSPORT] = self.cycle.transport

    def on_message_complete(self) -> None:
        """Mark the end of the request's body, unless the parser has merely stopped at an `Upgrade` header."""
        if not self.parser.should_upgrade():
            super().on_message_complete()

    def _parse(self, data: memoryview) -> None:
        """Feed bytes to the HTTP parser, ignoring requests to upgrade the protocol.

        The parser skips the body after an `Upgrade` header, so such a request is replayed to a new parser without it.
        """
        while data:
            try:
                self.parser.feed_data(data)
            except httptools.HttpParserUpgrade as offer:
                data = data[offer.args[0] :]
            else:
                return
            first = b"%b %b HTTP/%b" % (self.parser.get_method(), self.url, self.parser.get_http_version().encode())
            lines = [b"%b: %b" % (name, value) for name, value in self.headers if name != b"upgrade"]
            self.parser = httptools.HttpRequestParser(self)
            # uvicorn configures its own parser in the same way.
            self.parser.set_dangerous_leniencies(lenient_data_after_close=True)
            self.parser.feed_data(b"\r\n".join([first, *lines, b"", b""]))

    def _is_idle(self) -> bool:
        cycle: RequestResponseCycle | None = self.cycle  # None until there is a request
        return cycle is None or cycle.response_complete

    def _start_header_timeout(self) -> None:
        if self._header_timeout is None:
            self._header_timeout = self.loop.call_later(
                HEAD_SECONDS, self._refuse, 408, "This request did not come in time."
            )

    def _cancel_header_timeout(self) -> None:
        if self._header_timeout is not None:
            self._header_timeout.cancel()
            self._header_timeout = None

    def _refuse(self, status: int, title: str, hint: str = "") -> None:
        """Send an error response and close the connection.

        Nothing is sent during another response, or on an idle timeout.
        """
        if not self.transport.is_closing() and self._is_idle() and (self._in_head or status != 408):
            body = msgspec.json.encode(Problem(title, status, hint, "usage"))
            head = b"content-type: application/problem+json\r\nconnection: close\r\ncontent-length: %d\r\n" % len(body)
            head += b"date: %b\r\n" % formatdate(SystemClock().now(), usegmt=True).encode()
            self.transport.write(STATUS_LINE[status] + head + (_RETRY if status == 503 else b"") + b"\r\n" + body)
        self.transport.close()
