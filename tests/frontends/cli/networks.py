"""Networks of real processes."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.inprocess import run_well
from tests.homes import stop_all

PATIENCE_SECONDS = 60.0
OTHERS = ("ben", "cleo", "eve")


@dataclass(frozen=True)
class Network:
    """Ann founded it and wants two copies besides her own; Ben and Cleo keep them; Eve keeps nothing."""

    folder: Path
    nodes: dict[str, NodeProcess]

    def home(self, name: str) -> Path:
        return self.folder / name

    @property
    def ann(self) -> Path:
        return self.home("ann")


@contextmanager
def running_network(folder: Path, capacity: str = "1GB") -> Iterator[Network]:
    """Four nodes that know each other, and what each but Eve's keeps for others at most."""
    network = Network(folder, {})
    try:
        run_well(network.ann, "init", "--name", "Ann", "--copies", "2")
        network.nodes["ann"] = start(network.ann, capacity=capacity)

        for name in OTHERS:
            invite = run_well(network.ann, "invite").last["invite"]
            run_well(network.home(name), "join", "--name", name.title(), stdin=invite.encode())
            network.nodes[name] = start(network.home(name), capacity="0" if name == "eve" else capacity)
        for name in network.nodes:
            until_alive(network.home(name), len(network.nodes))
        yield network
    finally:
        stop_all(list(network.nodes.values()))


def start(home: Path, *options: str, capacity: str = "1GB", listen: str = "tcp://127.0.0.1:0") -> NodeProcess:
    """A node that is ready, and knows its own address: invites name it."""
    offer = () if "--capacity" in options else ("--capacity", capacity)
    node = NodeProcess.started(home, "--listen", listen, *offer, *options)
    try:
        until_alive(home, 1)
    except BaseException:
        node.kill()
        raise
    return node


def until(condition: Callable[[], bool]) -> None:
    """Ask again and again for what must come, however busy the machine is."""
    give_up = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < give_up, "it does not come"
        time.sleep(0.05)


def until_alive(home: Path, count: int) -> None:
    """Ask a home's node who is there, until it knows `count` nodes."""
    until(lambda: sum(line["state"] == "alive" for line in run_well(home, "peers").last["nodes"]) >= count)
