"""Answer S3 beside a home's node. What that takes is loaded at the first connection."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from importlib.util import find_spec
from pathlib import Path
from typing import ClassVar

from capsa.api.home.addresses import S3_PORT, parse_http
from capsa.api.home.settings import HomeSettings
from capsa.api.web.endpoint import listen_for_http, save_address
from capsa.errors import UsageError
from capsa.faces.http.server import END_SECONDS, HttpServer
from capsa.faces.http.tls import certificate_of, make_context
from capsa.installation import how_to_add


class S3Server(HttpServer):
    """S3 at a socket that listens already."""

    name: ClassVar[str] = "s3"

    async def _serve(self) -> None:
        serve = await asyncio.to_thread(_load)
        await serve(self._root, self._listener, self._tls, END_SECONDS)


def s3_server(root: Path, settings: HomeSettings) -> S3Server | None:
    """Listen where a home's settings say, and return what answers there; None unless they name an address."""
    address = None if settings.s3 is None else parse_http(settings.s3, "s3", S3_PORT)
    if address is None:
        save_address(root, "", S3Server.name)
        return None
    if find_spec("awscrt") is None:
        raise UsageError("S3 needs a package that is not installed.", how_to_add("s3"))
    tls = make_context(*certificate_of(root, settings)) if address.tls else None
    return S3Server(root, *listen_for_http(root, address), tls=tls)


def _load() -> Callable[..., Coroutine[None, None, None]]:
    from capsa.faces.s3.app import serve

    return serve
