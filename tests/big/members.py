"""Owners with one machine each: their nodes are real processes on real TCP, which leave and come back."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from capsa.frontends.cli.demo.processes import NodeProcess, run, run_well
from tests.homes import stop_all

CAPACITY = "100GB"
_GIVE_UP_SECONDS = 1800.0


class Members:
    """A network in a folder, in which each node has the same `settings`, as lines of capsa.toml."""

    def __init__(self, folder: Path, settings: str) -> None:
        self._folder = folder
        self._settings = settings
        self._modules: dict[str, str] = {}
        self.nodes: dict[str, NodeProcess] = {}

    def root(self, name: str) -> Path:
        return self._folder / name

    def make(self, names: Sequence[str], *options: str) -> None:
        """Let the first found a network, with these options of `init`, and the others join; wait until all met."""
        first, *others = names
        run_well(self.root(first), "init", "--name", first, *options)
        self.start(first, "--capacity", CAPACITY)
        for name in others:
            self.join(name, host=first)
        self.meet()

    def join(self, name: str, *, host: str, capacity: str = CAPACITY, module: str = "capsa") -> None:
        """Let somebody in by an invite of `host`, and start a node there, or a `module` that behaves otherwise."""
        invite = run_well(self.root(host), "invite").last["invite"]
        run_well(self.root(name), "join", "--name", name, stdin=invite.encode())
        self._modules[name] = module
        self.start(name, "--capacity", capacity)

    def start(self, name: str, *options: str) -> None:
        """Start a node, where it was before; options are remembered."""
        settings = self.root(name) / "capsa.toml"
        if not settings.exists():
            settings.write_text(f'listen = ["tcp://127.0.0.1:0"]\n{self._settings}')
        self.nodes[name] = NodeProcess.started(self.root(name), *options, module=self._modules.get(name, "capsa"))

    def stop(self, name: str) -> None:
        self.nodes.pop(name).stop()

    def restart(self, name: str, *options: str) -> None:
        self.stop(name)
        self.start(name, *options)

    def lose(self, name: str) -> int:
        """A machine burns; how many bytes of blocks were on it."""
        lost = self.stored(name)
        self.nodes.pop(name).kill()
        shutil.rmtree(self.root(name))
        return lost

    def meet(self) -> None:
        """Wait until all see each other alive."""
        for name in self.nodes:
            self.wait(name, "peers", lambda told: _alive(told) == len(self.nodes))

    def ask(self, name: str, *words: str) -> dict[str, Any]:
        """Return the last document of a command that must succeed."""
        return run_well(self.root(name), *words, timeout=_GIVE_UP_SECONDS).last

    def wait(self, name: str, question: str, holds: Callable[[dict[str, Any]], object]) -> dict[str, Any]:
        """Ask a home until the answer is as wanted, whatever the exit code, and return it."""
        give_up = time.monotonic() + _GIVE_UP_SECONDS
        while not holds(told := run(self.root(name), *question.split()).last):
            assert time.monotonic() < give_up, f"{question} of {name} still says {told}"
        return told

    def wait_stored(self, size: int) -> None:
        """Wait until the machines that are left have so many bytes of blocks."""
        give_up = time.monotonic() + _GIVE_UP_SECONDS
        while (stored := self.stored()) < size:
            assert time.monotonic() < give_up, f"{stored} of {size} bytes are there"

    def stored(self, *names: str) -> int:
        """Bytes of blocks on these machines; on all that are left, if none is named."""
        return sum(int(self.ask(name, "status")["bytes"]) for name in names or self.nodes)


def _alive(told: dict[str, Any]) -> int:
    return sum(line["state"] == "alive" for line in told["nodes"])


@contextmanager
def members(folder: Path, settings: str) -> Iterator[Members]:
    """A network without members yet, whose nodes end with the context."""
    network = Members(folder, settings)
    try:
        yield network
    finally:
        stop_all(list(network.nodes.values()))


def sent() -> int:
    """Bytes that went over the loopback device so far."""
    [line] = [line for line in Path("/proc/net/dev").read_text().splitlines() if line.strip().startswith("lo:")]
    return int(line.split()[1])
