"""Tahoe-LAFS: an introducer, four storage servers of which the first also puts, and a client that fetches."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from urllib.parse import quote

from benchmarks.ground import files_of
from benchmarks.peers import over_http
from benchmarks.peers.daemons import Daemons, daemons, free_ports
from benchmarks.peers.peer import COPIES, Facts, Peer
from benchmarks.peers.tools import Tools
from benchmarks.processes import Cpu, Finished

_VERSION = "1.20.0"
_SHARES = ("--shares-needed=1", f"--shares-happy={COPIES}", f"--shares-total={COPIES}")
_WEB = "--webport=tcp:0:interface=127.0.0.1"


@dataclass(frozen=True, slots=True)
class _Grid:
    daemons: Daemons
    putting: str
    fetching: str
    """Where those two nodes take requests; URLs that end with a slash."""

    @property
    def cpu(self) -> Cpu:
        return self.daemons.cpu

    def put(self, source: Path) -> Finished:
        return over_http.put(dict.fromkeys(files_of(source), f"{self.putting}uri"))

    def get(self, put: Finished, target: Path) -> Finished:
        return self._get(put, target)

    def get_range(self, put: Finished, start: int, stop: int, target: Path) -> Finished:
        return self._get(put, target, start, stop)

    def _get(self, put: Finished, target: Path, *part: int) -> Finished:
        caps = over_http.places(put, target)
        return over_http.get({path: f"{self.fetching}uri/{quote(cap, safe='')}" for path, cap in caps.items()}, *part)


@contextmanager
def _run(tools: Tools, folder: Path) -> Iterator[_Grid]:
    with daemons(folder) as running:

        def start(name: str) -> Path:
            running.start(name, (tools.program("tahoe"), "run", "--allow-stdin-close", folder / name))
            return folder / name

        introducer_port, *ports = free_ports(1 + COPIES)
        tools.run("tahoe", "create-introducer", *_listening(introducer_port), folder / "introducer")
        furl = start("introducer") / "private" / "introducer.furl"
        running.wait(furl.exists)
        known = f"--introducer={furl.read_text().strip()}"
        servers = []
        for number, port in enumerate(ports, 1):
            options = (known, _WEB, *_SHARES, *_listening(port))
            tools.run("tahoe", "create-node", *options, folder / f"server{number}")
            servers.append(start(f"server{number}"))
        tools.run("tahoe", "create-client", known, _WEB, *_SHARES, folder / "client")
        urls = []
        for node in (servers[0], start("client")):
            running.wait((node / "node.url").exists)
            urls.append((node / "node.url").read_text().strip())
            running.wait(partial(_sees_all, urls[-1]))
        yield _Grid(running, *urls)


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
        version=_VERSION,
        copies=COPIES,
        encrypted=True,
        synced="no",
        settings=(
            "four storage servers, of four shares one is needed; the first server puts, a client that keeps nothing"
            " fetches; over HTTP"
        ),
    ),
    requirement=f"tahoe-lafs=={_VERSION}",
    run=_run,
)
