"""The HTTP transport, for networks that allow only web requests: `http://host:port/path`, or `https://` with TLS.

A connection consists of many requests (docs/specifications/protocol.md). The dialler downloads by long polling, with
responses that are streamed for some seconds each, and uploads in requests of up to 512 KiB. This works through web
servers that buffer whole requests. If a server turns out to buffer responses too, the dialler asks for complete
responses instead.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from typing import Final

from capsa.net.base import Connection, Listener, Receiver, ReceiverFactory
from capsa.net.tls import TlsFiles, client_context, server_context
from capsa.net.transports.proxies import connect_to_web
from capsa.net.transports.tcp import Connect, Listen, listen_at
from capsa.net.transports.urls import parse_web_address

FIRST_ANSWER_SECONDS: Final = 3.0
"""How long to wait for a streamed response to begin, before assuming that a proxy buffers responses."""
_NAME_SIZE: Final = 16


class HttpTransport:
    """A `Transport` over HTTP or HTTPS requests. By default, it connects by TCP or through a proxy's tunnel."""

    def __init__(
        self,
        scheme: str = "http",
        tls: TlsFiles | None = None,
        *,
        entropy: Callable[[int], bytes] = os.urandom,
        listen: Listen = listen_at,
        connect: Connect = connect_to_web,
        first_answer_seconds: float = FIRST_ANSWER_SECONDS,
    ) -> None:
        self.scheme = scheme
        self._tls = (tls or TlsFiles()) if scheme == "https" else None
        self._entropy = entropy
        self._listen_at = listen
        self._connect_to = connect
        self._first_answer_seconds = first_answer_seconds

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        # This import is deferred, because most commands only parse addresses.
        from capsa.net.transports.http_accepted import ListenerState, RequestStream

        url = parse_web_address(address, self.scheme)
        tls = None if self._tls is None else server_context(self._tls, address)
        site = ListenerState(accept, url.path)
        return _Listener(await self._listen_at(url, lambda: RequestStream(site), tls), site.close)

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        from capsa.net.transports.http_dialled import DialledHttp

        url = parse_web_address(address, self.scheme)
        tls = None if self._tls is None else await asyncio.to_thread(client_context, self._tls)
        name = self._entropy(_NAME_SIZE).hex()
        end = DialledHttp(receiver, url, lambda stream: self._connect_to(url, stream, tls), name)
        await end.open(self._first_answer_seconds)
        return end


class _Listener:
    """A wrapper of the TCP listener whose `close` also calls `on_close`, to end the idle HTTP streams."""

    def __init__(self, below: Listener, on_close: Callable[[], None]) -> None:
        self.address = below.address
        self._below = below
        self._on_close = on_close

    async def close(self) -> None:
        await self._below.close()
        self._on_close()
