"""Run an ASGI application on uvicorn, within the node's event loop."""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Callable
from functools import partial
from typing import cast

import uvicorn
from starlette.types import ASGIApp

from capsa.frontends.http.protocol import HEAD_SECONDS, BoundedProtocol
from capsa.platform.sockets import serve_socket

CONNECTIONS_MAX = 256
"""The maximum number of concurrent connections. Further connections get status 503."""
ACCEPTED_MAX = 256
"""The listen backlog, and the maximum number of connections accepted in one batch before the limit is checked."""


class _Server(uvicorn.Server):
    """A uvicorn server that installs no signal handlers, and does not wake up ten times a second."""

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        # uvicorn gets no sockets, because it would use asyncio's server, which stops on Windows if an accept fails.
        await super().startup([])
        factory = partial(BoundedProtocol, self.config, self.server_state, self.lifespan.state)
        for one in sockets or ():
            server = await serve_socket(factory, one, backlog=ACCEPTED_MAX, at_once=ACCEPTED_MAX, tls=self.config.ssl)
            self.servers.append(cast("asyncio.Server", server))

    async def main_loop(self) -> None:
        await asyncio.get_running_loop().create_future()


async def answer(
    app: ASGIApp,
    listener: socket.socket,
    tls: ssl.SSLContext | None,
    end_seconds: int,
    closed: Callable[[], object] = lambda: None,
) -> None:
    """Serve an ASGI application on a listening socket until cancelled.

    The socket is then closed, the callback `closed` is called, and running requests get `end_seconds` to finish.
    """
    config = uvicorn.Config(
        app,
        http=BoundedProtocol,
        ws="none",
        lifespan="off",
        log_config=None,
        # The module `problems` logs failures. uvicorn would also log every client that disconnects.
        log_level="critical",
        access_log=False,
        server_header=False,
        date_header=False,
        proxy_headers=False,
        limit_concurrency=CONNECTIONS_MAX,
        timeout_keep_alive=int(HEAD_SECONDS),
        timeout_graceful_shutdown=end_seconds,
        ssl_context_factory=None if tls is None else lambda *_: tls,
    )
    server = _Server(config)
    try:
        # The public `serve` would replace the node's signal handlers.
        await server._serve([listener])
    finally:
        if server.started:
            for one in server.servers:
                one.close()
            closed()
            await server.shutdown([listener])
