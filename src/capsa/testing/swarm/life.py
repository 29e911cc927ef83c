"""One run of the default workload: execute the planned actions and faults, heal the cluster, and check invariants."""

from __future__ import annotations

import asyncio
from collections import Counter

from capsa.testing.swarm.accounts import Account, account_for
from capsa.testing.swarm.checking import InvariantChecker
from capsa.testing.swarm.cluster import Cluster, TransportWrapper
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.leaving import check_repair
from capsa.testing.swarm.owners import Owners
from capsa.testing.swarm.plans import SECONDS, Deed, Plan, Trouble
from capsa.testing.swarm.sometimes import Reached
from capsa.testing.swarm.troubles import befall
from capsa.testing.world.world import World


class Life:
    """One simulation run of the default workload, which stores, reads and removes files during faults."""

    def __init__(
        self, world: World, plan: Plan, reached: Reached, troubles: Counter[str], wrap: TransportWrapper | None
    ) -> None:
        self._world = world
        self._plan = plan
        self._troubles = troubles
        self._reached = reached
        self._cluster = Cluster(world, plan, reached, wrap)
        self._owners = Owners(self._cluster, reached)
        self._judge = InvariantChecker(self._cluster, self._owners, reached)
        world.network.tap = look_for_plaintext

    async def live(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        await self._cluster.gather()
        begun = asyncio.get_running_loop().time()
        async with asyncio.TaskGroup() as group:
            for deed in self._plan.deeds:
                group.create_task(self._do(deed, begun + deed.at))
            for trouble in self._plan.troubles:
                await _until(begun + trouble.at)
                await self._befall(trouble)
            await _until(begun + SECONDS)
            await self._judge.nothing_dropped()
            await self._judge.proofs_hold()
            await self._judge.counts_are_true()
            await self._cluster.heal()
        await self._judge.healed()
        for name in self._cluster.homes:
            await self._cluster.host(name).stop()
        await self._judge.disks()
        if self._plan.leaves:
            await check_repair(self._cluster, self._reached)

    async def _do(self, deed: Deed, when: float) -> None:
        await _until(when)
        self._world.trace.note("deed", deed.home, deed.does, deed.path)
        await self._owners.do(deed)

    async def _befall(self, trouble: Trouble) -> None:
        self._world.trace.note("trouble", trouble.home, trouble.befalls)
        if await befall(self._cluster, trouble):
            self._troubles[trouble.befalls] += 1


async def _until(when: float) -> None:
    await asyncio.sleep(max(0.0, when - asyncio.get_running_loop().time()))


def live(plan: Plan, wrap: TransportWrapper | None = None) -> Account:
    """Simulate a plan of the default workload, and return the result. `wrap` is applied to each node's transports."""

    async def main(world: World, reached: Reached, troubles: Counter[str]) -> None:
        await Life(world, plan, reached, troubles, wrap).live()

    return account_for(plan.seed, len(plan.homes), (str(deed.does) for deed in plan.deeds), main)
