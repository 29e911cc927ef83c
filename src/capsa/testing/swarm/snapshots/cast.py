"""The machines of a plan of snapshots, and what commands were told there."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Collection
from typing import Final, TypeVar

from msgspec.structs import replace

from capsa.client.snapshots.maker import SnapshotService
from capsa.core.messages import Message
from capsa.errors import CapsaError, DiskError, HomeError, NoSpaceError
from capsa.testing.swarm.platters import Platters
from capsa.testing.swarm.promises import Promises
from capsa.testing.swarm.snapshots.plans import SnapshotsPlan
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.members import SHAPE, TIMING, Circle, SimulatedClient
from capsa.testing.world.world import Host, World

T = TypeVar("T")

COPIES: Final = 2
DISK_SIZE: Final = 2**40
_QUICK: Final = replace(
    TIMING,
    replicate=5.0,
    tick=4.0,
    sync=15.0,
    announce=20.0,
    collect=10.0,
    bin=40.0,
    pending=60.0,
    repair_after=60.0,
    confirm=120.0,
    mend=10.0,
)
_PATIENCE_SECONDS: Final = 90.0


class MemoryNotes:
    """What a home noted for its next snapshot."""

    def __init__(self) -> None:
        self._kept: dict[str, bytes] = {}

    def read(self, name: str) -> bytes:
        """Return what was noted last."""
        return self._kept.get(name, b"")

    def write(self, name: str, data: bytes) -> None:
        """Note something."""
        self._kept[name] = data


class _Killing(Promises):
    """Promises that also end a command at one of its messages."""

    left: Counter[str]
    """How many messages the command of a home may still send or get answered."""
    kill: dict[str, Callable[[], None]]

    def asked(self, home: str, message: Message) -> None:
        super().asked(home, message)
        self._step(home)

    def answered(self, home: str, message: Message, answer: Message) -> None:
        super().answered(home, message, answer)
        self._step(home)

    def _step(self, home: str) -> None:
        if home in self.kill:
            self.left[home] -= 1
            if self.left[home] <= 0:
                self.kill.pop(home)()


class Cast:
    """All homes: those of the owner whose snapshots are made, and other members'."""

    def __init__(self, world: World, plan: SnapshotsPlan) -> None:
        self.world = world
        self.plan = plan
        first, *more = plan.devices
        self.circle = Circle(world, (first, *plan.others), copies=COPIES)
        for name in more:
            self.circle.add(self.circle.another(name, of=first, via=first))
        for name in self.homes:
            self.circle.change(name, timing=_QUICK)
        self.restored = set[str]()
        """Homes that were taken back to an earlier state, or lost their blocks."""
        self.was_apart = False
        """Whether devices stored files without hearing of each other: then the last one need not be the current one."""
        self.backups: dict[str, SimDisk] = {}
        self.notes: defaultdict[str, MemoryNotes] = defaultdict(MemoryNotes)
        self.locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """Hold a home's while its machine is stopped and started."""
        self.turns: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """One command at a time makes or forgets snapshots at a home."""
        self.platters = Platters()
        self.promises = _Killing(self.circle.network, self.hosts, self.restored, self.platters, restored=self.restored)
        self.promises.left, self.promises.kill = Counter(), {}
        self.circle.observer = self.promises

    @property
    def homes(self) -> tuple[str, ...]:
        """Return all homes."""
        return tuple(self.circle.members)

    def host(self, home: str) -> Host:
        """Return a home's machine."""
        return self.circle.host(home)

    def hosts(self) -> list[Host]:
        """Return all machines."""
        return [self.host(home) for home in self.homes]

    def start(self, home: str) -> None:
        """Start a node; one whose disk does not let it go on ends, and is started again some day."""

        async def serve(host: Host) -> None:
            try:
                await self.circle.members[home].serve(host)
            except (DiskError, HomeError, NoSpaceError) as error:
                self.world.trace.note("ended", home, type(error).__name__)

        self.host(home).start(serve)

    async def gather(self) -> None:
        """Start all, and wait until they have met."""
        for home in self.homes:
            self.start(home)
        await self.circle.met()

    def fall_apart(self, away: Collection[str]) -> None:
        """Cut all wires between these homes and the others."""
        self.was_apart |= len(self.plan.devices) > 1
        self.world.network.partition(away, [home for home in self.homes if home not in away])

    def can_lose(self, home: str) -> bool:
        """Whether others have all that lies on this home's disk, promised or not."""
        others = [self.platters.records(host) for host in self.hosts() if host.name != home]
        return self.platters.records(self.host(home)) <= set[bytes]().union(*others)

    async def run(
        self, home: str, work: Callable[[SimulatedClient], Awaitable[T]], *, steps: int = 0
    ) -> T | CapsaError | None:
        """Run a command that may fail, or is killed after so many steps: what it returns, its error, or None."""
        if not self.host(home).running:
            return None
        outcomes: list[T | CapsaError] = []

        async def main(client: SimulatedClient) -> None:
            try:
                async with asyncio.timeout(_PATIENCE_SECONDS):
                    outcomes.append(await work(client))
            except TimeoutError:
                pass  # as a user who has waited long enough

        host = self.circle.command(home, main, failed=outcomes.append)
        if steps:
            self.promises.left[home], self.promises.kill[home] = steps, host.power_off
        await host.ended()
        self.promises.kill.pop(home, None)
        return outcomes[0] if outcomes else None

    def snapshots(self, home: str, client: SimulatedClient, gone: Collection[str] = ()) -> SnapshotService:
        """Return what makes and forgets snapshots at a home that takes some devices for `gone`."""
        nodes = {self.circle.members[name].device.node for name in gone}
        return SnapshotService(client.files, self.notes[home], is_gone=nodes.__contains__, shape=SHAPE)
