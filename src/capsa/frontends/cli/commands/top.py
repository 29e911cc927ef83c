"""`capsa top`: show a live view of the network's nodes and transfers.

Without a terminal, the command prints the view once. The exit status is 7 if the node is not running.

JSON: a line for each update, with `as_of, running, node, health, short[{durable, wanted, claims}], offline, files` (as
in `status`), and `nodes[{node, state, received, sent, receiving_per_second, sending_per_second, copies, under_way}]`
"""

from __future__ import annotations

import asyncio
import sys
import time
from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from typing import Final

from capsa.api.health.figures import Sample, Sampler
from capsa.api.home.connection import connect_running_node
from capsa.core.text.quantities import parse_duration
from capsa.core.text.times import rfc3339
from capsa.errors import UnreachableError, UsageError
from capsa.frontends.cli.drawing.dashboard import Window, dashboard, sample_as_json
from capsa.frontends.cli.drawing.style import Style
from capsa.frontends.cli.drawing.terminal import Region, Terminal
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.inputs import whole_number
from capsa.frontends.cli.output import OutputClosedError, Screen, is_terminal
from capsa.frontends.cli.start import report_unresponsive_node
from capsa.platform.terminal import watch_keys, watch_size

EXAMPLES: Final = (
    ("capsa top", "show the live view until you press q or Ctrl-C"),
    ("capsa --json top --count 3 --interval 10s", "print three reports as JSON lines, ten seconds apart"),
)
_QUIT: Final = b"qQ\x03\x1b"
"""The keystrokes that quit the live view: q, Ctrl-C and Escape."""
_SORT: Final = b"sS"
_PLAIN_COLUMNS: Final = 79
_TIMEOUT_SECONDS: Final = 5.0
"""The timeout for one status request, after which the node is shown as not answering."""


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--interval", default="1s", metavar="TIME", help="time between updates (default 1s)")
    parser.add_argument("--count", metavar="N", help="exit after this many updates (default: when you press q)")


async def main(options: Namespace, screen: Screen) -> None:
    """Show a continuously updated view of the running node and its peers, until q or Ctrl-C is pressed."""
    interval = parse_duration(options.interval)
    count = None if options.count is None else whole_number(options.count, "--count")
    if count == 0:
        raise UsageError("--count takes at least 1.", "Leave it out to keep watching until you press q.")
    async with connect_running_node(home_root(options), report_unresponsive_node) as context:
        sampler = Sampler(context)
        over = asyncio.Event()
        terminal = None if screen.json else Terminal.on(sys.stdout)
        if terminal is None:
            await _poll_samples(sampler, partial(_print, screen), over, interval, count or 1)
        else:
            with _full_screen(terminal, over) as live:
                await _poll_samples(sampler, live.show, over, interval, count)


async def _poll_samples(
    sampler: Sampler,
    show: Callable[[Sample | None], None],
    over: asyncio.Event,
    interval: float,
    left: int | None,
) -> None:
    """Poll the node's statistics every `interval` seconds, and pass each sample to `show`.

    The sample is None if the node did not answer. `left` is the maximum number of samples, or None for no limit.
    Setting the event `over` ends the polling.
    """
    loop = asyncio.get_running_loop()
    due = loop.time()
    while not over.is_set():
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS):
                sample = await sampler.take()
        except TimeoutError, UnreachableError:
            sample = None
        show(sample)
        left = None if left is None else left - 1
        if left == 0:
            return
        due = max(due + interval, loop.time())
        with suppress(TimeoutError):
            async with asyncio.timeout_at(due):
                await over.wait()


def _print(screen: Screen, sample: Sample | None) -> None:
    """Print one sample of the node's statistics as plain text or JSON. None means that the node did not answer."""
    if sample is None:
        screen.document({"as_of": rfc3339(time.time()), "running": False})
        screen.result("The node does not answer.\n")
        return
    screen.document(sample_as_json(sample))
    screen.report("\n".join(dashboard(sample, Window(_PLAIN_COLUMNS), Style())) + "\n")


@contextmanager
def _full_screen(terminal: Terminal, over: asyncio.Event) -> Iterator[_LiveDashboard]:
    """Yield a live dashboard on the terminal's alternate screen, and restore the terminal afterwards."""
    live = _LiveDashboard(terminal, over)
    live.has_keys = is_terminal(sys.stdin)
    with watch_keys(live.press) if live.has_keys else nullcontext(), terminal.alternate_screen(), watch_size(live.draw):
        yield live


class _LiveDashboard:
    """The full-screen view of `capsa top`. It redraws the latest statistics after a keystroke or a resize."""

    def __init__(self, terminal: Terminal, over: asyncio.Event) -> None:
        self.has_keys = False
        self._terminal = terminal
        self._region = Region(terminal)
        self._over = over
        self._sample: Sample | None = None
        self._lost = False
        self._by_traffic = False

    def show(self, sample: Sample | None) -> None:
        """Draw new statistics. For None, which means that the node did not answer, redraw the previous statistics."""
        self._lost = sample is None
        self._sample = sample or self._sample
        self.draw()
        if not self._terminal.open:
            raise OutputClosedError

    def press(self, keys: bytes) -> None:
        """Handle keystrokes: q quits, and s toggles the sort order. Empty input means a closed terminal, and quits."""
        if not keys or any(key in _QUIT for key in keys):
            self._over.set()
        elif any(key in _SORT for key in keys):
            self._by_traffic = not self._by_traffic
            self.draw()

    def draw(self) -> None:
        """Redraw the dashboard for the current size of the terminal."""
        if self._sample is None:
            self._region.draw(["The node does not answer."] if self._lost else [])
            return
        window = Window(*self._region.room(), by_traffic=self._by_traffic, keys=self.has_keys)
        self._region.draw(dashboard(self._sample, window, self._terminal.style, lost=self._lost))
