"""The four nodes of `capsa cluster start`, as servers with a quorum that all keep a copy. Two of them serve S3."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from benchmarks.peers.daemons import free_ports
from benchmarks.processes import HERE, Home, Node, Place, run
from benchmarks.s3_servers.systems import System
from benchmarks.storage_cluster import SERVER_SETTINGS, make_bucket, s3_of

_SERVING = ("1", "3")
"""The names of the nodes that serve S3. Both belong to one owner."""
_PYTHON_CLIENT = Path(__file__).with_name("python_client.py")


class Lab:
    """A local cluster of this checkout's capsa, or of the capsa whose `program` is given."""

    def __init__(self, folder: Path, program: Path | None) -> None:
        self._folder = folder / "lab"
        self._place = HERE if program is None else Place(program=(str(program),))
        self._python = sys.executable if program is None else program.with_name("python")
        self.nodes: list[Node] = []

    def start(self) -> None:
        """Create the cluster if necessary, and start the nodes that do not run."""
        answer = self._run_cluster_command("start")
        self.nodes = [Node(self._home(one["name"]), one["pid"], ready_seconds=0.0) for one in answer["nodes"]]

    def stop(self, *names: str) -> None:
        """Stop the nodes with these names, or all nodes."""
        self._run_cluster_command("stop", *names)

    def serve_s3(self, name: str) -> System:
        """Restart all nodes as servers, two of them with S3, and create the bucket."""
        self.stop()
        for node in self.nodes:
            self._add_settings(node.home.name, SERVER_SETTINGS)
        for node_name, port in zip(_SERVING, free_ports(len(_SERVING)), strict=True):
            self._add_settings(node_name, f's3 = "127.0.0.1:{port}"\n')
        self.start()
        endpoints = [s3_of(node) for node in self.nodes if node.home.name in _SERVING]
        asyncio.run(make_bucket(endpoints[0]))
        return System(name, endpoints, self.pids)

    def pids(self) -> list[int]:
        """Return the process ids of the nodes."""
        return [node.pid for node in self.nodes]

    def run_python_client(self, *arguments: object) -> list[dict[str, Any]]:
        """Run `python_client.py` for the first node, with the Python of that node's capsa, and return its lines."""
        words = (self._python, "-P", _PYTHON_CLIENT, self._folder / _SERVING[0], *arguments)
        return run([str(word) for word in words]).lines

    def _add_settings(self, name: str, lines: str) -> None:
        settings = self._folder / name / "capsa.toml"
        settings.write_text(lines + settings.read_text())

    def _run_cluster_command(self, *arguments: str) -> dict[str, Any]:
        program = self._place.program or (sys.executable, "-P", "-m", "capsa")
        return run((*program, "--json", "cluster", *arguments, "--dir", self._folder)).lines[-1]

    def _home(self, name: str) -> Home:
        return Home(name, self._folder / name, self._place)


@contextmanager
def lab(folder: Path, program: Path | None = None) -> Iterator[Lab]:
    """Run a new cluster until the context is left."""
    folder.mkdir()
    cluster = Lab(folder, program)
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.stop()
