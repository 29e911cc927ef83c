"""Accept TCP connections with TLS, and limit those whose TLS handshake is unfinished.

asyncio's own server with TLS keeps any number of them, each with a buffer of 256 KiB and a descriptor, until they time
out.
"""

from __future__ import annotations

import asyncio
import ssl
from asyncio.sslproto import SSLProtocol
from collections.abc import Callable
from typing import cast

from capsa.net.accept_limiter import AcceptLimiter


class TlsAcceptor:
    """Makes the protocols of a server without TLS, which begin TLS themselves."""

    def __init__(
        self,
        accept: Callable[[], asyncio.BaseProtocol],
        describe: Callable[[object], str],
        context: ssl.SSLContext,
        seconds: float,
    ) -> None:
        """Hand each connection whose handshake ends within so many seconds to a protocol that `accept` makes.

        `describe` makes a URL of a socket's name.
        """
        self.accept = accept
        self.describe = describe
        self.context = context
        self.seconds = seconds
        self.limiter = AcceptLimiter()

    def __call__(self) -> asyncio.BaseProtocol:
        return _Accepted(self)


class _Accepted(asyncio.Protocol):
    """A connection until its handshake begins, and its entry in the limiter until that ends."""

    def __init__(self, acceptor: TlsAcceptor) -> None:
        self._acceptor = acceptor
        self._transport: asyncio.Transport
        self.remote = ""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        acceptor, loop = self._acceptor, asyncio.get_running_loop()
        self._transport = cast(asyncio.Transport, transport)
        self.remote = acceptor.describe(transport.get_extra_info("peername"))
        handshake = loop.create_future()
        # What `loop.create_server` does for `ssl`.
        protocol = SSLProtocol(
            loop,
            acceptor.accept(),
            acceptor.context,
            handshake,
            server_side=True,
            ssl_handshake_timeout=acceptor.seconds,  # type: ignore[arg-type] # it need not be a whole number
            ssl_shutdown_timeout=acceptor.seconds,
        )
        acceptor.limiter.enter(self)
        handshake.add_done_callback(self._finished)
        self._transport.set_protocol(protocol)
        protocol.connection_made(self._transport)

    def abort(self) -> None:
        self._transport.abort()

    def _finished(self, handshake: asyncio.Future[None]) -> None:
        handshake.exception()  # marks it as retrieved: strangers fail in many ways
        self._acceptor.limiter.leave(self)
