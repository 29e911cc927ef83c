"""Where a node answers HTTP, and how its home's commands find it there."""

from __future__ import annotations

import asyncio
import errno
from pathlib import Path

import pytest

import capsa
from capsa.api.web import endpoint
from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.net.certificates import make_certificate


@pytest.mark.steady
def test_a_home_takes_the_same_port_again(tmp_path: Path) -> None:
    home = tmp_path / "ann"
    capsa.create_home(home, copies=0)
    with NodeProcess.started(home, "--listen", "none", "--http", "127.0.0.1:0") as node:
        first = str(node.http)
    listener, url = endpoint.listen_for_http(home, None)
    listener.close()
    assert url == first


def test_a_node_without_a_page_leaves_no_address(tmp_path: Path) -> None:
    """Else `capsa web` would show the token to a program that answers there now."""
    home = tmp_path / "ann"
    capsa.create_home(home, copies=0)
    endpoint.save_address(home, "http://127.0.0.1:4748")
    told: list[str] = []

    async def look(client: capsa.AsyncClient) -> None:
        told.append((home / "http.address").read_text())
        raise InterruptedError

    with pytest.raises(InterruptedError):
        asyncio.run(capsa.run_node(home, frontends=[look], listen=[]))
    assert told == [""]


@pytest.mark.full
def test_the_page_is_opened_over_tls_whatever_the_certificate_names(tmp_path: Path) -> None:
    home = tmp_path / "ann"
    capsa.create_home(home, copies=0)
    certificate = make_certificate(tmp_path, "192.0.2.1").certificate
    (home / "capsa.toml").write_text(f'tls_certificate = "{certificate}"\n')
    with NodeProcess.started(home, "--listen", "none", "--http", "https://127.0.0.1:0") as node:
        assert run_well(home, "web", "--no-open").last["url"].startswith(f"{node.http}/login?code=")


def test_an_address_that_cannot_be_written_down_is_forgotten(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Else commands would show the token to a program that answers at the old one."""
    endpoint.save_address(tmp_path, "http://127.0.0.1:4748")

    def full(path: Path, data: bytes) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(endpoint, "write_file", full)
    endpoint.save_address(tmp_path, "http://127.0.0.1:4749")
    assert not (tmp_path / "http.address").exists()
