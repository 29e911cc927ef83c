"""Answer HTTP beside a home's node. What that takes is loaded at the first connection: most nodes see none for days."""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import Awaitable, Callable, Sequence
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from msgspec import Struct

from capsa.api.home.addresses import DAV_PORT, S3_PORT, HttpAddress, parse_http
from capsa.api.home.settings import HomeSettings, settings_or_defaults
from capsa.api.runtime import SystemClock
from capsa.api.web.endpoint import listen_for_http, save_address, saved_address
from capsa.errors import UsageError
from capsa.frontends.http.tls import certificate_of, make_context
from capsa.installation import how_to_add
from capsa.platform.sockets import own_hosts, wait_for_connection

_log = logging.getLogger(__name__)
END_SECONDS: Final = 2
"""How long requests may go on when the node ends."""


class HttpServer:
    """A page and an API at a socket that listens already."""

    def __init__(
        self,
        root: Path,
        listener: socket.socket,
        url: str,
        *,
        frontend: Frontend | None = None,
        tls: ssl.SSLContext | None = None,
        codes: Sequence[str] = (),
        prepare: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        """Prepare it. `tls` encrypts the answers of an `https` address; each of the `codes` lets one browser in.

        `prepare` is waited for before anything is answered. With a `frontend`, it answers that protocol instead.
        """
        self.name, self._title = (frontend.name, frontend.title) if frontend else ("http", "HTTP")
        self._module = frontend.module if frontend else "capsa.frontends.http.runner"
        self._root = root
        self._listener = listener
        self.url = url
        self._tls = tls
        self._further = () if frontend else (codes,)
        self._prepare = prepare

    def close(self) -> None:
        """Listen no longer; a repeat does nothing."""
        self._listener.close()

    async def run(self) -> None:
        """Answer until cancelled. If this fails, the node goes on without it.

        The address stays written down: the next node of the home takes the same port.
        """
        try:
            await asyncio.to_thread(save_address, self._root, self.url, self.name)
            try:
                if self._prepare is not None:
                    await self._prepare()
                await wait_for_connection(self._listener)
                await self._serve()
            finally:
                self.close()  # else connections would wait for an answer for ever
        except Exception:  # noqa: BLE001 - the files of others matter more than a page
            save_address(self._root, "", self.name)
            _log.exception("the node no longer answers %s", self._title)

    async def _serve(self) -> None:
        module = await asyncio.to_thread(import_module, self._module)
        await module.serve(self._root, self._listener, self._tls, END_SECONDS, *self._further)


class Endpoint(Struct, frozen=True):
    """Where a home answers at a door, or would; `certificate` is a file to trust if the home made its own.

    `outside` are the addresses for other devices, if it encrypts and listens on all of this computer's.
    """

    url: str
    is_on: bool
    certificate: Path | None = None
    outside: tuple[str, ...] = ()


class Frontend(Struct, frozen=True):
    """A protocol for programs with access keys."""

    name: str
    """The name of its setting, and of the extra that installs its `library`, if it needs one."""
    title: str
    port: int
    library: str
    module: str
    """The module with its function `serve`."""

    def listen(self, root: Path, settings: HomeSettings) -> HttpServer | None:
        """Listen where a home's settings say, and return what answers there; None unless they name an address."""
        if (address := self._address(settings)) is None:
            save_address(root, "", self.name)
            return None
        if self.library and find_spec(self.library) is None:
            raise UsageError(f"{self.title} needs a package that is not installed.", how_to_add(self.name))
        tls = make_context(*certificate_of(root, settings)) if address.tls else None
        return HttpServer(root, *listen_for_http(root, address), frontend=self, tls=tls)

    def endpoint(self, root: Path) -> Endpoint:
        """Return where a home answers."""
        settings = settings_or_defaults(root)
        if (address := self._address(settings)) is None:
            return Endpoint(HttpAddress().url(self.port), is_on=False)
        url = (not address.port and saved_address(root, self.name)) or address.url(address.port)
        if not address.tls or settings.tls_certificate is not None:
            return Endpoint(url, is_on=True)
        from capsa.api.web.certificates import public_certificate  # here, since few nodes need one

        name = socket.gethostname().removesuffix(".local")  # a Mac's name often has that suffix already
        hosts = (f"{name}.local", own_hosts()[0]) if address.host in ("0.0.0.0", "::") else ()
        outside = tuple(HttpAddress(host, tls=True).url(urlsplit(url).port or self.port) for host in hosts)
        return Endpoint(url, True, public_certificate(root, SystemClock()), outside)

    def _address(self, settings: HomeSettings) -> HttpAddress | None:
        typed = getattr(settings, self.name)
        return None if typed is None else parse_http(typed, self.name, self.port)


S3: Final = Frontend("s3", "S3", S3_PORT, "awscrt", "capsa.frontends.s3.app")
WEBDAV: Final = Frontend("dav", "WebDAV", DAV_PORT, "", "capsa.frontends.dav.app")


def http_server(root: Path, settings: HomeSettings, codes: Sequence[str] = ()) -> HttpServer | None:
    """Listen where a home's settings say, and return what answers there; None if they say `off`."""
    address = None if settings.http is None else parse_http(settings.http, "http")
    if address is None and settings.http is not None:
        save_address(root, "")
        return None
    tls = None
    if address is not None and address.tls:
        tls = make_context(*certificate_of(root, settings))
    return HttpServer(root, *listen_for_http(root, address), tls=tls, codes=codes)
