"""Temporary HTTPS access to the web UI for phones on the local network, with one-time sign-in links."""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import Awaitable, Callable
from datetime import datetime
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.api.home.addresses import HttpAddress
from capsa.api.runtime import SystemClock
from capsa.api.web.certificates import own_certificate
from capsa.api.web.endpoint import listen_with_fallback_port
from capsa.core.text.quantities import parse_duration
from capsa.core.text.times import moment
from capsa.errors import RefusedError, UsageError
from capsa.frontends.http.tls import make_context
from capsa.platform.machine.own_addresses import own_hosts
from capsa.runtime import TaskGroup

_log = logging.getLogger(__name__)
PORT: Final = 4749
SECONDS_MAX: Final = 24 * 3600
_LOOPBACK: Final = ("127.0.0.1", "::1")


class PhoneEndpoint(Struct, frozen=True):
    """An HTTPS listener on the local network for phones, with its URL and its certificate's fingerprint."""

    listener: socket.socket
    url: str
    tls: ssl.SSLContext
    fingerprint: str


def open_endpoint(root: Path) -> PhoneEndpoint:
    """Open an HTTPS listener on the local network; raise `RefusedError` if this computer has no such network."""
    host = own_hosts()[0]
    if host in _LOOPBACK:
        raise RefusedError(
            "This computer is not connected to a local network that a phone could use.", "Connect it, then try again."
        )
    certificate = own_certificate(root, SystemClock())
    listener, url = listen_with_fallback_port(HttpAddress(host, PORT, tls=True))
    return PhoneEndpoint(listener, url, make_context(str(certificate.path), None), certificate.fingerprint)


def check_time(text: str) -> int:
    """Parse the duration of phone access into seconds; raise `UsageError` if it is zero or longer than a day."""
    seconds = parse_duration(text)
    if not 0 < seconds <= SECONDS_MAX:
        raise UsageError(f"Phones cannot be given access for {text}.", f"Give at most {SECONDS_MAX // 3600}h.")
    return seconds


class Phones:
    """Manages the temporary listener for phones. The web UI opens it, and it closes on request or after a timeout."""

    def __init__(self, root: Path, tasks: TaskGroup, answer: Callable[[PhoneEndpoint], Awaitable[None]]) -> None:
        """Create the manager. `answer` serves requests at an endpoint until cancelled, and is run in `tasks`."""
        self._root = root
        self._tasks = tasks
        self._answer = answer
        self._opening = asyncio.Lock()
        self._endpoint: PhoneEndpoint | None = None
        self._serving: asyncio.Task[None] | None = None
        self._end: asyncio.TimerHandle | None = None

    async def open(self, seconds: int) -> tuple[PhoneEndpoint, datetime]:
        """Allow phone access for this many seconds from now, and return the endpoint and the time when it closes.

        This replaces any earlier time limit.
        """
        async with self._opening:
            if self._endpoint is None:
                if self._serving is not None:
                    # The previous listener may still be finishing its requests.
                    await asyncio.wait([self._serving])
                self._endpoint = await asyncio.to_thread(open_endpoint, self._root)
                self._serving = self._tasks.create_task(self._serve(self._endpoint))
                # Let the task start, so that it closes the socket even if it is cancelled immediately.
                await asyncio.sleep(0)
            if self._end is not None:
                self._end.cancel()
            self._end = asyncio.get_running_loop().call_later(seconds, self.close)
            return self._endpoint, moment(SystemClock().now() + seconds)

    def close(self) -> None:
        """Stop listening for phones, and end their requests. Calling this again has no effect."""
        if self._end is not None:
            self._end.cancel()
        if self._endpoint is not None and self._serving is not None:
            self._endpoint = None
            self._serving.cancel()

    async def _serve(self, endpoint: PhoneEndpoint) -> None:
        try:
            await self._answer(endpoint)
        except Exception as error:  # noqa: BLE001 - the local web UI must keep running
            _log.error("phones no longer have access", exc_info=error)
            self._endpoint = None
