"""Answer HTTP beside a home's node. What that takes is loaded at the first connection: most nodes see none for days."""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from pathlib import Path
from typing import ClassVar, Final

from capsa.api.home.addresses import parse_http
from capsa.api.home.settings import HomeSettings
from capsa.api.web.endpoint import listen_for_http, save_address
from capsa.faces.http.tls import certificate_of, make_context

_log = logging.getLogger(__name__)
END_SECONDS: Final = 2
"""How long requests may go on when the node ends."""


class HttpServer:
    """A page and an API at a socket that listens already."""

    name: ClassVar[str] = "http"

    def __init__(
        self,
        root: Path,
        listener: socket.socket,
        url: str,
        *,
        tls: ssl.SSLContext | None = None,
        codes: Sequence[str] = (),
        prepare: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        """Prepare it. `tls` encrypts the answers of an `https` address; each of the `codes` lets one browser in.

        `prepare` is waited for before anything is answered.
        """
        self._root = root
        self._listener = listener
        self.url = url
        self._tls = tls
        self._codes = codes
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
                await self._first_connection()
                await self._serve()
            finally:
                self.close()  # else connections would wait for an answer for ever
        except Exception:  # noqa: BLE001 - the files of others matter more than a page
            save_address(self._root, "", self.name)
            _log.exception("the node no longer answers %s", self.name.upper())

    async def _first_connection(self) -> None:
        loop, there = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(self._listener, there.set)
        try:
            await there.wait()
        finally:
            loop.remove_reader(self._listener)

    async def _serve(self) -> None:
        serving = await asyncio.to_thread(_load)
        await serving(self._root, self._listener, self._tls, END_SECONDS, self._codes)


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


def _load() -> Callable[..., Coroutine[None, None, None]]:
    from capsa.faces.http.runner import serve

    return serve
