"""The simulated cluster of the default workload: its nodes, the damage that they suffered, and how it is healed."""

from __future__ import annotations

import errno
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import replace as copy
from itertools import combinations, cycle
from typing import Any, Final

from msgspec.structs import replace

from capsa.core.copies.placement import Candidate, NodeRankings, picks
from capsa.core.ids import BlockId
from capsa.core.store.segments import RECORD_HEADER_SIZE, RecordKind
from capsa.errors import DiskError, HomeError, NoSpaceError
from capsa.net.base import Transport
from capsa.node.app import Node
from capsa.node.settings import NodeConfig
from capsa.testing.swarm.coverage import Coverage, RareEvent
from capsa.testing.swarm.disk_records import DiskRecords, record_at
from capsa.testing.swarm.plans import Plan
from capsa.testing.swarm.promises import Promise, Promises
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.faults import Faults
from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.lying.node import lying
from capsa.testing.world.members import BRISK, TIMING, Grid, Member
from capsa.testing.world.sources import seeded_rng
from capsa.testing.world.wires import Link
from capsa.testing.world.world import Host, World

DISK_SIZE: Final = 2**40
FAULT_TIMING: Final = replace(
    TIMING, replicate=5.0, tick=4.0, sync=15.0, announce=20.0, collect=15.0, bin=30.0, mend=10.0, scrub=600.0
)
UPLINK_PERIOD: Final = 8 * 1024
"""The bytes per measurement of upload speed. It is small, so that slow nodes soon let peers forward their blocks."""
BATCH_RATES: Final = (256, 512, 1024)
"""The `batch_rate` settings that nodes get in rotation, so that they request three, two or one block at a time."""
HEALED_TIMING: Final = replace(FAULT_TIMING, scrub=10.0, mend=5.0)
"""The node timing after the faults have ended, with frequent scrubbing so that damage is found soon."""
_GOOD: Final = Link(0.01)


TransportWrapper = Callable[[Transport], Transport]
"""A function that wraps a simulated transport in another transport with the same addresses."""


class Cluster:
    """The simulated nodes of one run, with a record of the faults that each has suffered."""

    def __init__(self, world: World, plan: Plan, coverage: Coverage, wrap: TransportWrapper | None = None) -> None:
        self.world = world
        self.plan = plan
        self._coverage = coverage
        self._wrap = wrap
        devices = dict(plan.devices)
        names = [name for name in plan.homes if name not in devices]
        self.grid = Grid(world, names, bare=plan.bare, copies=plan.copies, timing=BRISK)
        for name, owner in plan.devices:
            self.grid.add(self.grid.new_device(name, of=owner, via=names[0]))
        for name, batch_rate in zip(plan.homes, cycle(BATCH_RATES)):
            self.grid.change(name, timing=FAULT_TIMING, uplink_period=UPLINK_PERIOD, batch_rate=batch_rate)
        self._lies = {name: set[Lie]() for name, _ in plan.liars}
        for name, lies in self._lies.items():
            self.grid.add(lying(self.grid.members[name], lies, seeded_rng(plan.seed, f"lies {name}"), coverage.lie))
        for member in list(self.grid.members.values()):
            self.add(member)
        self._excused = set(self._lies)
        self.had_disk_fault = set[str]()
        """The nodes whose disks have had a fault."""
        self.lost_store = set[str]()
        """The nodes that have lost their whole block store."""
        self._damaged_headers = Counter[bytes]()
        self._losing_writes: dict[str, SimDisk] = {}
        self.unsure = set(self._lies)
        """The nodes that may report blocks which are missing or damaged, without others being able to tell."""
        self.lost_release = set[str]()
        """The nodes on whose disks a release record was corrupted."""
        self.clock_was_ahead = False
        """Whether a node has trusted a clock that was ahead, so that blocks may have left its bin early."""
        self.disk_records = DiskRecords()
        self.promises = Promises(self.grid.network, self._hosts, self._excused, self.disk_records)
        self.grid.observer = self.promises

    @property
    def homes(self) -> tuple[str, ...]:
        """The names of all nodes, in the order in which they joined."""
        return tuple(self.grid.members)

    def found(self, block: BlockId) -> int:
        """Count the nodes that have a block on disk, or that may wrongly report having it."""
        return len({*self.disk_records.holders(block, self._hosts()), *self.unsure})

    @property
    def excused(self) -> Collection[str]:
        """The nodes whose copies may be missing without a violation: Byzantine nodes, and nodes with faulty disks."""
        return self._excused

    def owner_of(self, home: str) -> str:
        """Return the name of a node's owner, which is the name of that owner's first node."""
        return dict(self.plan.devices).get(home, home)

    def host(self, name: str) -> Host:
        """Return the simulated machine of a node."""
        return self.grid.host(name)

    def add(self, member: Member) -> None:
        """Add a member to the cluster, applying the cluster's transport wrapper if there is one."""
        self.grid.add(_with_wrapper(self._wrap, member) if self._wrap else member)

    def start(self, name: str) -> None:
        """Start a node. If a disk error stops it, that is counted as a rare event and does not fail the run."""

        async def serve(host: Host) -> None:
            try:
                await self.grid.members[name].serve(host)
            except (DiskError, HomeError, NoSpaceError) as error:
                if isinstance(error, NoSpaceError) and name not in self.lost_store and not _has_failed(error):
                    # A node reserves disk space, so a full disk alone must never stop it.
                    raise
                self._coverage.note(RareEvent.DISK_FAILED)

        self.host(name).start(serve)

    async def gather(self) -> None:
        """Start all nodes, wait until they are connected, and then enable the Byzantine behaviours."""
        for name in self.homes:
            self.start(name)
        await self.grid.wait_connected()
        for name, lies in self.plan.liars:
            self._lies[name].update(lies)

    def excuse(self, name: str) -> None:
        """Allow a node's copies to be missing without violating an invariant."""
        self._excused.add(name)
        self.disk_records.forget(self.host(name))

    def rot(self, name: str, file: str, offset: int, mask: int) -> None:
        """Simulate bit rot: flip the bits in `mask` in one byte of a file in a node's block store."""
        disk = self.host(name).disk
        if record := record_at(disk, file, offset):
            if offset < record.offset + RECORD_HEADER_SIZE:
                self._damaged_headers[record.header.id] += 1
            if record.header.kind is RecordKind.RELEASE:
                self.lost_release.add(name)
        self.unsure.add(name)
        disk.rot(file, offset, mask)

    def note_lost_writes(self, name: str) -> None:
        """Record that a node's disk silently loses writes."""
        self._losing_writes[name] = self.host(name).disk
        self.unsure.add(name)

    def expected_copies(self) -> Iterator[tuple[Promise, BlockId, int]]:
        """Return how many disks must have each block once all faults have ended.

        Each tuple has a node's acknowledgement that it stored the block, the block's id, and that number.
        """
        # A lost write is only forgotten after a power failure. Until then, the index still lists its block.
        failed = sum(self.host(name).disk is not disk for name, disk in self._losing_writes.items())
        promises = self.promises.claimed()
        forgotten = {block: failed + self._damaged_headers[block] for promise in promises for block in promise.blocks}
        return expected_copies(self.grid, promises, self.lost_store, forgotten)

    def has_single_holder(self, block: BlockId) -> bool:
        """Whether exactly one running node has the block."""
        return len(self.disk_records.holders(block, [host for host in self._hosts() if host.running])) == 1

    def can_lose(self, name: str) -> bool:
        """Whether every acknowledged record on a node's disk is also on the disk of another reliable node."""
        here = self.disk_records.records(self.host(name))
        others = [host for host in self._hosts() if host.name not in {name, *self._excused}]
        elsewhere = set[bytes]().union(*(self.disk_records.records(host) for host in others))
        return all(
            record in elsewhere
            for promise in self.promises.kept(self.host(name).clock.start)
            for record in (promise.part, *promise.blocks)
            if record in here
        )

    def others_have_all(self, name: str) -> bool:
        """Whether every record on a node's disk, acknowledged or not, is also on another disk."""
        others = [self.disk_records.records(host) for host in self._hosts() if host.name != name]
        return self.disk_records.records(self.host(name)) <= set[bytes]().union(*others)

    async def heal(self) -> None:
        """End all faults and Byzantine behaviours, and restart the nodes that are down or had disk faults."""
        for lies in self._lies.values():
            lies.clear()
        self.world.network.heal()
        for one, other in combinations(self.homes, 2):
            self.world.network.set_link(one, other, _GOOD)
        for name in self.homes:
            host = self.host(name)
            if name in self.had_disk_fault:
                await host.stop()
            _clear_faults(host)
            if not host.running:
                self.grid.change(name, timing=HEALED_TIMING)
                self.start(name)
        await self.grid.wait_connected()

    def _hosts(self) -> list[Host]:
        return [self.host(name) for name in self.homes]


def _with_wrapper(wrap: TransportWrapper, member: Member) -> Member:
    """Return a copy of a simulated member whose node passes each of its network transports through `wrap`."""

    def make_node(config: NodeConfig, *, transports: Mapping[str, Transport], **more: Any) -> Node:
        wrapped = {scheme: wrap(transport) for scheme, transport in transports.items()}
        return member.make_node(config, transports=wrapped, **more)

    return copy(member, make_node=make_node)


def _clear_faults(host: Host) -> None:
    """End a machine's disk and clock faults. Data that was lost stays lost."""
    host.disk.faults = Faults()
    host.disk.fail_syncs(0)
    host.disk.power_fails_at = host.disk.power_fails_syncing = None
    host.disk.capacity = DISK_SIZE
    host.clock.offset = host.clock.drift = 0.0


def _has_failed(error: BaseException) -> bool:
    """Whether an out-of-space error was really caused by an I/O error. SQLite does not tell them apart."""
    cause = error.__cause__
    return cause is not None and ((isinstance(cause, OSError) and cause.errno == errno.EIO) or _has_failed(cause))


def expected_copies(
    grid: Grid, promises: Iterable[Promise], lost_store: Collection[str], forgotten: Mapping[BlockId, int]
) -> Iterator[tuple[Promise, BlockId, int]]:
    """Yield (acknowledged write, block, copies): how many copies each block must have once faults are repaired.

    That is the number that its claim wants, with two exceptions, which last until other nodes repair the block:

    - A node that stored a block in place of an offline holder, and then lost it, does not get it again. It is not a
      regular holder, and the regular holder was never asked.
    - After a power failure, a record may be missing from the index. If its header is damaged too, or a faulty disk
      never wrote it, nothing says which block the record had.

    `lost_store` names the nodes that lost their whole store. `forgotten` gives, for each block, the number of nodes
    that may no longer know that they should hold it.
    """
    members = {member.device.node: member for member in grid.members.values()}
    orders = NodeRankings(Candidate(node, one.keys.owner, "", one.config.capacity) for node, one in members.items())
    nodes = {grid.members[name].device.node for name in lost_store}
    for promise in promises:
        owner = members[promise.home].keys.owner
        for block in promise.blocks:
            right = picks(
                orders.of(block), copies=promise.wanted - 1, home=promise.home, home_owner=owner, home_zone=""
            )
            yield promise, block, promise.wanted - len(nodes - {promise.home, *right}) - forgotten[block]
