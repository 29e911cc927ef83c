"""The systems that are compared, each with four nodes that all keep a copy, and one empty bucket."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from benchmarks.network import HOLDERS, meet, members
from benchmarks.peers import garage, seaweedfs
from benchmarks.peers.daemons import daemons, free_ports
from benchmarks.processes import HERE, Cpu, FailedError, Home, Node, Place, node
from benchmarks.s3_servers.client import BUCKET, S3, Api, Endpoint, connect
from capsa.api.web.endpoint import read_token, saved_address


@dataclass(frozen=True)
class System:
    """An endpoint, what all processes behind it have used, and the node that answers if it is capsa's."""

    name: str
    endpoint: Endpoint
    cpu: Callable[[], Cpu]
    node: Node | None = None


@contextmanager
def capsa(folder: Path, before: Path | None = None) -> Iterator[tuple[System, ...]]:
    """Give capsa's S3 and its HTTP API; of a program from `before`, only the latter."""
    folder.mkdir()
    place = HERE if before is None else Place(program=(str(before),))
    first = Home("home", folder / "home", place)
    first.run("--quiet", "init", "--no-passphrase")
    options = ("--http", "127.0.0.1:0", *(() if before else ("--s3", "127.0.0.1:0")))
    with node(first, *options) as home, members(first, HOLDERS, place) as holders:
        meet(nodes := (home, *holders))

        def cpu() -> Cpu:
            return sum((one.cpu for one in nodes), Cpu())

        api = Api(urlsplit(saved_address(first.root)).netloc, read_token(first.root))
        if before is not None:
            yield (System("HTTP before", api, cpu, home),)
            return
        key = first.ask("access", "add", "bench", "--folder", BUCKET, "--can", "read,add,delete")
        s3 = S3(urlsplit(key["s3"]).netloc, key["id"], key["secret"])
        asyncio.run(_make_bucket(s3))
        yield System("capsa", s3, cpu, home), System("HTTP", api, cpu, home)


@contextmanager
def of_garage(folder: Path, tools: Path) -> Iterator[tuple[System, ...]]:
    folder.mkdir()
    program = garage.GARAGE.obtain(tools)
    with daemons(folder) as running:
        hosts, key = garage.start_cluster(program, folder, running, gateway=False)
        yield (System("Garage", S3(hosts[0], *key), lambda: running.cpu),)


@contextmanager
def of_seaweedfs(folder: Path, tools: Path) -> Iterator[tuple[System, ...]]:
    folder.mkdir()
    program, (port, grpc) = seaweedfs.SEAWEEDFS.obtain(tools), free_ports(2)
    s3 = S3(f"127.0.0.1:{port}", "bench", "not-a-secret")
    identity = {"name": s3.id, "credentials": [{"accessKey": s3.id, "secretKey": s3.secret}], "actions": ["Admin"]}
    (settings := folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    with daemons(folder) as running:
        filer = seaweedfs.start_cluster(program, folder, running, fsync=True)[1]
        options = (f"-port={port}", f"-port.grpc={grpc}", "-port.iceberg=0", f"-localSocket={folder / 's3.sock'}")
        running.start(
            "s3", (program.path, "s3", "-ip.bind=127.0.0.1", f"-filer={filer}", f"-config={settings}", *options)
        )
        running.wait(lambda: _succeeds(s3))
        yield (System("SeaweedFS", s3, lambda: running.cpu),)


def _succeeds(s3: S3) -> bool:
    try:
        asyncio.run(_make_bucket(s3))
    except (OSError, FailedError):
        return False
    return True


async def _make_bucket(s3: S3) -> None:
    async with connect(s3) as line:
        await line.ask("PUT", "")
