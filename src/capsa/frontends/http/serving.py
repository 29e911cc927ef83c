"""Run an ASGI application on uvicorn, within the node's event loop."""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import Callable
from functools import partial
from typing import Final, cast

import uvicorn
from starlette.types import ASGIApp

from capsa.frontends.http.admission import Admission
from capsa.frontends.http.heap_trimmer import HeapTrimmer
from capsa.frontends.http.protocol import HEAD_SECONDS, BoundedProtocol
from capsa.frontends.http.readiness import Draining
from capsa.platform.sockets import serve_socket
from capsa.runtime import loop_time

ACCEPTED_MAX = 256
"""The listen backlog, and the maximum number of connections accepted in one batch before the limit is checked."""
_POLL_SECONDS: Final = 0.05

_log = logging.getLogger(__name__)


class _Server(uvicorn.Server):
    """A uvicorn server that installs no signal handlers, and does not wake up ten times a second."""

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        # uvicorn gets no sockets, because it would use asyncio's server, which stops on Windows if an accept fails.
        await super().startup([])
        factory = partial(BoundedProtocol, self.config, self.server_state, self.lifespan.state, admission=Admission())
        for one in sockets or ():
            server = await serve_socket(factory, one, backlog=ACCEPTED_MAX, at_once=ACCEPTED_MAX, tls=self.config.ssl)
            self.servers.append(cast("asyncio.Server", server))

    async def main_loop(self) -> None:
        await asyncio.get_running_loop().create_future()

    async def drain(self, draining: Draining, seconds: float, closed: Callable[[], object]) -> None:
        """Stop accepting requests, call `closed`, and let the running requests finish; all within `seconds`."""
        end = loop_time() + seconds
        draining.begin()
        try:
            if notice := draining.notice_seconds:
                await asyncio.sleep(min(notice, seconds / 2))
        finally:
            for server in self.servers:
                server.close()
            closed()
        state = self.server_state
        if state.tasks:
            _log.info("waiting up to %.0f seconds for %d running requests", end - loop_time(), len(state.tasks))
        while (state.connections or state.tasks) and loop_time() < end:
            for connection in list(state.connections):
                connection.shutdown()
            await asyncio.sleep(_POLL_SECONDS)
        if state.tasks:
            _log.warning("%d requests did not finish within shutdown_timeout, and were aborted", len(state.tasks))

    def abort(self) -> None:
        """Break the remaining connections, and cancel their requests."""
        for connection in list(self.server_state.connections):
            connection.transport.abort()
        for task in self.server_state.tasks:
            task.cancel()


async def answer(
    app: ASGIApp,
    listener: socket.socket,
    tls: ssl.SSLContext | None,
    end_seconds: int,
    closed: Callable[[], object] = lambda: None,
) -> None:
    """Serve an ASGI application on a listening socket until cancelled.

    Running requests then get `end_seconds` to finish, unless the call is cancelled again. The callback `closed` is
    called when the socket has been closed, which is a little later behind a load balancer.
    """
    draining = Draining(app)
    config = uvicorn.Config(
        HeapTrimmer(draining),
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
        timeout_keep_alive=int(HEAD_SECONDS),
        ssl_context_factory=None if tls is None else lambda *_: tls,
    )
    server = _Server(config)
    try:
        # The public `serve` would replace the node's signal handlers.
        await server._serve([listener])
    finally:
        if server.started:
            try:
                await server.drain(draining, end_seconds, closed)
            finally:
                server.abort()
