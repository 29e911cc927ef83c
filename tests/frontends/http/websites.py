"""`capsa web` in a process of its own, as a person starts it."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from http.cookies import SimpleCookie
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from capsa.frontends.cli.demo.processes import command


class Website:
    """The page of a home that may not exist yet, and a browser's cookies."""

    def __init__(self, process: subprocess.Popen[bytes], link: str) -> None:
        self.process = process
        self.link = link
        self.place = urlsplit(link).netloc
        self.cookies: dict[str, str] = {}
        self.prefix = ""

    def log_in(self) -> int:
        """Follow the link; return the status."""
        return self.ask("GET", self.link.partition(self.place)[2])[0]

    def ask(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """Return the status, and what the answer holds; cookies are kept."""
        connection = HTTPConnection(self.place, timeout=60)
        cookies = "; ".join(f"{name}={value}" for name, value in self.cookies.items())
        try:
            connection.request(
                method,
                self.prefix * path.startswith("/api/") + path,
                None if body is None else json.dumps(body),
                {"Cookie": cookies},
            )
            response = connection.getresponse()
            for one in response.headers.get_all("set-cookie", ()):
                [cookie] = SimpleCookie(one).values()
                self.cookies[cookie.key] = cookie.value
                # The web UI learns the session's key only from the sign-in link.
                self.prefix = self.prefix or cookie["path"].rstrip("/")
                assert cookie["path"] == f"{self.prefix}/"
            text = response.read()
            return response.status, json.loads(text) if "json" in response.headers.get_content_type() else text
        finally:
            connection.close()

    def event(self) -> dict[str, Any]:
        """Return the next line that the command prints."""
        assert self.process.stdout is not None
        return dict(json.loads(self.process.stdout.readline()))


@contextmanager
def website(home: Path, *options: str, **variables: str) -> Iterator[Website]:
    """Run `capsa web`, with further `variables` in its environment, until the end of the block."""
    with subprocess.Popen(
        command(home, "web", "--no-open", *options),
        stdout=subprocess.PIPE,
        env=os.environ | variables,
        start_new_session=True,
    ) as process:
        try:
            assert process.stdout is not None
            yield Website(process, json.loads(process.stdout.readline())["url"])
        finally:
            process.terminate()
