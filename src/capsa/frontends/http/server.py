"""The listeners for the node's HTTP, S3 and WebDAV servers.

A server's code is imported only at its first connection, because most nodes get none for days.
"""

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
from capsa.api.home.settings import SHUTDOWN_SECONDS, HomeSettings, settings_or_defaults
from capsa.api.runtime import SystemClock
from capsa.api.web.endpoint import listen_for_http, save_address, saved_address
from capsa.errors import UsageError
from capsa.frontends.http.tls import certificate_of, make_context
from capsa.installation import how_to_add
from capsa.platform.machine.own_addresses import own_hosts
from capsa.platform.sockets import wait_for_connection

_log = logging.getLogger(__name__)
END_SECONDS: Final = 2
"""The grace period for running requests when a temporary server closes: that for phones, or for the first setup."""


class HttpServer:
    """A lazily started server for the web UI and API, or for S3 or WebDAV, on a socket that is already listening."""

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
        end_seconds: int | None = None,
    ) -> None:
        """Configure the server without starting it.

        `frontend` selects S3 or WebDAV instead of the web UI and API. `tls` is for an `https` address. `codes` are
        one-time sign-in codes to accept. `prepare` is awaited before any request is served. `end_seconds` is the
        setting `shutdown_timeout`.
        """
        self.name, self._title = (frontend.name, frontend.title) if frontend else ("http", "HTTP")
        self._module = frontend.module if frontend else "capsa.frontends.http.runner"
        self._root = root
        self._listener = listener
        self.url = url
        self._tls = tls
        self._further = () if frontend else (codes,)
        self._prepare = prepare
        self.end_seconds = end_seconds or SHUTDOWN_SECONDS
        """How long running requests may take to finish after `run` is cancelled."""

    def close(self) -> None:
        """Close the listening socket. Calling this again has no effect."""
        self._listener.close()

    async def run(self) -> None:
        """Serve requests until cancelled. A failure is only logged, so that the node keeps running.

        The server's address stays recorded in the data directory, so that the next start uses the same port.
        """
        try:
            await asyncio.to_thread(save_address, self._root, self.url, self.name)
            try:
                if self._prepare is not None:
                    await self._prepare()
                await wait_for_connection(self._listener)
                await self._serve()
            finally:
                # If the socket stayed open, clients would wait forever for a response.
                self.close()
        except Exception as error:  # noqa: BLE001 - the node must keep serving its peers
            save_address(self._root, "", self.name)
            _log.error("the node no longer answers %s", self._title, exc_info=error)

    async def _serve(self) -> None:
        module = await asyncio.to_thread(import_module, self._module)
        await module.serve(self._root, self._listener, self._tls, self.end_seconds, *self._further)


class Endpoint(Struct, frozen=True):
    """The addresses at which clients reach a node's S3 or WebDAV server."""

    url: str
    is_on: bool
    """Whether the settings enable the server. If not, the URL is the default address that it would have."""
    certificate: Path | None = None
    """The file with the self-signed certificate that clients must trust, or None if there is none."""
    outside: tuple[str, ...] = ()
    """The URLs for other devices, if the server listens on all interfaces with its self-signed certificate."""


class Frontend(Struct, frozen=True):
    """The definition of an optional server that programs use with access keys: S3 or WebDAV."""

    name: str
    """The name of the server's setting, and of the package extra that installs its dependency, if it has one."""
    title: str
    port: int
    library: str
    """The optional Python package that the server requires; empty if there is none."""
    module: str
    """The name of the module whose function `serve` runs the server."""

    def listen(self, root: Path, settings: HomeSettings) -> HttpServer | None:
        """Listen on this frontend's configured address and return its server, or None if no address is configured."""
        if (address := self._address(settings)) is None:
            save_address(root, "", self.name)
            return None
        if self.library and find_spec(self.library) is None:
            raise UsageError(f"{self.title} needs a package that is not installed.", how_to_add(self.name))
        tls = make_context(*certificate_of(root, settings)) if address.tls else None
        listener, url = listen_for_http(root, address)
        return HttpServer(root, listener, url, frontend=self, tls=tls, end_seconds=settings.shutdown_timeout)

    def endpoint(self, root: Path) -> Endpoint:
        """Return the URL and certificate with which clients reach this frontend for a data directory."""
        settings = settings_or_defaults(root)
        if (address := self._address(settings)) is None:
            return Endpoint(HttpAddress().url(self.port), is_on=False)
        url = (not address.port and saved_address(root, self.name)) or address.url(address.port)
        if not address.tls or settings.tls_certificate is not None:
            return Endpoint(url, is_on=True)
        # Imported lazily, because few nodes need a self-signed certificate.
        from capsa.api.web.certificates import public_certificate

        name = socket.gethostname().removesuffix(".local")  # A Mac's name often has that suffix already.
        hosts = (f"{name}.local", own_hosts()[0]) if address.host in ("0.0.0.0", "::") else ()
        outside = tuple(HttpAddress(host, tls=True).url(urlsplit(url).port or self.port) for host in hosts)
        return Endpoint(url, True, public_certificate(root, SystemClock()), outside)

    def _address(self, settings: HomeSettings) -> HttpAddress | None:
        typed = getattr(settings, self.name)
        return None if typed is None else parse_http(typed, self.name, self.port)


S3: Final = Frontend("s3", "S3", S3_PORT, "awscrt", "capsa.frontends.s3.app")
WEBDAV: Final = Frontend("dav", "WebDAV", DAV_PORT, "", "capsa.frontends.dav.app")


def http_server(root: Path, settings: HomeSettings, codes: Sequence[str] = ()) -> HttpServer | None:
    """Listen on the configured address of the web UI and API, and return the server; None if the setting is `off`."""
    address = None if settings.http is None else parse_http(settings.http, "http")
    if address is None and settings.http is not None:
        save_address(root, "")
        return None
    tls = None
    if address is not None and address.tls:
        tls = make_context(*certificate_of(root, settings))
    return HttpServer(
        root, *listen_for_http(root, address), tls=tls, codes=codes, end_seconds=settings.shutdown_timeout
    )
