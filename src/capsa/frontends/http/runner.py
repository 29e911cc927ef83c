"""Running the HTTP application together with its background tasks: uploads, restores, target jobs and thumbnails."""

from __future__ import annotations

import socket
import ssl
from collections.abc import Sequence
from pathlib import Path

from capsa.api import AsyncClient
from capsa.api.home.running_node import IN_PROCESS_NODE
from capsa.api.keystore.unlock import only_unlocked
from capsa.api.open_home import connection_of
from capsa.api.runtime import SystemEntropy
from capsa.api.thumbnails.scheduler import keep_thumbnails_updated
from capsa.api.view.gateway_client import GatewayClient
from capsa.frontends.http.app import make_app
from capsa.frontends.http.operations import refuse_unless_allowed
from capsa.frontends.http.phones import Phones
from capsa.frontends.http.restorations import Restorations
from capsa.frontends.http.server import END_SECONDS
from capsa.frontends.http.serving import answer
from capsa.frontends.http.target_jobs import TargetJobs
from capsa.frontends.http.upload_sessions import Uploads
from capsa.runtime import TaskGroup


async def serve(
    root: Path, listener: socket.socket, tls: ssl.SSLContext | None, end_seconds: int, codes: Sequence[str]
) -> None:
    """Serve the API and the web UI for a data directory until cancelled.

    Running requests then get `end_seconds` to finish. `codes` are secret one-time sign-in codes to accept.
    """
    async with (
        AsyncClient(root, passphrase=only_unlocked, on_incomplete=refuse_unless_allowed) as client,
        GatewayClient(root, on_incomplete=refuse_unless_allowed) as gateway,
        TaskGroup() as tasks,
    ):
        (await connection_of(client, keys=False)).link.shortcut = IN_PROCESS_NODE.get()
        uploads = Uploads(client, SystemEntropy())
        storing = tasks.create_task(uploads.run())
        site = make_app(root, client, uploads, codes)
        site.gateway = site.app.state.gateway = gateway
        phones = Phones(root, tasks, lambda endpoint: answer(site, endpoint.listener, endpoint.tls, END_SECONDS))
        site.app.state.phones = phones
        site.app.state.restorations = restorations = Restorations(client)
        restoring = tasks.create_task(restorations.run())
        site.app.state.target_jobs = target_jobs = TargetJobs(tasks)
        gateway.thumbnails_due = client.thumbnails_due
        thumbnails = tasks.create_task(keep_thumbnails_updated(root, client.thumbnails_due))
        try:
            await answer(site.app.state.requests.measuring("http", site), listener, tls, end_seconds)
        finally:
            phones.close()
            target_jobs.close()
            storing.cancel()
            restoring.cancel()
            thumbnails.cancel()
