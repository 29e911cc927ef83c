"""The machines of a plan of snapshots, and what commands were told there."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection
from typing import Final

from msgspec.structs import replace

from capsa.client.snapshots.maker import SnapshotService
from capsa.testing.swarm.platters import Platters
from capsa.testing.swarm.promises import Promises
from capsa.testing.swarm.snapshots.plans import SnapshotsPlan
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.machines import Machines
from capsa.testing.world.members import SHAPE, TIMING, Circle, SimulatedClient
from capsa.testing.world.world import World

COPIES: Final = 2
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


class Cast(Machines):
    """All homes: those of the owner whose snapshots are made, and other members'."""

    def __init__(self, world: World, plan: SnapshotsPlan) -> None:
        first, *more = plan.devices
        super().__init__(world, Circle(world, (first, *plan.others), copies=COPIES))
        self.plan = plan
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
        self.turns: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """One command at a time makes or forgets snapshots at a home."""
        self.platters = Platters()
        self.promises = Promises(self.circle.network, self.hosts, self.restored, self.platters, restored=self.restored)
        self.observer = self.promises

    def fall_apart(self, away: Collection[str]) -> None:
        """Cut all wires between these homes and the others."""
        self.was_apart |= len(self.plan.devices) > 1
        self.world.network.partition(away, [home for home in self.homes if home not in away])

    async def heal(self) -> None:
        """End all troubles, and wait until all nodes have met."""
        self.world.network.heal()
        for host in self.hosts():
            host.clock.offset = 0.0
            if not host.running:
                self.start(host.name)
        await self.circle.met()

    def can_lose(self, home: str) -> bool:
        """Whether others have all that lies on this home's disk, promised or not."""
        others = [self.platters.records(host) for host in self.hosts() if host.name != home]
        return self.platters.records(self.host(home)) <= set[bytes]().union(*others)

    def snapshots(self, home: str, client: SimulatedClient, gone: Collection[str] = ()) -> SnapshotService:
        """Return what makes and forgets snapshots at a home that takes some devices for `gone`."""
        nodes = {self.circle.members[name].device.node for name in gone}
        return SnapshotService(client.files, self.notes[home], is_gone=nodes.__contains__, shape=SHAPE)
