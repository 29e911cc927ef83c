"""`/metrics` on the S3 port, so that Prometheus can scrape a host whose web UI and HTTP API it cannot reach."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from starlette.datastructures import Headers
from starlette.responses import PlainTextResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

from capsa.api.runtime import SystemEntropy
from capsa.api.view.gateway_client import GatewayClient
from capsa.api.web.endpoint import read_token
from capsa.errors import CapsaError
from capsa.frontends.http.logins import Logins
from capsa.frontends.http.routes.monitoring import metrics_response
from capsa.frontends.request_metrics import RequestMetrics
from capsa.suppression import suppress_and_log


def with_metrics(app: ASGIApp, root: Path, gateway: GatewayClient, requests: RequestMetrics) -> ASGIApp:
    """Wrap the S3 application, so that `GET /metrics` with the API token returns the node's metrics.

    S3 clients never send a bearer token, so a bucket may still have the name `metrics`.
    """
    logins = Logins(partial(read_token, root), gateway.clock, SystemEntropy())

    async def respond(token: str) -> Response:
        with suppress_and_log(CapsaError, reason="Prometheus reports the failed scrape."):
            if logins.is_token(token):
                return await metrics_response(gateway, gateway, requests)
            return PlainTextResponse("Send the token of 'capsa web --token'.\n", 401, {"www-authenticate": "Bearer"})
        return PlainTextResponse("The metrics cannot be read now.\n", 503)

    async def route(scope: Scope, receive: Receive, send: Send) -> None:
        token = _bearer_token(scope) if (scope["method"], scope["path"]) == ("GET", "/metrics") else None
        await (app if token is None else await respond(token))(scope, receive, send)

    return route


def _bearer_token(scope: Scope) -> str | None:
    scheme, _, token = Headers(scope=scope).get("authorization", "").partition(" ")
    return token.strip() if scheme.lower() == "bearer" else None
