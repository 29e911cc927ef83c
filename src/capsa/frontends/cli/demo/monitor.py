"""The live display of `capsa demo`, which shows each node's stored bytes and transfer rates."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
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
from capsa.suppression import suppress_and_log

_NODES_MAX: Final = 8
_POLL_SECONDS: Final = 0.2
_TIMEOUT_SECONDS: Final = 1.0
_WINDOW_SECONDS: Final = 1.0


class NodeRow(Struct, frozen=True):
    """The state of one node in the demo's live display. Sizes are in bytes, and rates in bytes per second."""

    alive: bool = True
    stored: int = 0
    """The bytes that the node has stored on its disk, for its owner or for others."""
    fetched: int = 0
    """The bytes that the node has downloaded from other nodes in order to read a file."""
    receiving: float = 0.0
    sending: float = 0.0


def node_lines(nodes: Mapping[str, NodeRow], size: int, width: int, style: Style) -> list[str]:
    """Format a progress bar for each node. `size` is the demo file's size in bytes, which fills a bar."""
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
    """A live terminal display of the demo's nodes. A separate thread polls each node's transfer statistics."""

    def __init__(self, terminal: Terminal | None, size: int) -> None:
        """Create the display. `size` is the demo file's size in bytes. Without a terminal, nothing is drawn."""
        self._region = Region(terminal) if terminal is not None else None
        self._size = size
        self._nodes: dict[str, NodeRow] = {}
        self._lock = threading.Lock()
        self._over = threading.Event()
        self._pool = ThreadPoolExecutor(_NODES_MAX)
        self._watches: list[Future[None]] = []

    def add(self, name: str, home: Path) -> None:
        """Add a running node to the display, and start polling it. `home` is the node's data directory."""
        if self._region is not None:
            self._watches.append(self._pool.submit(lambda: asyncio.run(self._watch(name, DataDirectory.open(home)))))

    def mark_killed(self, name: str) -> None:
        """Draw a node as killed."""
        self._note(name, alive=False)

    def above(self, say: Callable[[], None]) -> None:
        """Erase the live display, call a function that prints text, and redraw the display below that text."""
        with self._lock:
            if self._region is not None:
                self._region.erase()
            say()
            self._draw()

    @contextmanager
    def drawn(self) -> Iterator[None]:
        """Keep the live display running within the block; afterwards, stop polling the nodes and erase the display."""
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
        """Poll a node's transfer statistics until the display ends. An unresponsive node keeps its last values."""
        receiving, sending = Meter(window=_WINDOW_SECONDS), Meter(window=_WINDOW_SECONDS)
        link = link_to_node(home)
        try:
            while not self._over.is_set():
                with suppress_and_log(
                    CapsaError, OSError, TimeoutError, reason="The display keeps the node's last values."
                ):
                    async with asyncio.timeout(_TIMEOUT_SECONDS):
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
        """Redraw the live display. The caller must hold the lock."""
        if self._region is not None and self._nodes:
            nodes = dict(sorted(self._nodes.items()))
            self._region.draw(["", *node_lines(nodes, self._size, self._region.room()[0], self._region.style)])
