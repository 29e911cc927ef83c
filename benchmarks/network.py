"""Nodes on this machine, and commands to them: one puts, some of other owners hold, and one keeps nothing."""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.processes import HERE, Cpu, FailedError, Finished, Home, Node, Place, node, run
from capsa.api.home.connection import connect_running_node
from capsa.api.home.node_status import ask_status

HOLDERS = 3
"""On how many nodes beside its home a file is durable, and how many there are unless somebody asks for more."""
THROUGH_CLIENT = (sys.executable, "-m", "benchmarks.through_client")
"""The words that start it; more follow."""
IDLE_SECONDS = 2.0
"""How long nodes that have met are left alone before they are measured."""
_MEET_SECONDS = 30.0
_LOOK_SECONDS = 0.2


@dataclass(frozen=True, slots=True)
class Network:
    """The nodes that run, and the largest resident size of any of them when all had met and did nothing.

    `fetcher` is a new device of the owner whose files are put at `home`.
    """

    home: Node
    holders: tuple[Node, ...]
    fetcher: Node
    idle_bytes: int

    @property
    def nodes(self) -> tuple[Node, ...]:
        """All of them."""
        return (self.home, *self.holders, self.fetcher)

    @property
    def cpu(self) -> Cpu:
        """What all of them have used so far."""
        return sum((node.cpu for node in self.nodes), Cpu())

    def put(self, *sources: str | Path, copies: int = HOLDERS) -> Finished:
        """Put files by one command, which prints a line for each; `FailedError` unless all come to all copies."""
        done = self.home.home.run("put", "--copies", str(copies), *sources)
        for line in done.lines:
            check_durable(line, copies)
        return done

    def get(self, cap: str, target: Path) -> Finished:
        """Fetch a file from peers by its cap, by one command."""
        (cap_file := target.with_name(f"{target.name}.cap")).write_text(cap)
        return self.fetcher.home.run("get", "--cap-file", cap_file, "-o", target)

    def get_range(self, cap: str, start: int, stop: int, target: Path, times: int = 1) -> Finished:
        """Fetch some bytes out of the middle of a file from peers, so many times by one process."""
        words = (*THROUGH_CLIENT, "range", self.fetcher.home.root, str(start), str(stop), str(times), target)
        return run(words, said=cap.encode())

    def get_folder(self, path: str, target: Path) -> Finished:
        """Fetch all that lies under a key from peers, to a folder of its name in `target`."""
        return self.fetcher.home.run("get", "-r", path, "-o", target)

    def check_fetcher_keeps_nothing(self, pages: int = 0) -> None:
        """`FailedError` unless the fetching node's store is empty, so that whatever it read came from peers.

        `pages` are those of the catalog that it may have kept at most, where it looked for files by their keys.
        """
        blocks = asyncio.run(_count_blocks(self.fetcher.home.root))
        if blocks > pages:
            raise FailedError(f"The node that fetches holds {blocks} blocks itself.")


async def _count_blocks(home: Path) -> int:
    """Ask the node itself: `capsa status` would fetch and keep the catalog's pages, to see whether they can be had."""
    async with connect_running_node(home) as connection:
        return (await ask_status(connection.link)).blocks


def check_durable(line: Mapping[str, Any], copies: int = HOLDERS) -> None:
    """`FailedError` unless a put tells in that line that a file came to all its copies."""
    told = line.get("copies", {})
    if (told.get("durable"), told.get("wanted")) != (copies + 1, copies + 1):
        raise FailedError(f"A put came to copies {told}: {line}")


@contextmanager
def network(
    folder: Path, holders: int = HOLDERS, *, home_at: Place = HERE, others_at: Place = HERE, module: str = "capsa"
) -> Iterator[Network]:
    """Make homes in `folder` and run their nodes until the context is left; all know each other when it begins.

    Another `module` may be run in place of capsa.
    """
    with ExitStack() as stack:
        home = stack.enter_context(founder(folder, home_at, module))
        holding = stack.enter_context(members(home.home, holders, others_at, module))
        fetcher = stack.enter_context(new_device(home.home, others_at, module))
        nodes = (home, *holding, fetcher)
        meet(nodes)
        time.sleep(IDLE_SECONDS)
        yield Network(home, holding, fetcher, max(one.resident_bytes for one in nodes))


def founder(folder: Path, place: Place, module: str = "capsa") -> AbstractContextManager[Node]:
    """Start a network with a home in `folder`, and run its node."""
    first = Home("home", folder / "home", place)
    first.run("--quiet", "init", "--no-passphrase")
    return node(first, module=module)


@contextmanager
def members(first: Home, count: int, place: Place, module: str = "capsa") -> Iterator[tuple[Node, ...]]:
    """Invite `count` other owners, with homes beside the `first`, and run their nodes."""
    with ExitStack() as stack:

        def join(name: str) -> Node:
            joining = Home(name, first.root.with_name(name), place)
            joining.run("--quiet", "join", str(first.ask("--quiet", "invite")["invite"]), "--no-passphrase")
            return stack.enter_context(node(joining, module=module))

        yield tuple(join(f"holder{number}") for number in range(1, count + 1))


def new_device(first: Home, place: Place, module: str = "capsa") -> AbstractContextManager[Node]:
    """Recover the owner of the `first` home in a new one beside it, and run a node there that stores nothing."""
    first.run("kit", "--no-passphrase", "-o", kit := first.root.with_name("kit.txt"))
    device = Home("fetcher", first.root.with_name("fetcher"), place)
    device.run("--quiet", "recover", "--kit", kit, "--no-passphrase")
    return node(device, "--capacity", "0", module=module)


def meet(nodes: tuple[Node, ...]) -> None:
    """Wait until all nodes see each other alive; `FailedError` if they do not."""
    give_up = time.monotonic() + _MEET_SECONDS
    for one in nodes:
        while sum(line["state"] == "alive" for line in one.home.ask("peers")["nodes"]) < len(nodes):
            if time.monotonic() >= give_up:
                raise FailedError(f"Node {one.home.name} does not see all the others alive.")
            time.sleep(_LOOK_SECONDS)
