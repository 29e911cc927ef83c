"""The ASGI application for WebDAV: authentication, dispatch by method, and the mapping of errors to HTTP statuses."""

from __future__ import annotations

import logging
import socket
import ssl
from collections.abc import Collection
from email.utils import formatdate
from pathlib import Path
from typing import Final

from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.types import Receive, Scope, Send

from capsa import errors
from capsa.api.home.settings import settings_or_defaults
from capsa.api.runtime import SystemEntropy
from capsa.api.view.gateway_client import GatewayClient
from capsa.core.access import DeniedError
from capsa.core.catalog.histories import RetainedError
from capsa.errors import CapsaError
from capsa.frontends.access_log import KEY_NAME, LOGGED_PATH
from capsa.frontends.dav.call import Call, ServerState
from capsa.frontends.dav.locks import Locks
from capsa.frontends.dav.methods import METHODS
from capsa.frontends.dav.properties import XML, document
from capsa.frontends.dav.requests import DavError
from capsa.frontends.http.access import find_key
from capsa.frontends.http.serving import answer
from capsa.frontends.request_metrics import OPERATION, OTHER, requests_of_node
from capsa.runtime import loop_time

_log = logging.getLogger(__name__)
_ALLOWED: Final = {"allow": ", ".join(("OPTIONS", *METHODS))}
_OPTIONS: Final = {"dav": "1, 2", "ms-author-via": "DAV", "accept-ranges": "bytes", **_ALLOWED}
_HEADERS_BY_STATUS: Final = {
    401: {"www-authenticate": 'Basic realm="capsa", charset="UTF-8"'},
    405: _ALLOWED,
    503: {"retry-after": "10"},
}
_STATUSES: Final[tuple[tuple[type[CapsaError], int], ...]] = (
    (DeniedError, 403),
    (RetainedError, 403),
    # Clients would retry after a 503, and would ask for the password again after a 401.
    (errors.LockedError, 403),
    (errors.SurpriseError, 412),
    (errors.UsageError, 400),
    (errors.RefusedError, 409),
    (errors.BusyError, 503),
    (errors.UnreachableError, 503),
    (errors.ChangedError, 503),
    (errors.OverstrainedError, 503),
    (errors.NoSpaceError, 507),
)
"""The HTTP status for each error class; the first match applies.

A missing block gives 500, because 404 would tell the client that the file was deleted.
"""
_MISSING_TO_FINDER: Final = (500, 503)
"""The HTTP statuses that are replaced with 424 for the WebDAV client of macOS.

That client reports them as "no such file", but 424 as "resource busy" (`translate_status_to_error` in webdavfs).
"""


async def serve(root: Path, listener: socket.socket, tls: ssl.SSLContext | None, end_seconds: int) -> None:
    """Serve WebDAV for a data directory until cancelled. Running requests then get `end_seconds` to finish."""
    async with GatewayClient(root) as gateway:
        app = requests_of_node().measuring("dav", DavApp(gateway, settings_or_defaults(root).http_hosts or ()))
        await answer(app, listener, tls, end_seconds)


class DavApp:
    """The ASGI application that serves WebDAV. `hosts` are the host names of reverse proxies in front of it."""

    def __init__(self, gateway: GatewayClient, hosts: Collection[str] = ()) -> None:
        locks = Locks(loop_time, SystemEntropy())
        self._share = ServerState(gateway, hosts, int(gateway.clock.now()), locks)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        scope[OPERATION] = request.method if request.method in ("OPTIONS", *METHODS) else OTHER
        scope[LOGGED_PATH] = scope["path"]
        try:
            response = await self._answer(request)
        except CapsaError as error:
            response = _refusal(error)
        except Exception as error:  # noqa: BLE001 - a failed request must not stop the node
            _log.error("a request of WebDAV failed", exc_info=error)
            response = PlainTextResponse("Something went wrong in the node. Its log says what.\n", 500)
        if response.status_code in _MISSING_TO_FINDER and "WebDAVFS/" in request.headers.get("user-agent", ""):
            response.status_code = 424
        response.headers.update(_HEADERS_BY_STATUS.get(response.status_code, {}))
        response.headers["date"] = formatdate(self._share.gateway.clock.now(), usegmt=True)
        response.headers["x-content-type-options"] = "nosniff"
        if response.status_code >= 400 and "expect" in request.headers:
            # The client may never send the body, and its next request would then be read as that body.
            response.headers["connection"] = "close"
        try:
            await response(scope, receive, send)
        except CapsaError as error:
            # The status has already been sent, so only the closed connection tells the client about the error.
            _log.warning("an answer was cut off: %s", error.message)

    async def _answer(self, request: Request) -> Response:
        # OPTIONS needs no login, because Windows and Office send it before they authenticate.
        if request.method == "OPTIONS":
            return Response(headers=_OPTIONS)
        scheme, _, login = request.headers.get("authorization", "").partition(" ")
        key = await find_key(self._share.gateway, "basic", login.strip()) if scheme.lower() == "basic" else None
        if key is None:
            raise DavError(
                401, "Log in with a key's id, not its name, and its secret.", "'capsa access add' makes one."
            )
        request.scope[KEY_NAME] = key.name
        if (method := METHODS.get(request.method)) is None:
            raise DavError(405, "WebDAV has no such method.")
        return await method(await Call(request, await self._share.gateway.drive(key), self._share).looked_up())


def _refusal(error: CapsaError) -> Response:
    if isinstance(error, DavError) and error.condition:
        return Response(document("error", f"<D:{error.condition}/>"), error.status, media_type=XML)
    known = (status for kind, status in _STATUSES if isinstance(error, kind))
    status, hint = error.status if isinstance(error, DavError) else next(known, 500), error.hint
    if status == 500:
        _log.warning("a request of WebDAV failed: %s", error.message)
    if isinstance(error, errors.LockedError):
        hint = "Its owner runs 'capsa unlock', or 'capsa unlock --unattended'."
    return PlainTextResponse(f"{error.message} {hint}".strip() + "\n", status)
