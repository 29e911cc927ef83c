"""Networks of real processes, of a release and of today's code."""

from __future__ import annotations

import filecmp
import random
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess
from tests.homes import stop_all
from tests.releases.capsas import PREVIOUS, TODAY, Capsa, released, until

FILE_SIZE: Final = 2_500_000
"""Three chunks."""


@pytest.fixture(scope="module")
def old() -> Capsa:
    return released(PREVIOUS)


class Network:
    """Homes in one folder, each with the capsa that runs there, and their nodes."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.capsas: dict[str, Capsa] = {}
        self.nodes: dict[str, NodeProcess] = {}
        self.phrase = ""
        """The recovery words of the founder."""

    def ask(self, name: str, *words: str | Path, stdin: str = "") -> dict[str, Any]:
        """Return the last document of a command in a home."""
        return self.capsas[name].ask(self.folder / name, *words, stdin=stdin)

    def up(self, name: str) -> None:
        self.nodes[name] = self.capsas[name].up(self.folder / name)

    def stop(self, name: str) -> None:
        self.nodes.pop(name).stop()

    def upgrade(self, *names: str) -> None:
        """Stop these nodes, and then start them again with today's capsa."""
        for name in names:
            self.stop(name)
        for name in names:
            self.capsas[name] = TODAY
            self.up(name)

    def join(self, name: str, capsa: Capsa, *, host: str) -> None:
        """Let a new member in by an invite of `host`, and start its node."""
        self.capsas[name] = capsa
        self.ask(name, "join", "--name", name.title(), stdin=self.ask(host, "invite")["invite"])
        self.up(name)

    def meet(self) -> None:
        """Wait until every node sees all the others alive."""
        for name in self.nodes:
            until(partial(self._sees_all, name), f"{name} to see {list(self.nodes)}")

    def put(self, name: str, *words: str | Path) -> str:
        """Store a file in three copies; return its key."""
        stored = self.ask(name, "put", *words)
        assert stored["copies"]["durable"] == 3, f"{name}, by {self.capsas[name].name}: {stored}"
        return str(stored["key"])

    def lists(self, name: str, keys: set[str]) -> bool:
        """Whether these are the keys that a home lists."""
        return {line["key"] for line in self.capsas[name].run(self.folder / name, "ls").documents} == keys

    def has(self, name: str, key: str) -> bool:
        """Whether a home lists this key."""
        return any(line["key"] == key for line in self.capsas[name].run(self.folder / name, "ls").documents)

    def _sees_all(self, name: str) -> bool:
        nodes = self.ask(name, "peers")["nodes"]
        return sum(node["state"] == "alive" for node in nodes) == len(self.nodes)


@contextmanager
def mixed_network(folder: Path, one: Capsa, other: Capsa) -> Iterator[Network]:
    """Ann and Cleo run `one` capsa, and Ben the `other`: each has been invited by a node of the version it lacks."""
    network = Network(folder)
    try:
        network.capsas["ann"] = one
        network.phrase = network.ask("ann", "init", "--name", "Ann", "--copies", "2")["phrase"]
        network.up("ann")
        network.join("ben", other, host="ann")
        network.join("cleo", one, host="ben")
        network.meet()
        yield network
    finally:
        stop_all(list(network.nodes.values()))


def make_file(path: Path, seed: int, size: int = FILE_SIZE) -> Path:
    path.write_bytes(random.Random(seed).randbytes(size))
    return path


def same(network: Network, name: str, key: str, source: Path, *words: str) -> bool:
    """Whether a home gets a file bit for bit."""
    back = network.folder / "back"
    network.ask(name, "get", key, *words, "-o", back, "--force")
    return filecmp.cmp(source, back, shallow=False)
