"""A home whose node answers HTTP, and a plain way to ask it."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from http.client import HTTPConnection, HTTPMessage
from http.cookies import SimpleCookie
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

import pytest

import capsa
from capsa.api.web.endpoint import read_local_secret, read_token
from capsa.frontends.cli.demo.processes import NodeProcess


class Answer:
    def __init__(self, status: int, headers: HTTPMessage, body: bytes) -> None:
        self.status = status
        self.headers = headers
        self.body = body

    @property
    def json(self) -> Any:
        return json.loads(self.body)


class Site:
    """What a running node answers at its address."""

    def __init__(self, home: Path, url: str) -> None:
        self.home = home
        self.url = url
        self.place = urlsplit(url).netloc
        self.token = read_token(home)

    def ask(
        self, method: str, path: str, body: bytes | None = None, headers: Mapping[str, str] | None = None
    ) -> Answer:
        """Send exactly this, and return the answer."""
        connection = HTTPConnection(self.place, timeout=60)
        try:
            connection.request(method, path, body, dict(headers or {}))
            response = connection.getresponse()
            return Answer(response.status, response.headers, response.read())
        finally:
            connection.close()

    def call(self, method: str, path: str, body: object = None, **headers: str) -> Answer:
        """Ask as the owner's programs do; `body` is bytes, or becomes JSON."""
        sent = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        return self.ask(method, f"/api/v1{path}", sent, {"Authorization": f"Bearer {self.token}", **named})

    def local_link(self) -> str:
        """Return the path of a link as `capsa web` gets it."""
        return self.call("POST", "/logins", capsa_local=read_local_secret(self.home)).json["path"]

    def sign_in(self, link: str) -> SignedIn:
        """Return a browser that has followed a link."""
        [cookie] = SimpleCookie(self.ask("GET", link).headers["set-cookie"]).values()
        return SignedIn(self, cookie["path"].rstrip("/"), f"{cookie.key}={cookie.value}")

    def local(self, method: str, path: str, body: object = None, **headers: str) -> Answer:
        """Ask as a browser that `capsa web` logged in."""
        return self.sign_in(self.local_link()).call(method, path, body, **headers)

    def file(self, method: str, path: str, body: bytes | None = None, query: str = "", **headers: str) -> Answer:
        """Ask for a file by its key."""
        return self.call(method, f"/files/{quote(path)}{query}", body, **headers)


class SignedIn(Site):
    """What the node answers to a browser, which sends its `cookie` below the path `prefix`, and has no token."""

    def __init__(self, site: Site, prefix: str, cookie: str) -> None:
        super().__init__(site.home, site.url)
        self.prefix = prefix
        self.cookie = cookie

    def ask(
        self, method: str, path: str, body: bytes | None = None, headers: Mapping[str, str] | None = None
    ) -> Answer:
        sent = {name: value for name, value in (headers or {}).items() if name != "Authorization"}
        return super().ask(method, self.prefix + path, body, {"Cookie": self.cookie, **sent})


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """A home alone in its network, whose node runs in a process of its own."""
    home = tmp_path_factory.mktemp("site") / "ann"
    capsa.create_home(home, name="Ann", copies=0)
    with NodeProcess.started(home, "--listen", "none", "--http", "127.0.0.1:0") as node:
        yield Site(home, str(node.http))
