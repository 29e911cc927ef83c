"""Access control for HTTP: a request needs the API token, an access key, or the web UI's session."""

from __future__ import annotations

import hmac
import ipaddress
import socket
from base64 import b64decode
from collections.abc import Collection
from email.utils import formatdate
from typing import Final
from urllib.parse import urlsplit

from starlette.applications import Starlette
from starlette.datastructures import Headers
from starlette.responses import Response
from starlette.types import Message, Receive, Scope, Send

from capsa.api.view.gateway_client import GatewayClient
from capsa.core.access import AccessKey
from capsa.errors import CapsaError, UnreachableError
from capsa.frontends.access_log import KEY_NAME, LOGGED_PATH
from capsa.frontends.http.logins import SESSION_PATH, Logins, Session
from capsa.frontends.http.operations import CHECK_HOST, LOCAL, PROGRAM, SESSION_KEY
from capsa.frontends.http.problems import problem, refuse
from capsa.frontends.http.strictness import SAFE_METHODS
from capsa.frontends.request_metrics import OPERATION, OTHER
from capsa.runtime import Clock

_PROTECTED: Final = ("/api/", "/metrics")
_OPEN: Final = ("/api/v1/openapi.json",)
_PROXY_HEADERS: Final = ("forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-real-ip")
_HEADERS: Final = {
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    "cross-origin-resource-policy": "same-origin",
    "cross-origin-opener-policy": "same-origin",
}


class Access:
    """ASGI middleware that rejects unknown host names, cross-site requests, and unauthenticated API requests."""

    def __init__(self, app: Starlette, logins: Logins, cookie: str, clock: Clock, hosts: Collection[str] = ()) -> None:
        """Wrap an application.

        `cookie` is the session cookie's name, and `hosts` are the host names of reverse proxies.
        """
        self.app = app
        self._logins = logins
        self._cookie = cookie
        self._clock = clock
        self._hosts = frozenset(hosts)
        self.gateway: GatewayClient | None = None
        """The client that looks up access keys and serves their requests. If it is None, no access key is accepted."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return
        if in_session := SESSION_PATH.fullmatch(scope["path"]):
            scope[SESSION_KEY] = in_session["key"]
            scope["path"] = in_session["path"]
        if scope["path"].startswith("/api/"):
            scope[OPERATION] = OTHER
        try:
            refusal = await self._refusal(scope, Headers(scope=scope))
        except CapsaError as error:  # The token or the access keys cannot be read, or the access key is invalid.
            refusal = refuse(error)

        async def send_guarded(message: Message) -> None:
            if message["type"] == "http.response.start":
                there = {name for name, _ in message["headers"]}
                headers = {**_HEADERS, "date": formatdate(self._clock.now(), usegmt=True)}
                extra = [(name.encode(), value.encode()) for name, value in headers.items()]
                message["headers"] = [*message["headers"], *(one for one in extra if one[0] not in there)]
            await send(message)

        await (refusal or self.app)(scope, receive, send_guarded)

    async def _refusal(self, scope: Scope, headers: Headers) -> Response | None:
        """Return the error response for a request that must be rejected, or None if the request is allowed."""
        if not _is_own_name(headers.get("host", ""), self._hosts):
            hint = "Use its IP address, or localhost; http_hosts in capsa.toml allows other names."
            return problem(421, "This node is not known by that name.", hint)
        if scope["method"] not in SAFE_METHODS and not _is_same_origin(headers):
            return problem(403, "Another web site sent this request.", "Use the node's own web UI.")
        if (
            scope["path"].startswith(_PROTECTED)
            and scope["path"] not in _OPEN
            and not await self._authenticate(scope, headers)
        ):
            refusal = problem(401, "Only the owner may do this.", "Run 'capsa web', or send the token.", "locked")
            refusal.headers["www-authenticate"] = "Bearer"
            return refusal
        return None

    async def _authenticate(self, scope: Scope, headers: Headers) -> bool:
        scheme, _, token = headers.get("authorization", "").partition(" ")
        if scheme.lower() == "bearer" and self._logins.is_token(token.strip()):
            scope[CHECK_HOST] = self.gateway and self.gateway.check_is_member
            return True
        if scheme.lower() in ("bearer", "basic"):
            if self.gateway is not None and (key := await _key_of(self.gateway, scope, scheme.lower(), token.strip())):
                scope[KEY_NAME], scope[LOGGED_PATH] = key.name, scope["path"]
                scope[PROGRAM] = self.gateway, await self.gateway.files(key)
                return True
            if scheme.lower() == "bearer":
                return False
        if SESSION_KEY not in scope:
            return False
        session = Session(scope[SESSION_KEY], _first_cookie(headers, self._cookie))
        scope[LOCAL] = lambda: _is_direct(scope, headers, self._hosts) and self._logins.is_local(session)
        return self._logins.is_session(session)


def _first_cookie(headers: Headers, name: str) -> str:
    """Return the value of a cookie, or an empty string.

    Browsers send the cookie with the longest path first. A server on another port can set one with the same name, but
    only for a shorter path.
    """
    pairs = (pair.strip().partition("=") for header in headers.getlist("cookie") for pair in header.split(";"))
    return next((value for found, _, value in pairs if found == name), "")


async def _key_of(gateway: GatewayClient, scope: Scope, scheme: str, token: str) -> AccessKey | None:
    """Return a request's access key, or None.

    A reverse proxy may ask browsers for a password of its own, and pass that on. So the web UI's session still counts
    if Basic credentials are unknown, or cannot be looked up now.
    """
    try:
        return await find_key(gateway, scheme, token)
    except UnreachableError:
        if scheme == "basic" and SESSION_KEY in scope:
            return None
        raise


async def find_key(gateway: GatewayClient, scheme: str, token: str) -> AccessKey | None:
    """Return the access key that matches Basic credentials (id and secret) or a Bearer token (the secret), or None."""
    if scheme != "basic":
        return await gateway.find_key_by_secret(token.encode("latin-1"))
    try:
        login, _, secret = b64decode(token.encode("latin-1"), validate=True).partition(b":")
    except ValueError:
        return None
    key = await gateway.find_key(login.decode("latin-1"))
    return key if key is not None and hmac.compare_digest(key.secret.encode(), secret) else None


def _is_own_name(host: str, others: Collection[str]) -> bool:
    """Whether a `Host` header is an IP address, this computer's name or an allowed name. This stops DNS rebinding."""
    try:
        name = urlsplit(f"//{host}").hostname or ""
    except ValueError:
        return False
    own = socket.gethostname().lower().removesuffix(".local")
    if name in ("localhost", own, f"{own}.local", *others) or name.endswith(".localhost"):
        return True
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return False
    return True


def _is_direct(scope: Scope, headers: Headers, hosts: Collection[str]) -> bool:
    """Whether a request comes directly from this computer, and not through a reverse proxy."""
    if urlsplit(f"//{headers['host']}").hostname in hosts or any(name in headers for name in _PROXY_HEADERS):
        return False
    client, server = scope.get("client"), scope.get("server")
    return bool(client and server and (client[0] == server[0] or ipaddress.ip_address(client[0]).is_loopback))


def _is_same_origin(headers: Headers) -> bool:
    """Whether a request is not cross-site: it comes from this node's web UI, or from no web page at all."""
    origin = headers.get("origin")
    if origin is not None and origin.partition("://")[2] != headers.get("host"):
        return False
    return headers.get("sec-fetch-site", "same-origin") in ("same-origin", "none")
