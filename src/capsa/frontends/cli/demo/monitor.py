"""What `demo` draws below its steps: each node, what it has of the file, and how fast it receives and sends."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_status import ask_transfers
from capsa.api.home.running_node import link_to_node
from capsa.core.meters import Meter
from capsa.core.text.quantities import show_size
from capsa.errors import CapsaError
from capsa.frontends.cli.drawing.bars import bar_lines, show_rate
from capsa.frontends.cli.drawing.cells import cut
from capsa.frontends.cli.drawing.style import Column, Paint, Style
from capsa.frontends.cli.drawing.terminal import Region, Terminal

_NODES_MAX: Final = 8
_POLL_SECONDS: Final = 0.2
_PATIENCE_SECONDS: Final = 1.0
_WINDOW_SECONDS: Final = 1.0


class NodeRow(Struct, frozen=True):
    """One node as it is drawn; sizes are bytes, rates bytes a second."""

    alive: bool = True
    stored: int = 0
    """On its disk, for itself or for others."""
    fetched: int = 0
    """From other nodes, to read."""
    receiving: float = 0.0
    sending: float = 0.0


def node_lines(nodes: Mapping[str, NodeRow], size: int, width: int, style: Style) -> list[str]:
    """Return a line for each node; its bar is full when the node has as much as the file's `size` bytes."""
    states = nodes.values()
    bars = [
        (name, max(node.stored, node.fetched) / (size or 1), Paint.ACCENT if node.fetched > node.stored else Paint.GOOD)
        for name, node in nodes.items()
    ]
    columns = [
        Column([_amount(node) for node in states], dropped=1, width_min=len("99.9 MB fetched")),
        Column([_rate("in", node.receiving) for node in states], dropped=2, width_min=len("in 99.9 MB/s")),
        Column([_rate("out", node.sending) for node in states], dropped=2, width_min=len("out 99.9 MB/s")),
    ]
    return [
        line if node.alive else style.paint(cut(f" {name} was killed", width), Paint.BAD)
        for line, (name, node) in zip(bar_lines(bars, columns, width, style), nodes.items(), strict=True)
    ]


def _amount(node: NodeRow) -> str:
    if node.fetched > node.stored:
        return f"{show_size(node.fetched)} fetched"
    return f"{show_size(node.stored)} stored" if node.stored else ""


def _rate(direction: str, rate: float) -> str:
    return f"{direction} {show_rate(rate)}" if rate >= 1 else ""


class Monitor:
    """Draws the nodes that are added to it, each watched by a thread of its own."""

    def __init__(self, terminal: Terminal | None, size: int) -> None:
        """Without a terminal, nothing is drawn; `size` is the file's."""
        self._region = Region(terminal) if terminal is not None else None
        self._size = size
        self._nodes: dict[str, NodeRow] = {}
        self._lock = threading.Lock()
        self._over = threading.Event()
        self._pool = ThreadPoolExecutor(_NODES_MAX)
        self._watches: list[Future[None]] = []

    def add(self, name: str, home: Path) -> None:
        """Draw a running node."""
        if self._region is not None:
            self._watches.append(self._pool.submit(lambda: asyncio.run(self._watch(name, DataDirectory.open(home)))))

    def mark_killed(self, name: str) -> None:
        """Draw a node as killed."""
        self._note(name, alive=False)

    def above(self, say: Callable[[], None]) -> None:
        """Print something above the drawing."""
        with self._lock:
            if self._region is not None:
                self._region.erase()
            say()
            self._draw()

    @contextmanager
    def drawn(self) -> Iterator[None]:
        """Draw until the context is left; then remove the drawing."""
        with self._pool:
            try:
                yield
            finally:
                self._over.set()
                for watch in self._watches:
                    watch.result()
                if self._region is not None:
                    self._region.erase()

    async def _watch(self, name: str, home: DataDirectory) -> None:
        """Ask a node what it has, until the end. One that is busy or dead keeps its line."""
        receiving, sending = Meter(window=_WINDOW_SECONDS), Meter(window=_WINDOW_SECONDS)
        link = link_to_node(home)
        try:
            while not self._over.is_set():
                with suppress(CapsaError, OSError, TimeoutError):
                    async with asyncio.timeout(_PATIENCE_SECONDS):
                        lines = await ask_transfers(link)
                    others = [line for line in lines if line.node != home.node]
                    taken, fetched = sum(line.taken_size for line in others), sum(line.fetched_size for line in others)
                    receiving.note(time.monotonic(), taken + fetched)
                    sending.note(time.monotonic(), sum(line.copies_size + line.served_size for line in others))
                    own = sum(line.copies_size for line in lines if line.node == home.node)
                    rates = {"receiving": receiving.rate, "sending": sending.rate}
                    self._note(name, stored=taken + own, fetched=fetched, **rates)
                await asyncio.sleep(_POLL_SECONDS)
        finally:
            link.close()

    def _note(self, name: str, **changes: float) -> None:
        with self._lock:
            self._nodes[name] = replace(self._nodes.get(name, NodeRow()), **changes)
            self._draw()

    def _draw(self) -> None:
        """Draw, with the lock held."""
        if self._region is not None and self._nodes:
            nodes = dict(sorted(self._nodes.items()))
            self._region.draw(["", *node_lines(nodes, self._size, self._region.room()[0], self._region.style)])
