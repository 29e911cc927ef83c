"""A base class for simulated clusters, whose nodes may stop on disk errors and whose commands can be killed."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from capsa.core.messages import Message
from capsa.errors import CapsaError, DiskError, HomeError, NoSpaceError
from capsa.testing.world.disk import DISK_SIZE
from capsa.testing.world.members import CommandObserver, Grid, SimulatedClient, Work
from capsa.testing.world.world import Host, World

PATIENCE_SECONDS: Final = 90.0
"""The time after which a simulated user cancels a command."""
REMOTE_FAULT_SECONDS: Final = 900.0
"""How long a remote's delays, hung requests and outages may add to a command."""
REMOTE_PATIENCE_SECONDS: Final = 3600.0
"""How many seconds a simulated user waits for a command that uses a slow remote target."""


class Machines:
    """Starts the nodes of a simulated network, and runs commands on them that can be killed at a chosen message."""

    def __init__(self, world: World, grid: Grid) -> None:
        self.world = world
        self.grid = grid
        self.patience_s = PATIENCE_SECONDS
        self.locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """A lock for each computer, which is held while it is stopped and restarted."""
        self.observer: CommandObserver | None = None
        """Sees what commands and their nodes say."""
        self._left = Counter[str]()
        """For each computer, the number of messages that remain until its command is killed."""
        self._kill: dict[str, Callable[[], None]] = {}
        grid.observer = self

    @property
    def homes(self) -> tuple[str, ...]:
        """The names of all computers, including lost and revoked ones."""
        return tuple(self.grid.members)

    def host(self, home: str) -> Host:
        """Return the simulated machine with this name."""
        return self.grid.host(home)

    def hosts(self) -> list[Host]:
        """Return all machines."""
        return [self.host(home) for home in self.homes]

    def start(self, home: str) -> None:
        """Start a node. If a disk error stops it, that is recorded in the trace and does not fail the run."""

        async def serve(host: Host) -> None:
            try:
                await self.grid.members[home].serve(host)
            except (DiskError, HomeError, NoSpaceError) as error:
                self.world.trace.note("ended", home, type(error).__name__)

        self.host(home).start(serve)

    async def gather(self) -> None:
        """Start all nodes, and wait until they are connected."""
        for home in self.homes:
            self.start(home)
        await self.grid.wait_connected()

    async def fill_disk(self, home: str, room: int, seconds: float) -> None:
        """Limit the free space on a computer's disk to `room` bytes for the given time."""
        host = self.host(home)
        free, size = host.disk.space()
        host.disk.capacity = size - free + room
        await asyncio.sleep(seconds)
        host.disk.capacity = DISK_SIZE

    async def run[T](
        self, home: str, work: Work[T], *, steps: int = 0, kill: Callable[[], None] | None = None, patience_s: float = 0
    ) -> T | CapsaError | None:
        """Run a command, and return its result, its error, or None if it did not finish.

        If `steps` is not 0, the command is killed after that number of messages, or `kill` is called instead.
        `patience_s` lets it take longer than commands usually may.
        """
        if not self.host(home).running:
            return None
        outcomes: list[T | CapsaError] = []

        async def main(client: SimulatedClient) -> None:
            with suppress(TimeoutError):
                async with asyncio.timeout(max(patience_s, self.patience_s)):
                    outcomes.append(await work(client))

        host = self.grid.command(home, main, failed=outcomes.append)
        if steps:
            self._left[home], self._kill[home] = steps, kill or host.power_off
        await host.ended()
        self._kill.pop(home, None)
        return outcomes[0] if outcomes else None

    # The following methods implement `CommandObserver`.

    def asked(self, home: str, message: Message) -> None:
        """Show a command's request to the test's observer, and count down the messages until its planned kill."""
        if self.observer is not None:
            self.observer.asked(home, message)
        self._step(home)

    def answered(self, home: str, message: Message, answer: Message) -> None:
        """Show a node's answer to the test's observer, and count down the messages until the command's planned kill."""
        if self.observer is not None:
            self.observer.answered(home, message, answer)
        self._step(home)

    def _step(self, home: str) -> None:
        if home in self._kill:
            self._left[home] -= 1
            if self._left[home] <= 0:
                self._kill.pop(home)()
