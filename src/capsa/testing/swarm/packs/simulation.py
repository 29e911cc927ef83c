"""One run of the packs workload: execute the planned actions, heal the cluster, and check invariants."""

from __future__ import annotations

import asyncio
from collections import Counter
from functools import partial
from typing import Final

from capsa.client.catalog.versions import version_id
from capsa.client.compaction.conflicts import resolve_conflicts
from capsa.client.copies.replication import wait_for_census
from capsa.client.listings.snapshots import read_snapshots
from capsa.client.needs.unneeded import ClaimSweeper
from capsa.core.claims import PAGE_MARK
from capsa.errors import UnreachableError
from capsa.runtime import TaskGroup
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.coverage import Coverage
from capsa.testing.swarm.packs.actions import Actions
from capsa.testing.swarm.packs.model import Model, read_back
from capsa.testing.swarm.packs.plans import PackActionKind
from capsa.testing.swarm.results import RunResult, run_simulation
from capsa.testing.swarm.snapshots import actions as snapshot_actions
from capsa.testing.swarm.snapshots.cluster import Cluster, MemoryNotes
from capsa.testing.swarm.snapshots.model import Model as SnapshotsModel
from capsa.testing.swarm.snapshots.model import read_listing
from capsa.testing.swarm.snapshots.plans import Action, SnapshotsPlan
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SimulatedClient
from capsa.testing.world.world import World

_SETTLING_SECONDS: Final = 20.0
_STALE_SECONDS: Final = 65.0
"""The time after which replaced claims, and the claims of killed commands, are released."""


class PacksSimulation:
    """One simulation run of the packs workload."""

    def __init__(self, world: World, plan: SnapshotsPlan, done: Counter[str]) -> None:
        self._done = done
        self._cluster = cluster = Cluster(world, plan)
        self._model = Model(cluster)
        self._actions = Actions(cluster, self._model)
        self._faults = snapshot_actions.Actions(cluster, SnapshotsModel())
        cluster.grid.packs = True
        world.network.tap = look_for_plaintext

    async def run(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        cluster, devices = self._cluster, self._cluster.plan.devices
        await cluster.gather()
        async with TaskGroup() as actions:
            for action in cluster.plan.actions:
                actions.create_task(self._do(action))
        await cluster.heal()
        await asyncio.sleep(_SETTLING_SECONDS)
        for home in devices:
            await cluster.grid.run(home, partial(self._clean_up, home))
            outcome = await self._actions.do(Action(0, PackActionKind.COMPACT, home, 1))
            # Too few holders may be available, because a holder whose disk was full is not asked again for a long time.
            if not isinstance(outcome, bool | UnreachableError):
                violated(Invariant.ALIVE, f"{home} cannot rewrite packs: {outcome!r}")
        await asyncio.sleep(_STALE_SECONDS)
        for home in devices:
            await cluster.grid.run(home, partial(self._clean_up, home))
        await asyncio.sleep(_SETTLING_SECONDS / 4)
        await self._actions.do(Action(0, PackActionKind.EMPTY, devices[0], 0))
        for home in devices:
            await cluster.grid.run(home, partial(self._check, home))

    async def _do(self, action: Action) -> None:
        await asyncio.sleep(action.at)
        self._cluster.world.trace.note("act", action.home, action.kind)
        if await (self._actions if isinstance(action.kind, PackActionKind) else self._faults).do(action) is True:
            self._done[action.kind] += 1

    async def _clean_up(self, home: str, client: SimulatedClient) -> None:
        """Release stale claims and finish interrupted snapshot deletions, as each put and snapshot does first."""
        await client.files.catalog.release_stale()
        await self._cluster.snapshots(home, client).forget([])

    async def _check(self, home: str, client: SimulatedClient) -> None:
        model, promises = self._model, self._cluster.promises
        found, contents = await model.check(client), await client.files.catalog.contents()
        snapshots = await read_snapshots(client.link, contents)
        ids, names = {version_id(one) for one, shown in found if shown is None}, Counter(one.name for one in snapshots)
        for version, (path, begun) in model.stored.items():
            if version not in ids and model.ended[path] < begun:
                violated(Invariant.PLACES_KEPT, f"{home} does not find a version of {path}")
        for name, is_kept in model.snapshots.items():
            if is_kept and names[name] != 1:
                violated(Invariant.PLACES_KEPT, f"{home} finds {name} {names[name]} times")
        caps = {one.cap: (one.digest, one.key) for one, _ in found}
        for share in model.shares:
            if all(model.removed[path] < share.since for path in share.paths):
                caps[share.cap] = share.digest, f"a shared cap of {min(share.paths)}"
        for cap, (digest, what) in caps.items():
            await read_back(client.reader, cap, digest, what)
        named = {one.claim for one, _ in found} | {one.entry.claim for one in snapshots}
        if any(map(promises.is_ended, named)):
            violated(Invariant.PACKS_KEPT, f"{home} has a version whose claim was released")
        named = named.union(*[(await read_listing(client, one))[1] for one in snapshots])
        left = {one.claim for one in promises.claimed() if not one.claim.startswith(PAGE_MARK)} - named
        # A node that lost its store may not know what it has claimed.
        if not left or self._cluster.restored:
            return
        # A version that was removed during its compaction stays claimed until a reconciliation, which no action runs.
        if left <= {one.claim async for view in contents.scan_all() for one in view.implicitly_removed}:
            for device in self._cluster.plan.devices:
                await self._cluster.grid.run(device, _reconcile)
                await asyncio.sleep(_SETTLING_SECONDS)
            left &= {one.claim for one in promises.claimed()}
        if left:
            violated(Invariant.REPLICATED, f"{len(left)} claims that nothing names were never released")


async def _reconcile(client: SimulatedClient) -> None:
    """Clean up after compactions on a simulated device, as `capsa repair` does.

    This records the removals of files that another device was repacking at the same time, and releases the claims that
    still keep the old packs.
    """
    await resolve_conflicts(client.files)
    await wait_for_census(client.link)
    await ClaimSweeper(client.files.recorder, MemoryNotes(), ()).run()


def run_packs(plan: SnapshotsPlan) -> RunResult:
    """Simulate a plan of the packs workload, and return the result."""

    async def main(world: World, coverage: Coverage, done: Counter[str]) -> None:
        await PacksSimulation(world, plan, done).run()

    return run_simulation(plan.seed, len(plan.devices), (str(action.kind) for action in plan.actions), main)
