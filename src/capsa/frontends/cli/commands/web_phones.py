"""`capsa web --lan`: temporary access to the web UI for a phone on the local network."""

from __future__ import annotations

import asyncio
import sys
from contextlib import suppress
from pathlib import Path

from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.web.endpoint import link_of, new_code
from capsa.core.text.quantities import show_seconds
from capsa.core.text.times import moment, rfc3339
from capsa.frontends.cli.drawing.codes import black_on_white, code_rows
from capsa.frontends.cli.output import Screen, wants_colour
from capsa.frontends.http.phones import check_time, open_endpoint
from capsa.frontends.http.runner import serve
from capsa.frontends.http.server import END_SECONDS
from capsa.frontends.kit_page import text_code


class PhoneServer:
    """An HTTPS server that offers the web UI on the local network for a limited time."""

    def __init__(self, root: Path, time: str) -> None:
        """Open the listening socket. `time` is the duration of the access, such as "1h"."""
        self._root = root
        self._seconds = check_time(time)
        self._endpoint = open_endpoint(root)
        self._code = new_code(SystemEntropy())

    def show(self, screen: Screen) -> None:
        """Print the sign-in link as text and as a QR code, and explain the phone's certificate warning."""
        link, mark = link_of(self._endpoint.url, self._code), self._endpoint.fingerprint
        until = rfc3339(moment(SystemClock().now() + self._seconds).timestamp())
        screen.document({"url": link, "until": until, "fingerprint": mark})
        rows = code_rows(text_code(link))
        for row in black_on_white(rows) if wants_colour(sys.stdout) else rows:
            screen.drawn(row)
        screen.result(link)
        screen.say(
            "\nScan this with a phone on the same network, within ten minutes. It signs in one phone.\n\n"
            "The phone will warn that the connection is not private. The connection is encrypted, but\nthis "
            "computer's certificate is self-signed. To be sure that nobody intercepts it, look\nat the certificate: "
            f"its SHA-256 fingerprint begins with {mark}.\nThen continue to the web UI.\n\n"
            f"Phones have access for {show_seconds(self._seconds)}, or until you press Ctrl-C."
        )

    async def run(self) -> None:
        """Serve the web UI until the access period ends or the task is cancelled."""
        with suppress(TimeoutError):
            async with asyncio.timeout(self._seconds):
                await serve(self._root, self._endpoint.listener, self._endpoint.tls, END_SECONDS, (self._code,))
