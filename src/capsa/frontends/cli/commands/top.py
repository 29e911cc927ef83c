"""`top`: the network and its transfers, live.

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
from capsa.api.home.connection import watch_node
from capsa.core.text.quantities import parse_duration
from capsa.core.text.times import rfc3339
from capsa.errors import UnreachableError, UsageError
from capsa.frontends.cli.drawing.dashboard import Window, dashboard, sample_as_json
from capsa.frontends.cli.drawing.style import Style
from capsa.frontends.cli.drawing.terminal import Region, Terminal
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.inputs import whole_number
from capsa.frontends.cli.output import OutputClosedError, Screen, is_terminal
from capsa.frontends.cli.start import tell_of_silence
from capsa.platform.terminal import watch_keys, watch_size

EXAMPLES: Final = (
    ("capsa top", "show the live view until you press q or Ctrl-C"),
    ("capsa --json top --count 3 --interval 10s", "print three reports as JSON lines, ten seconds apart"),
)
_QUIT: Final = b"qQ\x03\x1b"
"""Keys that end it: q, Ctrl-C, Escape."""
_SORT: Final = b"sS"
_PLAIN_COLUMNS: Final = 79
_PATIENCE_SECONDS: Final = 5.0
"""A node that takes longer counts as one that does not answer."""


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--interval", default="1s", metavar="TIME", help="time between updates (default 1s)")
    parser.add_argument("--count", metavar="N", help="exit after this many updates (default: when you press q)")


async def main(options: Namespace, screen: Screen) -> None:
    """Show the running node and its network again and again, until q or Ctrl-C is pressed."""
    interval = parse_duration(options.interval)
    count = None if options.count is None else whole_number(options.count, "--count")
    if count == 0:
        raise UsageError("--count takes at least 1.", "Leave it out to keep watching until you press q.")
    async with watch_node(home_root(options), tell_of_silence) as context:
        sampler = Sampler(context)
        over = asyncio.Event()
        terminal = None if screen.json else Terminal.on(sys.stdout)
        if terminal is None:
            await _show_each(sampler, partial(_print, screen), over, interval, count or 1)
        else:
            with _full_screen(terminal, over) as live:
                await _show_each(sampler, live.show, over, interval, count)


async def _show_each(
    sampler: Sampler,
    show: Callable[[Sample | None], None],
    over: asyncio.Event,
    interval: float,
    left: int | None,
) -> None:
    """Show a sample now and every `interval` seconds, `left` times or until `over`; None if the node is silent."""
    loop = asyncio.get_running_loop()
    due = loop.time()
    while not over.is_set():
        try:
            async with asyncio.timeout(_PATIENCE_SECONDS):
                sample = await sampler.take()
        except (TimeoutError, UnreachableError):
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
    """Print a sample, for scripts and files."""
    if sample is None:
        screen.document({"as_of": rfc3339(time.time()), "running": False})
        screen.result("The node does not answer.\n")
        return
    screen.document(sample_as_json(sample))
    screen.result("\n".join(dashboard(sample, Window(_PLAIN_COLUMNS), Style())) + "\n")


@contextmanager
def _full_screen(terminal: Terminal, over: asyncio.Event) -> Iterator[_LiveDashboard]:
    """Draw on the whole window, which is as it was before when the context is left."""
    live = _LiveDashboard(terminal, over)
    live.has_keys = is_terminal(sys.stdin)
    with watch_keys(live.press) if live.has_keys else nullcontext(), terminal.second_screen(), watch_size(live.draw):
        yield live


class _LiveDashboard:
    """The last sample on the whole window, drawn again when a key is pressed or the window resized."""

    def __init__(self, terminal: Terminal, over: asyncio.Event) -> None:
        self.has_keys = False
        self._terminal = terminal
        self._region = Region(terminal)
        self._over = over
        self._sample: Sample | None = None
        self._lost = False
        self._by_traffic = False

    def show(self, sample: Sample | None) -> None:
        """Draw a sample, or the last one again if the node does not answer."""
        self._lost = sample is None
        self._sample = sample or self._sample
        self.draw()
        if not self._terminal.open:
            raise OutputClosedError

    def press(self, keys: bytes) -> None:
        """Do what these keys ask for; none at all mean that the terminal is gone."""
        if not keys or any(key in _QUIT for key in keys):
            self._over.set()
        elif any(key in _SORT for key in keys):
            self._by_traffic = not self._by_traffic
            self.draw()

    def draw(self) -> None:
        """Draw for the window as it is now."""
        if self._sample is None:
            self._region.draw(["The node does not answer."] if self._lost else [])
            return
        window = Window(*self._region.room(), by_traffic=self._by_traffic, keys=self.has_keys)
        self._region.draw(dashboard(self._sample, window, self._terminal.style, lost=self._lost))
