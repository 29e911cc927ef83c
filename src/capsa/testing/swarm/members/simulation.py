"""One run of the membership workload: execute the planned actions, heal the cluster, and check invariants."""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Final

from capsa.runtime import TaskGroup
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.coverage import Coverage
from capsa.testing.swarm.members.actions import Actions
from capsa.testing.swarm.members.cluster import Cluster
from capsa.testing.swarm.members.files import Files
from capsa.testing.swarm.members.final_checks import FinalChecks
from capsa.testing.swarm.members.oracle import Oracle
from capsa.testing.swarm.members.plans import SECONDS, Action, MembersPlan
from capsa.testing.swarm.results import RunResult, run_simulation
from capsa.testing.world.world import World

_FIRST_FILE: Final = 3_000


class MembersSimulation:
    """One simulation run of the membership workload."""

    def __init__(self, world: World, plan: MembersPlan, done: Counter[str]) -> None:
        self._world = world
        self._plan = plan
        self._done = done
        self._cluster = Cluster(world, plan)
        self._files = Files(self._cluster)
        self._oracle = Oracle(self._cluster)
        self._actions = Actions(self._cluster, self._files, self._oracle)
        world.network.tap = look_for_plaintext

    async def run(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        cluster = self._cluster
        await cluster.grid.gather()
        for home in self._plan.homes:
            await self._files.put(home, _FIRST_FILE)
        begun = asyncio.get_running_loop().time()
        async with TaskGroup() as group:
            watching = group.create_task(self._oracle.watch())
            async with TaskGroup() as actions:
                for action in self._plan.actions:
                    actions.create_task(self._do(action, begun + action.at))
                await asyncio.sleep(SECONDS)
                cluster.heal_partition()
            await self._actions.commands.stay()
            await FinalChecks(cluster, self._files, self._oracle).check()
            watching.cancel()

    async def _do(self, action: Action, when: float) -> None:
        await asyncio.sleep(max(0.0, when - asyncio.get_running_loop().time()))
        self._world.trace.note("act", action.home, action.kind, action.other)
        if await self._actions.do(action):
            self._done[action.kind] += 1


def run_members(plan: MembersPlan) -> RunResult:
    """Simulate a plan of the membership workload, and return the result."""

    async def main(world: World, coverage: Coverage, faults: Counter[str]) -> None:
        await MembersSimulation(world, plan, faults).run()

    return run_simulation(plan.seed, len(plan.homes), (str(action.kind) for action in plan.actions), main)
