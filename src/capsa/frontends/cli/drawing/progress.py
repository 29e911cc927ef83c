"""The live progress display of a command: bytes done, speed, time left, and a bar for each node.

The display is drawn on stderr if that is a terminal, and is erased when the command ends.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager
from typing import Final, Self

from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import NodeTransfers, PeerLine, ask_peers, ask_transfers
from capsa.core.ids import NodeId, format_id
from capsa.core.meters import Meter
from capsa.errors import CapsaError
from capsa.frontends.cli.drawing.bars import NodeShare, Transfer, transfer_lines
from capsa.frontends.cli.drawing.terminal import Region, Terminal
from capsa.frontends.cli.output import Screen, safe_line
from capsa.runtime import flat_task_group
from capsa.suppression import log_suppressed

_REDRAW_SECONDS: Final = 0.1
_POLL_SECONDS: Final = 0.2
_REAPPEAR_SECONDS: Final = 0.02
"""The delay before the progress display reappears after another line was printed.

It is shorter than the usual redraw interval, so that the display stays visible while many lines are printed.
"""


class _NodeMeters:
    """Counters of the blocks and bytes that one node has received and sent since the command began."""

    def __init__(self, start: NodeTransfers | None) -> None:
        self.copies = Meter(start.copies if start else 0)
        self.copied = Meter(start.copies_size if start else 0)
        self.promises = Meter(start.promised if start else 0)
        self.promised = Meter(start.promised_size if start else 0)
        self.fetched = Meter(start.fetched_size if start else 0)

    def note(self, now: float, line: NodeTransfers) -> None:
        self.copies.note(now, line.copies)
        self.copied.note(now, line.copies_size)
        self.promises.note(now, line.promised)
        self.promised.note(now, line.promised_size)
        self.fetched.note(now, line.fetched_size)

    @property
    def blocks(self) -> int:
        """Return how many of the transfer's blocks the node holds. Blocks that it already had count by its receipts."""
        return max(self.copies.total, self.promises.total)

    @property
    def size(self) -> int:
        """Return how many bytes of the transfer's blocks the node holds."""
        return max(self.copied.total, self.promised.total)


class Progress(AbstractContextManager["Progress"]):
    """A progress bar on stderr.

    Use it as a context manager around the work, and call it with the size of each further piece that is done, in bytes.
    All calls must come from one thread.
    """

    def __init__(
        self, screen: Screen, label: str, total: int | None = None, clock: Callable[[], float] = time.monotonic
    ) -> None:
        """Create the progress bar. `total` is in bytes, or None if unknown. `clock` returns monotonic seconds."""
        terminal = None if screen.quiet else Terminal.on(sys.stderr)
        self._region = Region(terminal) if terminal is not None else None
        self._screen = screen
        self._label = label
        self._clock = clock
        self._done = 0
        self._meter = Meter()
        self._total = total
        self._current = ""
        self._files = 0
        self._home: NodeId | None = None
        self._wanted = 0
        self._has_other_nodes = False
        self._nodes: dict[NodeId, _NodeMeters] = {}
        self._names: dict[NodeId, str] = {}
        self._next = clock() + _REDRAW_SECONDS

    def __call__(self, size: int) -> None:
        self._done += size
        self._draw()

    def set(self, done: int, total: int, files: int) -> None:
        """Set the absolute numbers of finished bytes, total bytes and finished files."""
        self._done, self._total, self._files = done, total, files
        self._draw()

    def begin(self, name: str) -> None:
        """Set the name of the file that is being processed. This method may be called from any thread."""
        self._current = safe_line(name)

    def end(self) -> None:
        """Count one more file as done."""
        self._files += 1

    def clear(self) -> None:
        """Erase the progress display so that another line can be printed. It soon reappears below that line."""
        if self._region is not None and self._region.drawn:
            self._region.erase()
            self._next = min(self._next, self._clock() + _REAPPEAR_SECONDS)

    @contextmanager
    def hidden(self) -> Iterator[None]:
        """Hide the progress display within the block, so that it does not overwrite a prompt."""
        self.clear()
        region, self._region = self._region, None
        try:
            yield
        finally:
            self._region = region

    @asynccontextmanager
    async def watching(self, connection: CommandContext, *, wanted: int = 0) -> AsyncIterator[None]:
        """Within the block, also show a progress bar for each node that receives copies or sends blocks.

        `wanted` is the number of copies that an upload makes, including the local copy; it is 0 for a download. Nothing
        is shown while the connection to the local node is lost.
        """
        if self._region is None:
            yield
            return
        link, self._home, self._wanted = connection.link, connection.home.node, wanted
        self._has_other_nodes = connection.facts.members > 1
        before = link.on_lost

        def clear_and_report() -> None:
            self.clear()
            before()

        link.on_lost = clear_and_report
        try:
            async with flat_task_group() as group:
                watch = group.create_task(self._watch(connection))
                try:
                    yield
                finally:
                    watch.cancel()
        finally:
            link.on_lost = before

    def __enter__(self) -> Self:
        self._screen.erase_progress = self.clear if self._region is not None else None
        return self

    def __exit__(self, *_: object) -> None:
        self._screen.erase_progress = None
        self.clear()

    async def _watch(self, connection: CommandContext) -> None:
        """Poll the local node's transfer statistics and redraw until cancelled. An error stops only the polling."""
        try:
            self._nodes = {NodeId(line.node): _NodeMeters(line) for line in await ask_transfers(connection.link)}
            while True:
                await asyncio.sleep(_POLL_SECONDS)
                lines = await ask_transfers(connection.link)
                if any(NodeId(line.node) not in self._names for line in lines):
                    self._names |= _names(await ask_peers(connection.link))
                for line in lines:
                    node = NodeId(line.node)
                    self._names.setdefault(node, format_id(node)[:12])
                    self._nodes.setdefault(node, _NodeMeters(None)).note(self._clock(), line)
                self._draw()
        except CapsaError as error:
            log_suppressed(error, reason="The command continues without the transfer rates of the nodes.")
            self._nodes = {}

    def _draw(self) -> None:
        now = self._clock()
        if self._region is None or now < self._next:
            return
        self._next = now + _REDRAW_SECONDS
        self._meter.note(now, self._done)
        self._region.draw(transfer_lines(self._transfer(), self._region.room()[0], self._region.style))

    def _transfer(self) -> Transfer:
        nodes = self._shares()
        here = self._nodes[self._home].size if self._home in self._nodes else 0
        sent, wanted = sum(node.size for node in nodes if not node.home), self._wanted - 1
        return Transfer(
            label=self._label,
            done=self._done,
            total=self._total,
            rate=self._meter.rate,
            current=self._current,
            files=self._files,
            copies=(min(sent / here, wanted), wanted) if wanted > 0 and here and self._has_other_nodes else None,
            nodes=nodes,
        )

    def _shares(self) -> list[NodeShare]:
        """Return how much each node has received or sent during this command, with the local node first."""
        shares = []
        for node, meters in self._nodes.items():
            home = node == self._home
            name = self._names.get(node, "")
            if self._wanted and meters.blocks:
                name = "here" if home else name
                shares.append(NodeShare(name, meters.size, meters.copied.rate, meters.blocks, home=home))
            elif not self._wanted and meters.fetched.total:
                shares.append(NodeShare(name, meters.fetched.total, meters.fetched.rate))
        return sorted(shares, key=lambda share: (not share.home, share.name))


def _names(peers: Sequence[PeerLine]) -> dict[NodeId, str]:
    """Return a display name for each node. Empty or duplicate names get the end of the node id appended."""
    names = [line.name for line in peers]
    return {
        NodeId(line.node): safe_line(line.name)
        if line.name and names.count(line.name) == 1
        else f"{safe_line(line.name)} {format_id(line.node)[-6:]}".strip()
        for line in peers
    }
