"""What strangers, other sites and broken programs send."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import suppress
from itertools import repeat

import pytest

from capsa.frontends.http.operations import BODY_MAX
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.steady

ENDLESS = 100_000


def converse(site: Site, pieces: Iterator[bytes]) -> bytes:
    """Send until the node ends the connection, and return what it said."""
    host, _, port = site.place.rpartition(":")
    with socket.create_connection((host, int(port)), timeout=60) as line:
        said = b""
        with suppress(OSError):  # it was ended
            for piece in pieces:
                line.sendall(piece)
            line.shutdown(socket.SHUT_WR)
        with suppress(ConnectionResetError):
            while received := line.recv(65536):
                said += received
        return said


@pytest.mark.parametrize(
    ("begins", "goes_on"),
    [(b"GET /", b"x" * 1000), (b"GET / HTTP/1.1\r\nx: ", b"x" * 1000), (b"GET / HTTP/1.1\r\n", b"x: y\r\n" * 100)],
    ids=["address", "header", "headers"],
)
def test_a_head_without_end_is_refused(site: Site, begins: bytes, goes_on: bytes) -> None:
    said = converse(site, iter([begins, *repeat(goes_on, ENDLESS)]))
    assert not said or said.startswith(b"HTTP/1.1 431 ")  # what came after it may have cost us the answer
    assert site.ask("GET", "/healthz").status == 200


def test_a_json_body_without_end_is_refused(site: Site) -> None:
    size = BODY_MAX * 100
    head = f"POST /api/v1/share HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {site.token}\r\n"
    said = converse(site, iter([f"{head}Content-Length: {size}\r\n\r\n".encode(), *repeat(b" " * 65536, size >> 16)]))
    assert not said or said.startswith(b"HTTP/1.1 413 ")
    assert site.ask("GET", "/healthz").status == 200


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"Host": "evil.example"}, 421),
        ({"Host": "127.0.0.1.evil.example"}, 421),
        ({"Host": "[::1"}, 421),
        ({"Origin": "null"}, 403),
        ({"Origin": "http://["}, 403),
        ({"Origin": "http://localhost:1"}, 403),
        ({"Origin": "https://evil.example"}, 403),
        ({"Sec-Fetch-Site": "same-site"}, 403),
    ],
    ids=str,
)
def test_another_site_can_change_nothing(site: Site, headers: dict[str, str], status: int) -> None:
    browser = site.sign_in(site.call("POST", "/logins").json["path"])
    answer = browser.ask("PUT", "/api/v1/files/theirs", b"x", headers)
    assert (answer.status, answer.json["status"]) == (status, status)
    assert site.file("HEAD", "theirs").status == 404
