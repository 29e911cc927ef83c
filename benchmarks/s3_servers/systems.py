"""The systems that are compared, each with four nodes that all keep a copy, and one empty bucket."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from benchmarks.network import HOLDERS, meet, members
from benchmarks.peers import garage, seaweedfs
from benchmarks.peers.daemons import daemons, free_ports
from benchmarks.processes import HERE, FailedError, Home, Node, cpu_seconds_of, node
from benchmarks.s3_servers.client import S3, Api, Endpoint, connect
from benchmarks.storage_cluster import make_bucket, s3_of
from capsa.api.web.endpoint import read_token, saved_address


@dataclass(frozen=True)
class System:
    """Running servers, as a client sees them."""

    name: str
    endpoints: Sequence[Endpoint]
    """The node that gets the requests, followed by other nodes that serve the same bucket."""
    pids: Callable[[], Iterable[int]]
    """Returns the ids of all server processes."""
    node: Node | None = None
    """The node behind the first endpoint, if it is capsa's."""

    @property
    def endpoint(self) -> Endpoint:
        """The node that gets the requests."""
        return self.endpoints[0]

    def cpu_seconds(self) -> float:
        """Return what all server processes have used so far."""
        return cpu_seconds_of(self.pids())


@contextmanager
def capsa(folder: Path) -> Iterator[tuple[System, ...]]:
    """Run an owner's node and three holders, and yield their S3 server and their HTTP API."""
    folder.mkdir()
    first = Home("home", folder / "home")
    first.run("--quiet", "init", "--no-passphrase")
    with node(first, "--http", "127.0.0.1:0", "--s3", "127.0.0.1:0") as home, members(first, HOLDERS, HERE) as holders:
        meet(nodes := (home, *holders))
        pids = [one.pid for one in nodes]
        api = Api(urlsplit(saved_address(first.root)).netloc, read_token(first.root))
        s3 = s3_of(home)
        asyncio.run(make_bucket(s3))
        yield System("capsa", [s3], pids.copy, home), System("HTTP", [api], pids.copy, home)


@contextmanager
def of_garage(folder: Path, tools: Path) -> Iterator[tuple[System, ...]]:
    """Run four storage nodes of Garage, which all serve S3."""
    folder.mkdir()
    program = garage.GARAGE.obtain(tools / garage.GARAGE.facts.name)
    with daemons(folder) as running:
        hosts, key = garage.start_cluster(program, folder, running, gateway=False)
        yield (System("Garage", [S3(host, *key) for host in hosts], running.pids),)


@contextmanager
def of_seaweedfs(folder: Path, tools: Path) -> Iterator[tuple[System, ...]]:
    """Run SeaweedFS with four volume servers, one filer and two S3 gateways."""
    folder.mkdir()
    program = seaweedfs.SEAWEEDFS.obtain(tools / seaweedfs.SEAWEEDFS.facts.name)
    key_id = "bench"
    secret = "not-a-secret"
    identity = {"name": key_id, "credentials": [{"accessKey": key_id, "secretKey": secret}], "actions": ["Admin"]}
    settings = folder / "s3.json"
    settings.write_text(json.dumps({"identities": [identity]}))
    with daemons(folder) as running:
        _, filer = seaweedfs.start_cluster(program, folder, running, fsync=True)

        def start_gateway(name: str) -> S3:
            port, grpc = free_ports(2)
            listening = ("-ip.bind=127.0.0.1", f"-port={port}", f"-port.grpc={grpc}", "-port.iceberg=0")
            options = (f"-filer={filer}", f"-config={settings}", f"-localSocket={folder / name}.sock")
            running.start(name, (program.path, "s3", *listening, *options))
            return S3(f"127.0.0.1:{port}", key_id, secret)

        gateways = [start_gateway("gateway1"), start_gateway("gateway2")]
        running.wait(lambda: _succeeds(gateways[0], "PUT"))
        running.wait(lambda: _succeeds(gateways[1], "HEAD"))
        yield (System("SeaweedFS", gateways, running.pids),)


def _succeeds(s3: S3, method: str) -> bool:
    """Whether a request for the bucket succeeds."""

    async def ask() -> None:
        async with connect(s3) as line:
            await line.ask(method, "")

    try:
        asyncio.run(ask())
    except OSError, FailedError:
        return False
    return True
