"""Garage and SeaweedFS, each as one server on loopback with one bucket. Run them in a network namespace."""

from __future__ import annotations

import json
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from benchmarks.peers import garage, seaweedfs
from benchmarks.peers.daemons import Daemons, daemons, free_ports
from benchmarks.peers.tools import Program

BUCKET = "pool"
KEY_ID, SECRET = "GK" + "0d" * 12, "5e" * 32
"""Dummies, in the form that Garage asks for."""
SERVERS = {"garage": garage.GARAGE, "seaweedfs": seaweedfs.SEAWEEDFS}
_TOOLS = Path(__file__).parents[2] / "build" / "tools"


@dataclass(frozen=True)
class Server:
    """A running server."""

    endpoint: str
    region: str
    running: Daemons

    def client(self) -> Any:
        """Return boto3's client of it."""
        import boto3

        keys = {"aws_access_key_id": KEY_ID, "aws_secret_access_key": SECRET}
        return boto3.client("s3", self.region, endpoint_url=self.endpoint, **keys)


def obtain(name: str) -> Program:
    """Find a server's program, or install it; that needs the network."""
    return SERVERS[name].obtain(_TOOLS / name)


@contextmanager
def serving(program: Program, folder: Path) -> Iterator[Server]:
    """Run a server with its data in a new folder."""
    folder.mkdir()
    with daemons(folder) as running:
        yield (_start_garage if program.path.name == "garage" else _start_seaweedfs)(program, folder, running)


def _start_garage(program: Program, folder: Path, running: Daemons) -> Server:
    rpc, s3, admin = free_ports(3)
    path = folder / "garage.toml"
    path.write_text(garage.configuration(folder, SECRET, rpc, s3, admin, copies=1, region="garage"))
    running.start("garage", (program.path, "--config", path, "server"))
    running.wait(lambda: _listens(rpc) and _listens(s3))
    run = partial(program.run, "--config", path)
    run("layout", "assign", "--zone=one", "--capacity=1TB", run("node", "id", "--quiet").partition("@")[0])
    run("layout", "apply", "--version=1")
    run("key", "import", "--yes", KEY_ID, SECRET)
    run("bucket", "create", BUCKET)
    run("bucket", "allow", "--read", "--write", f"--key={KEY_ID}", BUCKET)
    return Server(f"http://127.0.0.1:{s3}", "garage", running)


def _start_seaweedfs(program: Program, folder: Path, running: Daemons) -> Server:
    names = [f"{part}.port{kind}" for part in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]
    ports = dict(zip(names, free_ports(len(names)), strict=True))
    identity = {"name": "one", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}], "actions": ["Admin"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    options = {"dir": folder, "ip": "127.0.0.1", "s3.config": folder / "s3.json", "s3.port.iceberg": 0, **ports}
    options |= {"master.telemetry": "false", "master.peers": "none", "volume.max": 100}
    running.start("seaweedfs", (program.path, "server", "-s3", *(f"-{name}={one}" for name, one in options.items())))
    running.wait(partial(_listens, ports["s3.port"]))
    server = Server(f"http://127.0.0.1:{ports['s3.port']}", "us-east-1", running)
    server.client().create_bucket(Bucket=BUCKET)
    return server


def _listens(port: int) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False
