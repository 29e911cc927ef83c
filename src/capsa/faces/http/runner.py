"""Run the HTTP application on uvicorn, within the node's event loop."""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Callable, Sequence
from pathlib import Path

import uvicorn
from starlette.types import ASGIApp

from capsa.api import AsyncClient
from capsa.api.keystore.unlock import only_unlocked
from capsa.api.runtime import SystemEntropy
from capsa.errors import IncompleteError
from capsa.faces.http.app import make_app
from capsa.faces.http.phones import Phones
from capsa.faces.http.protocol import BoundedProtocol
from capsa.faces.http.restorations import Restorations
from capsa.faces.http.upload_sessions import Uploads

CONNECTIONS_MAX = 256
"""Connections at once; more are told to come later."""
ACCEPTED_MAX = 256
"""Connections that are accepted at once, before it is looked whether they are too many."""


class _Server(uvicorn.Server):
    """Uvicorn's server without its signal handlers, which belong to the process, and without its ten looks a second."""

    async def main_loop(self) -> None:
        await asyncio.get_running_loop().create_future()


async def serve(
    root: Path, listener: socket.socket, tls: ssl.SSLContext | None, end_seconds: int, codes: Sequence[str]
) -> None:
    """Answer for a home until cancelled; requests under way may go on for `end_seconds`.

    Each of the secret `codes` lets a browser in, as the link of `capsa web` does.
    """
    async with (
        AsyncClient(root, passphrase=only_unlocked, on_incomplete=_leave_to_header) as client,
        asyncio.TaskGroup() as tasks,
    ):
        uploads = Uploads(client, SystemEntropy())
        storing = tasks.create_task(uploads.run())
        site = make_app(root, client, uploads, codes)
        phones = Phones(root, tasks, lambda door: answer(site, door.listener, door.tls, end_seconds))
        site.app.state.phones = phones
        site.app.state.restorations = restorations = Restorations(client)
        restoring = tasks.create_task(restorations.run())
        try:
            await answer(site, listener, tls, end_seconds)
        finally:
            phones.close()
            storing.cancel()
            restoring.cancel()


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
        backlog=ACCEPTED_MAX,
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


def _leave_to_header(error: IncompleteError) -> None:
    """Let a request go on: its answer names the computers (`capsa.faces.http.operations`)."""
