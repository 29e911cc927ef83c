"""The simulated cluster of the snapshots and packs workloads."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection
from typing import Final

from msgspec.structs import replace

from capsa.client.snapshots.maker import SnapshotService
from capsa.testing.swarm.disk_records import DiskRecords
from capsa.testing.swarm.promises import Promises
from capsa.testing.swarm.snapshots.plans import SnapshotsPlan
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.machines import Machines
from capsa.testing.world.members import SHAPE, TIMING, Grid, SimulatedClient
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
    """An in-memory replacement for the small state files that a device keeps between snapshots."""

    def __init__(self) -> None:
        self._kept: dict[str, bytes] = {}

    def read(self, name: str) -> bytes:
        """Return the data last written under a name; empty if there is none."""
        return self._kept.get(name, b"")

    def write(self, name: str, data: bytes) -> None:
        """Store data under a name, replacing any earlier data."""
        self._kept[name] = data


class Cluster(Machines):
    """The simulated computers of a run: the devices of the owner who makes snapshots, and other members' nodes."""

    def __init__(self, world: World, plan: SnapshotsPlan) -> None:
        first, *more = plan.devices
        super().__init__(world, Grid(world, (first, *plan.others), copies=COPIES))
        self.plan = plan
        for name in more:
            self.grid.add(self.grid.new_device(name, of=first, via=first))
        for name in self.homes:
            self.grid.change(name, timing=_QUICK)
        self.restored = set[str]()
        """The computers that were rolled back to an earlier state, or have lost their block store."""
        self.was_partitioned = False
        """Whether the owner's devices may have been partitioned, so that the last write need not be the current
        version.
        """
        self.backups: dict[str, SimDisk] = {}
        self.notes: defaultdict[str, MemoryNotes] = defaultdict(MemoryNotes)
        self.turns: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """A lock for each computer, so that only one of its commands at a time makes or forgets snapshots."""
        self.disk_records = DiskRecords()
        self.promises = Promises(
            self.grid.network, self.hosts, self.restored, self.disk_records, restored=self.restored
        )
        self.observer = self.promises

    def partition(self, away: Collection[str]) -> None:
        """Partition the network between the given computers and all others."""
        self.was_partitioned |= len(self.plan.devices) > 1
        self.world.network.partition(away, [home for home in self.homes if home not in away])

    async def heal(self) -> None:
        """End all network and clock faults, start the stopped nodes, and wait until all nodes are connected."""
        self.world.network.heal()
        for host in self.hosts():
            host.clock.offset = 0.0
            if not host.running:
                self.start(host.name)
        await self.grid.wait_connected()

    def can_lose(self, home: str) -> bool:
        """Whether every record on a computer's disk, acknowledged or not, is also on another disk."""
        others = [self.disk_records.records(host) for host in self.hosts() if host.name != home]
        return self.disk_records.records(self.host(home)) <= set[bytes]().union(*others)

    def snapshots(self, home: str, client: SimulatedClient, gone: Collection[str] = ()) -> SnapshotService:
        """Return a computer's snapshot service, which treats the devices named in `gone` as lost."""
        nodes = {self.grid.members[name].device.node for name in gone}
        return SnapshotService(client.files, self.notes[home], is_gone=nodes.__contains__, shape=SHAPE)
