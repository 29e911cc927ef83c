"""One run of the snapshots workload: execute the planned actions, heal the cluster, and check invariants."""

from __future__ import annotations

import asyncio
from collections import Counter
from functools import partial
from typing import Final
from unittest import mock

from capsa.client.listings.snapshots import StoredSnapshot, read_snapshots
from capsa.core.catalog.update import PAGE_SIZE_MIN, insert
from capsa.runtime import TaskGroup
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.coverage import Coverage
from capsa.testing.swarm.members.watched import until
from capsa.testing.swarm.results import RunResult, run_simulation
from capsa.testing.swarm.snapshots.actions import Actions
from capsa.testing.swarm.snapshots.cluster import COPIES, Cluster
from capsa.testing.swarm.snapshots.model import Model, read_all, read_listing
from capsa.testing.swarm.snapshots.plans import SECONDS, Action, SnapshotsPlan
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SimulatedClient
from capsa.testing.world.world import World

_LOOK_SECONDS: Final = 1.0
_AGREEING_SECONDS: Final = 180.0
_RECOUNT_SECONDS: Final = 300.0
"""How long a device may take to count the copies of the other devices' data again."""
_TRIES: Final = 5


class SnapshotsSimulation:
    """One simulation run of the snapshots workload."""

    def __init__(self, world: World, plan: SnapshotsPlan, done: Counter[str]) -> None:
        self._world = world
        self._plan = plan
        self._done = done
        self._cluster = Cluster(world, plan)
        self._model = Model()
        self._actions = Actions(self._cluster, self._model)
        world.network.tap = look_for_plaintext

    async def run(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        cluster = self._cluster
        await cluster.gather()
        begun = asyncio.get_running_loop().time()
        async with TaskGroup() as group:
            watching = group.create_task(self._watch())
            async with TaskGroup() as actions:
                for action in self._plan.actions:
                    actions.create_task(self._do(action, begun + action.at))
                await asyncio.sleep(SECONDS)
                cluster.world.network.heal()
            await cluster.heal()
            await self._check()
            watching.cancel()

    async def _watch(self) -> None:
        while True:
            await asyncio.sleep(_LOOK_SECONDS)
            self._model.check_claims(self._cluster)

    async def _do(self, action: Action, when: float) -> None:
        await asyncio.sleep(max(0.0, when - asyncio.get_running_loop().time()))
        self._world.trace.note("act", action.home, action.kind)
        if await self._actions.do(action):
            self._done[action.kind] += 1

    async def _check(self) -> None:
        """Make further snapshots on every device, and check that all snapshots are readable and replicated."""
        # There are two rounds, so that in the second, each device knows what the others did in the first.
        for home in self._plan.devices * 2:
            for _ in range(_TRIES):
                if await self._actions.make(home) and await self._actions.clean_up(home):
                    break
                await asyncio.sleep(_LOOK_SECONDS * 10)
            else:
                violated(Invariant.ALIVE, f"{home} cannot make a snapshot: {self._actions.failure!r}")
            await asyncio.sleep(_LOOK_SECONDS * 10)
        # By now, each device that was presumed lost has heard of that, and must have claimed its files again.
        self._model.released.clear()
        self._model.check_claims(self._cluster)
        names = None
        for home in self._plan.devices:
            found = await self._cluster.grid.run(home, partial(self._read, home))
            if names is not None and found != names:
                violated(Invariant.AGREED, f"{home} has other snapshots than {self._plan.devices[0]}")
            names = found
        await self._check_no_leaks()
        if not await until(lambda: not self._describe_shortage(), within=_AGREEING_SECONDS * 5, every=5.0):
            violated(Invariant.REPLICATED, self._describe_shortage())

    async def _read(self, home: str, client: SimulatedClient) -> frozenset[str]:
        """Check that a device has all snapshots, and can read them; return their names."""
        model, read = self._model, dict[bytes, bytes]()
        found = {one.name: one for one in await self._snapshots(client)}
        for name, shown in model.kept.items():
            if name not in found and not shown.unsure:
                violated(Invariant.SNAPSHOTS_KEPT, f"{home} does not find {name}, which nobody forgot")
        if back := found.keys() & model.surely_forgotten:
            violated(Invariant.AGREED, f"{home} finds {min(back)}, which was forgotten")
        for one in found.values():
            if not one.record.lacking:
                await read_all(client, model, one, read)
        return frozenset(found)

    async def _snapshots(self, client: SimulatedClient) -> list[StoredSnapshot]:
        return await read_snapshots(client.link, await client.files.catalog.contents())

    async def _check_no_leaks(self) -> None:
        """Check that no claims remain for forgotten or unfinished snapshots."""
        count_leaks = partial(self._cluster.grid.run, self._plan.devices[0], self._count_leaks)
        if not await count_leaks():
            return
        # A release waits until the device has counted the copies of what replaces the claim, which may be another's.
        await asyncio.sleep(_RECOUNT_SECONDS)
        for home in self._plan.devices:
            await self._actions.clean_up(home)
        if leaks := await count_leaks():
            violated(Invariant.REPLICATED, f"{leaks} claims of forgotten snapshots were never released")

    async def _count_leaks(self, client: SimulatedClient) -> int:
        cluster = self._cluster
        if cluster.restored:
            # A node that lost its state may not know what it had claimed.
            return 0
        live = set[bytes]()
        for one in await self._snapshots(client):
            live |= (await read_listing(client, one))[1]
        batches = cluster.promises.batches
        claimed = {promise.claim for promise in cluster.promises.claimed() if promise.claim[:8] in batches}
        return len(claimed - live)

    def _describe_shortage(self) -> str:
        """Describe a block that lacks copies, if any does."""
        cluster = self._cluster
        disks = [cluster.disk_records.records(host) for host in cluster.hosts()]
        for promise in cluster.promises.claimed():
            for block in promise.blocks:
                if (found := sum(block in disk for disk in disks)) < min(promise.wanted, COPIES):
                    return f"{block.hex()[:8]} is on {found} disks, and wanted on {promise.wanted}"
        return ""


def run_snapshots(plan: SnapshotsPlan) -> RunResult:
    """Simulate a plan of the snapshots workload, with very small catalog pages, and return the result."""

    async def main(world: World, coverage: Coverage, faults: Counter[str]) -> None:
        await SnapshotsSimulation(world, plan, faults).run()

    with mock.patch("capsa.client.commit.recorder.insert", partial(insert, page_size_max=PAGE_SIZE_MIN)):
        return run_simulation(plan.seed, len(plan.devices), (str(action.kind) for action in plan.actions), main)
