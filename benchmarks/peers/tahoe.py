"""Tahoe-LAFS: an introducer, four storage servers of which the first also puts, and a client that fetches."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from urllib.parse import quote

from benchmarks.peers import over_http
from benchmarks.peers.daemons import daemons, free_ports
from benchmarks.peers.http_store import HttpStore
from benchmarks.peers.peer import COPIES, Facts, Peer
from benchmarks.peers.tools import Package, Program, from_pypi
from benchmarks.processes import FailedError

_SHARES = ("--shares-needed=1", f"--shares-happy={COPIES}", f"--shares-total={COPIES}")
_WEB = "--webport=tcp:0:interface=127.0.0.1"


@contextmanager
def _run(tahoe: Program, folder: Path) -> Iterator[HttpStore]:
    if [name for _, name in socket.if_nameindex()] != ["lo"]:
        raise FailedError("Its log port always listens on all interfaces. Run it in `unshare --net`: see the README.")
    with daemons(folder) as running:

        def start(name: str) -> Path:
            running.start(name, (tahoe.path, "run", "--allow-stdin-close", folder / name))
            return folder / name

        introducer_port, *ports = free_ports(1 + COPIES)
        tahoe.run("create-introducer", *_listening(introducer_port), folder / "introducer")
        furl = start("introducer") / "private" / "introducer.furl"
        running.wait(furl.exists)
        known = f"--introducer={furl.read_text().strip()}"
        servers = []
        for number, port in enumerate(ports, 1):
            options = (known, _WEB, *_SHARES, *_listening(port))
            tahoe.run("create-node", *options, folder / f"server{number}")
            servers.append(start(f"server{number}"))
        tahoe.run("create-client", known, _WEB, *_SHARES, folder / "client")
        urls = []
        for node in (servers[0], start("client")):
            running.wait((node / "node.url").exists)
            urls.append((node / "node.url").read_text().strip())
            running.wait(partial(_sees_all, urls[-1]))
        putting, fetching = urls
        yield HttpStore(running, lambda _: f"{putting}uri", lambda _, cap: f"{fetching}uri/{quote(cap, safe='')}")


def _listening(port: int) -> tuple[str, str]:
    return f"--port=tcp:{port}:interface=127.0.0.1", f"--location=tcp:127.0.0.1:{port}"


def _sees_all(url: str) -> bool:
    """Whether a node is connected to all storage servers."""
    servers = (over_http.ask(f"{url}?t=json") or {"servers": []})["servers"]
    connected = [server for server in servers if server["connection_status"].lower().startswith("connected")]
    return len(connected) == COPIES


TAHOE = Peer(
    facts=Facts(
        name="Tahoe-LAFS",
        copies=COPIES,
        encrypted=True,
        synced="no",
        settings=(
            "four storage servers, of four shares one is needed; the first server puts, a client that keeps nothing"
            " fetches; over HTTP"
        ),
    ),
    obtain=Package("tahoe-lafs", "1.20.0", "tahoe", from_pypi).obtain,
    run=_run,
)
