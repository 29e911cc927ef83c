"""Assembly of the HTTP application: the API's routes and the web UI's files, behind the access control."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from capsa.api import AsyncClient
from capsa.api.desktop.disks import DiskMeter
from capsa.api.home.settings import read_settings
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.view.guard import BackedUpFolders
from capsa.api.web.endpoint import read_local_secret, read_token
from capsa.errors import CapsaError
from capsa.frontends.http.access import Access
from capsa.frontends.http.assets import send_asset, send_file
from capsa.frontends.http.logins import Logins
from capsa.frontends.http.openapi import describe_api
from capsa.frontends.http.operations import Call, Operation, as_json, make_routes
from capsa.frontends.http.problems import handle_capsa_error, handle_routing_error, handle_unexpected_error
from capsa.frontends.http.routes import (
    albums,
    backups,
    catalog,
    files,
    folders,
    health,
    home,
    keystore,
    login_links,
    members,
    monitoring,
    recovery,
    remedies,
    router,
    search,
    settings,
    shared,
    snapshots,
    space,
    targets,
    thumbnails,
    uploads,
)
from capsa.frontends.http.routes.shared import SharedFiles
from capsa.frontends.http.upload_sessions import Uploads
from capsa.frontends.request_metrics import requests_of_node
from capsa.suppression import suppress_and_log

SESSION_COOKIE: Final = "capsa-session"
"""The name of a node's session cookie. Those of several nodes do not collide, as each session has its own path."""


async def get_description(call: Call) -> Response:
    """Return the OpenAPI description of this API."""
    return as_json(describe_api(PUBLIC_OPERATIONS))


_SUBJECTS: Final = (
    files,
    search,
    uploads,
    catalog,
    folders,
    shared,
    albums,
    thumbnails,
    snapshots,
    health,
    members,
    router,
    backups,
    targets,
    space,
    recovery,
    remedies,
    keystore,
    settings,
    login_links,
    monitoring,
    home,
)
OPERATIONS: Final[tuple[Operation, ...]] = (
    *(operation for subject in _SUBJECTS for operation in subject.routes),
    Operation("GET", "/api/v1/openapi.json", "Describe this API as OpenAPI 3.1.", get_description, open=True),
)
PUBLIC_OPERATIONS: Final = tuple(one for one in OPERATIONS if not one.path.startswith("/api/v1/local/"))
"""The operations that the OpenAPI description and the manual show. The others are private to the web UI."""


def make_app(root: Path, client: AsyncClient, running: Uploads, codes: Sequence[str] = ()) -> Access:
    """Build the ASGI application with the API and the web UI for a data directory.

    `client` is an open client of that directory, `running` holds the resumable uploads, and `codes` are one-time
    sign-in codes to accept.
    """
    logins = logins_of(root)
    for code in codes:
        logins.admit(code)
    access = make_site(OPERATIONS, client, logins, SESSION_COOKIE, "index.html", _hosts_of(root))
    access.app.state.uploads, access.app.state.root = running, root
    access.app.state.requests = requests_of_node()
    access.app.state.shared = SharedFiles(SystemEntropy())
    access.app.state.backed_up = BackedUpFolders(root)
    access.app.state.downloads = folders.Downloads(SystemEntropy())
    return access


def make_site(
    operations: Sequence[Operation],
    client: AsyncClient,
    logins: Logins,
    cookie: str,
    first_page: str,
    hosts: Collection[str] = (),
) -> Access:
    """Build an access-controlled ASGI application that serves the given operations and the web UI's static files.

    `cookie` is the session cookie's name, `first_page` is the file served at `/`, and `hosts` are the host names of
    reverse proxies.
    """

    async def send_first(request: Request) -> Response:
        return send_file(first_page)

    app = Starlette(
        routes=[*make_routes(operations, client), Route("/", send_first), Route("/{name}", send_asset)],
        exception_handlers={
            CapsaError: handle_capsa_error,
            HTTPException: handle_routing_error,
            Exception: handle_unexpected_error,
        },
    )
    app.router.redirect_slashes = False
    app.state.logins, app.state.cookie, app.state.hosts = logins, cookie, hosts
    app.state.clock = SystemClock()
    app.state.disk_meter = DiskMeter()
    # This stays None during the first-time setup, when there is no data directory yet.
    app.state.backed_up = None
    return Access(app, logins, cookie, app.state.clock, hosts)


def _hosts_of(root: Path) -> Collection[str]:
    """Return the configured host names of reverse proxies, or none if the settings file has become unreadable."""
    with suppress_and_log(CapsaError, reason="No reverse proxy is accepted while the settings are unreadable."):
        return read_settings(root).http_hosts or ()
    return ()


def logins_of(root: Path) -> Logins:
    """Return the authenticator for a data directory's API token, sign-in codes and session cookies."""
    return Logins(partial(read_token, root), SystemClock(), SystemEntropy(), partial(read_local_secret, root))
