"""Serving the web UI's static files."""

from __future__ import annotations

from importlib.resources import files
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from capsa.frontends.http.problems import problem

_TYPES: Final = {
    "css": "text/css; charset=utf-8",
    "html": "text/html; charset=utf-8",
    "js": "text/javascript; charset=utf-8",
    "svg": "image/svg+xml",
    "webmanifest": "application/manifest+json",
}
_NAME_MAX: Final = 100
PAGE_POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob: data:; media-src 'self'; "
    "connect-src 'self'; frame-src 'self'; manifest-src 'self'; form-action 'self'; base-uri 'none'; "
    "frame-ancestors 'none'"
)


async def send_asset(request: Request) -> Response:
    """Serve the web UI's static file that the request's path names."""
    return send_file(request.path_params.get("name") or "index.html")


def send_file(name: str) -> Response:
    """Return a response with one of the web UI's static files, or status 404."""
    media_type = _TYPES.get(name.rpartition(".")[2])
    file = files("capsa.frontends.http").joinpath("page", name)
    if "/" in name or len(name) > _NAME_MAX or media_type is None or not file.is_file():
        return problem(404, "This page does not exist.")
    headers = {"cache-control": "no-cache", "content-security-policy": PAGE_POLICY}
    return Response(file.read_bytes(), media_type=media_type, headers=headers)
