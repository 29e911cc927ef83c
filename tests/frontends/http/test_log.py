"""What the log says of requests that end early: a line if a file is damaged, and nothing of those who leave."""

from __future__ import annotations

import os
import socket
from contextlib import ExitStack
from http.client import IncompleteRead
from pathlib import Path

import pytest

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.http.conftest import Site

SIZE = 8_000_000


def begin(site: Site, request: str) -> socket.socket:
    """Send the head of a request."""
    host, port = site.place.split(":")
    line = socket.create_connection((host, int(port)))
    line.sendall(f"{request}\r\nHost: {site.place}\r\nAuthorization: Bearer {site.token}\r\n".encode())
    return line


@pytest.mark.full
def test_only_what_the_owner_must_know_is_logged(tmp_path: Path) -> None:
    home = tmp_path / "ann"
    capsa.create_home(home, copies=0)
    with NodeProcess.started(home, "--listen", "none", "--http", "127.0.0.1:0") as node, ExitStack() as stack:
        site = Site(home, str(node.http))
        site.file("PUT", "film", os.urandom(SIZE))
        [segment] = (home / "store" / "segments").glob("*.segment")
        with segment.open("r+b") as file:
            file.seek(SIZE // 2)
            file.write(bytes(SIZE // 4))
        with pytest.raises(IncompleteRead):
            site.file("GET", "film")
        begin(site, "POST /api/v1/share HTTP/1.1\r\nContent-Length: 9\r\n").close()
        for request in ("GET /api/v1/events HTTP/1.1", "PUT /api/v1/files/x HTTP/1.1\r\nContent-Length: 9"):
            line = stack.enter_context(begin(site, request))
            line.sendall(b"\r\n")
        assert site.call("GET", "/status").status == 200
        node.stop()
        log = node.log.read_text()
    assert "Traceback" not in log
    assert log.count("an answer was cut off: ") == 1
    assert "uvicorn" not in log
