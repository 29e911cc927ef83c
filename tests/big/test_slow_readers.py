"""Readers that stop in the middle: they cost little, however many they are, and the node does all else."""

from __future__ import annotations

import os
import socket
from contextlib import ExitStack, suppress
from http.client import HTTPException
from pathlib import Path

import pytest

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.frontends.http.conftest import Site

FILM_SIZE = 40_000_000
READERS = 10_000
MEMORY_MAX = 400_000_000
"""Bytes that the node may hold for all of them, with what the first request loads."""


def begin_to_read(site: Site) -> socket.socket:
    """Ask for the film, and take none of it."""
    host, port = site.place.split(":")
    line = socket.socket()
    line.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    line.connect((host, int(port)))
    line.sendall(
        f"GET /api/v1/files/film HTTP/1.1\r\nHost: {site.place}\r\nAuthorization: Bearer {site.token}\r\n\r\n".encode()
    )
    return line


@pytest.mark.big
def test_ten_thousand_slow_readers_leave_room_for_others(tmp_path: Path) -> None:
    home = tmp_path / "ann"
    capsa.create_home(home, name="Ann", copies=0)
    film = os.urandom(FILM_SIZE)
    with NodeProcess.started(home, "--listen", "none", "--http", "127.0.0.1:0") as node, ExitStack() as stack:
        site = Site(home, str(node.http))
        assert site.file("PUT", "film", film).status == 201
        first = stack.enter_context(begin_to_read(site))
        process = Path(f"/proc/{node.pid}")
        before = resident(process)
        for _ in range(READERS):
            with suppress(ConnectionError):  # it was told to come back
                stack.enter_context(begin_to_read(site))
        assert len(list((process / "fd").iterdir())) < 1500
        assert run_well(home, "ls").last["key"] == "film"
        assert resident(process) - before < MEMORY_MAX
        with suppress(ConnectionError, HTTPException):
            assert site.file("GET", "film").status in (200, 503)
        taken = bytearray()
        while len(taken) < FILM_SIZE and (piece := first.recv(1 << 20)):  # one goes on after all
            taken += piece
        assert film.startswith(taken.partition(b"\r\n\r\n")[2])
        stack.close()
        while site_is_busy(site):
            pass
        assert site.file("GET", "film").body == film


def site_is_busy(site: Site) -> bool:
    try:
        return site.call("GET", "/status").status != 200
    except ConnectionError, HTTPException:
        return True


def resident(process: Path) -> int:
    """Return the bytes of memory that a process holds."""
    return int((process / "statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
