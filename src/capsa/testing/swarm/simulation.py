"""One run of the default workload: execute the planned actions and faults, heal the cluster, and check invariants."""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Final

from msgspec.structs import replace

from capsa.core.ids import BlockId
from capsa.runtime import TaskGroup
from capsa.testing.swarm.checking import InvariantChecker
from capsa.testing.swarm.cluster import HEALED_TIMING, Cluster, TransportWrapper
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.coverage import Coverage, RareEvent
from capsa.testing.swarm.disk_records import cached_records
from capsa.testing.swarm.faults import inject
from capsa.testing.swarm.owners import Owners
from capsa.testing.swarm.plans import SECONDS, Action, Fault, Plan
from capsa.testing.swarm.results import RunResult, run_simulation
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.world import World

REPAIR_SECONDS: Final = 900.0
"""The simulated time within which a lost node's copies must be replaced."""
_AFTER: Final = replace(HEALED_TIMING, repair_after=60.0, confirm=120.0)
_POLL_SECONDS: Final = 5.0


class Simulation:
    """One simulation run of the default workload, which stores, reads and removes files during faults."""

    def __init__(
        self, world: World, plan: Plan, coverage: Coverage, faults: Counter[str], wrap: TransportWrapper | None
    ) -> None:
        self._world = world
        self._plan = plan
        self._faults = faults
        self._coverage = coverage
        self._cluster = Cluster(world, plan, coverage, wrap)
        self._owners = Owners(self._cluster, coverage)
        self._oracle = InvariantChecker(self._cluster, self._owners, coverage)
        world.network.tap = look_for_plaintext

    async def run(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        await self._cluster.gather()
        begun = asyncio.get_running_loop().time()
        async with TaskGroup() as group:
            for action in self._plan.actions:
                group.create_task(self._do(action, begun + action.at))
            for fault in self._plan.faults:
                await _until(begun + fault.at)
                await self._inject(fault)
            await _until(begun + SECONDS)
            await self._oracle.check_nothing_dropped()
            await self._oracle.check_proofs()
            await self._oracle.check_copy_counts()
            await self._cluster.heal()
        await self._oracle.check_healed()
        for name in self._cluster.homes:
            await self._cluster.host(name).stop()
        await self._oracle.check_disks()
        if self._plan.leaves:
            await check_repair(self._cluster, self._coverage)

    async def _do(self, action: Action, when: float) -> None:
        await _until(when)
        self._world.trace.note("deed", action.home, action.kind, action.path)
        await self._owners.do(action)

    async def _inject(self, fault: Fault) -> None:
        self._world.trace.note("trouble", fault.home, fault.kind)
        if await inject(self._cluster, fault):
            self._faults[fault.kind] += 1


async def _until(when: float) -> None:
    await asyncio.sleep(max(0.0, when - asyncio.get_running_loop().time()))


def run_files(plan: Plan, wrap: TransportWrapper | None = None) -> RunResult:
    """Simulate a plan of the default workload, and return the result. `wrap` is applied to each node's transports."""

    async def main(world: World, coverage: Coverage, faults: Counter[str]) -> None:
        await Simulation(world, plan, coverage, faults, wrap).run()

    return run_simulation(plan.seed, len(plan.homes), (str(action.kind) for action in plan.actions), main)


async def check_repair(cluster: Cluster, coverage: Coverage) -> None:
    """Start all nodes of a stopped cluster except the lost node, and check that they replace its copies."""
    wanted: dict[BlockId, int] = {}
    for _, block, copies in cluster.expected_copies():
        # A block with a single copy is lost with its node, as its owner chose.
        if copies > 1:
            wanted[block] = max(copies, wanted.get(block, 0))
    left = [name for name in cluster.homes if name != cluster.plan.leaves]
    # If all remaining holders have silently lost the write, no copy is left to repair from.
    for record in _only_in_caches(cluster, left):
        wanted.pop(BlockId(record), None)
    takers = [name for name in left if name not in cluster.plan.bare]
    for name in left:
        # Scrubbing bypasses a real page cache, but the simulated cache would hide lost writes from it.
        if name in cluster.unsure:
            cluster.host(name).disk.drop_caches()
        cluster.grid.change(name, timing=_AFTER)
        cluster.start(name)
    await cluster.grid.wait_connected(*left)
    give_up = asyncio.get_running_loop().time() + REPAIR_SECONDS
    while missing := _missing(cluster, wanted, left, takers):
        if asyncio.get_running_loop().time() > give_up:
            violated(Invariant.REPAIRED, f"without {cluster.plan.leaves} {missing}")
        await asyncio.sleep(_POLL_SECONDS)
    coverage.note(RareEvent.REPAIRED)
    for name in left:
        await cluster.host(name).stop()


def _only_in_caches(cluster: Cluster, left: list[str]) -> set[bytes]:
    """Return the records that some of these nodes can read, though none of their disks has really written them."""
    cached = set[bytes]().union(*(cached_records(cluster.host(name)) for name in left if name in cluster.unsure))
    return cached.difference(*(cluster.disk_records.records(cluster.host(name)) for name in left))


def _missing(cluster: Cluster, wanted: dict[BlockId, int], left: list[str], takers: list[str]) -> str:
    """Describe a block with too few copies; empty if none. No block needs more copies than there are storage nodes."""
    hosts = [cluster.host(name) for name in left]
    disks = [cluster.disk_records.records(host) for host in hosts]
    for block, copies in wanted.items():
        if (found := sum(block in disk for disk in disks)) < min(copies, len(takers)):
            return f"{block.hex()[:8]} is on {found} disks, and wanted on {copies}"
    return ""
