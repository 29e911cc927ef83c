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
"""Connections at once; more are told to come later."""
ACCEPTED_MAX = 256
"""Connections that are accepted at once, before it is looked whether they are too many."""


class _Server(uvicorn.Server):
    """Uvicorn's server without its signal handlers, which belong to the process, and without its ten looks a second."""

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await super().startup([])  # it would use asyncio's server, which a failed accept ends on Windows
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
    """Run an application until cancelled; then the listener is closed, `closed` is told, and requests may end."""
    config = uvicorn.Config(
        app,
        http=BoundedProtocol,
        ws="none",
        lifespan="off",
        log_config=None,
        log_level="critical",  # `problems` tells of failures; uvicorn would of each client that leaves, too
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
        await server._serve([listener])  # `serve` would take the signals
    finally:
        if server.started:
            for one in server.servers:
                one.close()
            closed()
            await server.shutdown([listener])
