"""Kubo, the IPFS node: nodes that know only each other; one adds, three pin, and two fetch."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.peers import over_http
from benchmarks.peers.daemons import Daemons, daemons
from benchmarks.peers.peer import COPIES, Facts, Peer
from benchmarks.peers.timing import sync, timed
from benchmarks.peers.tools import Package, Program, from_conda_forge
from benchmarks.processes import Cpu, Finished

_PROFILE = "unixfs-v1-2025"
_LOOPBACK = "/ip4/127.0.0.1/tcp/0"
_OFF = {"Enabled": False}


@dataclass(frozen=True, slots=True)
class _Node:
    ipfs: Program
    repo: Path

    def run(self, *arguments: str | Path) -> str:
        return self.ipfs.run(f"--repo-dir={self.repo}", *arguments)


@dataclass(frozen=True, slots=True)
class _Nodes:
    daemons: Daemons
    pool: ThreadPoolExecutor
    holders: Sequence[_Node]
    fetcher: _Node
    gateway: str
    """Of another node than the fetcher, which would read a part from its cache."""

    @property
    def cpu(self) -> Cpu:
        return self.daemons.cpu

    def put(self, source: Path) -> Finished:
        def work() -> str:
            cid = self.holders[0].run("add", "--quieter", "--recursive", source)
            list(self.pool.map(lambda node: node.run("pin", "add", cid), self.holders[1:]))
            return cid

        return timed(work)

    def get(self, put: Finished, target: Path) -> Finished:
        def work() -> None:
            self.fetcher.run("get", "--progress=false", f"--output={target}", put.lines[-1]["result"])
            sync(target)

        return timed(work)

    def get_range(self, put: Finished, start: int, stop: int, target: Path) -> Finished:
        return over_http.get({target: f"{self.gateway}/ipfs/{put.lines[-1]['result']}"}, start, stop)


def configuration(initial: dict[str, Any]) -> dict[str, Any]:
    """Return a new repo's configuration, changed so that its node listens on loopback and dials only when told to."""
    return {
        **initial,
        "Addresses": {"Swarm": [_LOOPBACK], "API": _LOOPBACK, "Gateway": _LOOPBACK},
        "AutoConf": _OFF,
        "AutoNAT": {"ServiceMode": "disabled"},
        "AutoTLS": _OFF,
        "Bootstrap": [],
        "Discovery": {"MDNS": _OFF},
        "DNS": {},
        "Gateway": {"NoDNSLink": True},
        "HTTPRetrieval": _OFF,
        "Ipns": {},
        "Plugins": {"Plugins": {"telemetry": {"Disabled": True}}},
        "Provide": _OFF,
        "Routing": {"Type": "none"},
        "Swarm": {"DisableNatPortMap": True, "EnableHolePunching": False, "RelayClient": _OFF, "RelayService": _OFF},
        "Version": {"SwarmCheckEnabled": False},
    }


@contextmanager
def _run(ipfs: Program, folder: Path) -> Iterator[_Nodes]:
    # The daemons end first: that ends any command which a thread still waits for.
    with ThreadPoolExecutor(COPIES) as pool, daemons(folder) as running:
        nodes = [_Node(ipfs, folder / f"node{number}") for number in range(COPIES + 2)]
        *holders, fetcher, reader = nodes
        addresses: list[str] = []
        for node in nodes:
            node.run("init", f"--profile=test,autoconf-off,{_PROFILE}")
            settings = configuration(json.loads((node.repo / "config").read_text()))
            settings["Datastore"]["Spec"]["mounts"][0]["sync"] = node in holders
            (node.repo / "config").write_text(json.dumps(settings))
            running.start(node.repo.name, (ipfs.path, f"--repo-dir={node.repo}", "daemon"))
            running.wait((node.repo / "gateway").exists)
            if addresses:
                node.run("swarm", "connect", *addresses[:COPIES])
            addresses.append(node.run("id", "--format=<addrs>"))
        yield _Nodes(running, pool, holders, fetcher, (reader.repo / "gateway").read_text().strip())


KUBO = Peer(
    facts=Facts(
        name="Kubo",
        copies=COPIES,
        encrypted=False,
        synced="yes",
        settings=(
            "one node adds, then three pin, all with sync turned on; a fifth fetches, and caches the blocks; by its"
            " commands, small files as one folder; the gateway of a sixth reads the part; no DHT, and the recommended"
            f" profile {_PROFILE} (blocks of 1 MiB)"
        ),
    ),
    obtain=Package("kubo", "0.40.1", "ipfs", from_conda_forge).obtain,
    run=_run,
)
