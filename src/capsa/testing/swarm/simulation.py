"""One run of the default workload: execute the planned actions and faults, heal the cluster, and check invariants."""

from __future__ import annotations

import asyncio
from collections import Counter

from capsa.runtime import TaskGroup
from capsa.testing.swarm.checking import InvariantChecker
from capsa.testing.swarm.cluster import Cluster, TransportWrapper
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.coverage import Coverage
from capsa.testing.swarm.faults import inject
from capsa.testing.swarm.leaving import check_repair
from capsa.testing.swarm.owners import Owners
from capsa.testing.swarm.plans import SECONDS, Action, Fault, Plan
from capsa.testing.swarm.results import RunResult, run_simulation
from capsa.testing.world.world import World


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
