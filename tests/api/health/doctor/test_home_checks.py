"""What the doctor sees of a home that it can only read."""

from __future__ import annotations

import os
import socket
from pathlib import Path

import apsw
import pytest

import capsa
from capsa.api.health.doctor.home_checks import check_databases, check_port
from capsa.core.health.diagnosis.findings import Level
from capsa.net.tls import TlsFiles


@pytest.mark.gate
def test_databases_on_a_disk_that_can_only_be_read_are_not_called_damaged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    root = tmp_path / "a home?"  # a path that an address would have to escape
    capsa.create_home(root, copies=0)
    with capsa.Client(root) as home:
        home.write("a", b"x")
    opened: list[str] = []
    connect = apsw.Connection

    def open_(name: str, flags: int) -> apsw.Connection:
        opened.append(name)
        return connect(name, flags=flags)

    monkeypatch.setattr(apsw, "Connection", open_)
    monkeypatch.setattr(os, "access", lambda path, mode, **_: not mode & os.W_OK)
    assert {finding.level for finding in check_databases(root)} == {Level.OK}
    assert len(opened) == 2
    assert all(name.endswith("immutable=1") for name in opened)  # the system would refuse anything else


async def test_a_transport_that_cannot_be_used_is_an_error_with_its_remedy() -> None:
    finding = await check_port("wss://127.0.0.1:0/capsa", TlsFiles())
    assert finding.level is Level.ERROR and "tls_certificate" in finding.remedy
    assert (await check_port("ws://127.0.0.1:0/capsa", TlsFiles())).level is Level.OK


async def test_a_taken_port_is_found() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"tcp://127.0.0.1:{taken.getsockname()[1]}"
        finding = await check_port(address, TlsFiles())
    assert finding.message == f"The node cannot listen on {address}: Address already in use."
