"""One run of the snapshots workload: execute the planned actions, heal the cluster, and check invariants."""

from __future__ import annotations

import asyncio
from collections import Counter
from functools import partial
from typing import Final
from unittest import mock

from capsa.client.listings.snapshots import StoredSnapshot, read_snapshots
from capsa.core.catalog.update import PAGE_SIZE_MIN, insert
from capsa.testing.swarm.accounts import Account, account_for
from capsa.testing.swarm.contents import look_for_plaintext
from capsa.testing.swarm.members.watched import until
from capsa.testing.swarm.snapshots.acts import Acts
from capsa.testing.swarm.snapshots.book import Book, read_all, read_listing
from capsa.testing.swarm.snapshots.cast import COPIES, Cast
from capsa.testing.swarm.snapshots.plans import SECONDS, Act, SnapshotsPlan
from capsa.testing.swarm.sometimes import Reached
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SimulatedClient
from capsa.testing.world.world import World

_LOOK_SECONDS: Final = 1.0
_AGREEING_SECONDS: Final = 180.0
_TRIES: Final = 5


class SnapshotsLife:
    """One simulation run of the snapshots workload."""

    def __init__(self, world: World, plan: SnapshotsPlan, done: Counter[str]) -> None:
        self._world = world
        self._plan = plan
        self._done = done
        self._cast = Cast(world, plan)
        self._book = Book()
        self._acts = Acts(self._cast, self._book)
        world.network.tap = look_for_plaintext

    async def live(self) -> None:
        """Run everything; raise a `ViolationError` if an invariant does not hold."""
        cast = self._cast
        await cast.gather()
        begun = asyncio.get_running_loop().time()
        async with asyncio.TaskGroup() as group:
            watching = group.create_task(self._watch())
            async with asyncio.TaskGroup() as acts:
                for act in self._plan.acts:
                    acts.create_task(self._do(act, begun + act.at))
                await asyncio.sleep(SECONDS)
                cast.world.network.heal()
            await cast.heal()
            await self._check()
            watching.cancel()

    async def _watch(self) -> None:
        while True:
            await asyncio.sleep(_LOOK_SECONDS)
            self._book.check_claims(self._cast)

    async def _do(self, act: Act, when: float) -> None:
        await asyncio.sleep(max(0.0, when - asyncio.get_running_loop().time()))
        self._world.trace.note("act", act.home, act.does)
        if await self._acts.do(act):
            self._done[act.does] += 1

    async def _check(self) -> None:
        """Make further snapshots on every device, and check that all snapshots are readable and replicated."""
        for home in self._plan.devices * 2:  # the second time, all know what the others did the first time
            for _ in range(_TRIES):
                if await self._acts.make(home) and await self._acts.tidy(home):
                    break
                await asyncio.sleep(_LOOK_SECONDS * 10)
            else:
                violated(Invariant.ALIVE, f"{home} cannot make a snapshot: {self._acts.failure!r}")
            await asyncio.sleep(_LOOK_SECONDS * 10)
        self._book.released.clear()  # all have heard of it
        self._book.check_claims(self._cast)
        names = None
        for home in self._plan.devices:
            found = await self._cast.circle.run(home, partial(self._read, home))
            if names is not None and found != names:
                violated(Invariant.AGREED, f"{home} has other snapshots than {self._plan.devices[0]}")
            names = found
        await self._cast.circle.run(self._plan.devices[0], self._leaks)
        if not await until(lambda: not self._short(), within=_AGREEING_SECONDS * 5, every=5.0):
            violated(Invariant.REPLICATED, self._short())

    async def _read(self, home: str, client: SimulatedClient) -> frozenset[str]:
        """Check that a device has all snapshots, and can read them; return their names."""
        book, read = self._book, dict[bytes, bytes]()
        found = {one.name: one for one in await self._snapshots(client)}
        for name, shown in book.kept.items():
            if name not in found and not shown.unsure:
                violated(Invariant.SNAPSHOTS_KEPT, f"{home} does not find {name}, which nobody forgot")
        if back := found.keys() & book.surely_forgotten:
            violated(Invariant.AGREED, f"{home} finds {min(back)}, which was forgotten")
        for one in found.values():
            if not one.record.lacking:
                await read_all(client, book, one, read)
        return frozenset(found)

    async def _snapshots(self, client: SimulatedClient) -> list[StoredSnapshot]:
        return await read_snapshots(client.link, await client.files.catalog.contents())

    async def _leaks(self, client: SimulatedClient) -> None:
        """Check that no claims remain for forgotten or unfinished snapshots."""
        cast = self._cast
        if cast.restored:
            # A node that lost its state may not know what it had claimed.
            return
        live = set[bytes]()
        for one in await self._snapshots(client):
            live |= (await read_listing(client, one))[1]
        batches = cast.promises.batches
        claimed = {promise.claim for promise in cast.promises.claimed() if promise.claim[:8] in batches}
        if lost := claimed - live:
            violated(Invariant.REPLICATED, f"{len(lost)} claims of forgotten snapshots were never released")

    def _short(self) -> str:
        """Describe a block that lacks copies, if any does."""
        cast = self._cast
        disks = [cast.platters.records(host) for host in cast.hosts()]
        for promise in cast.promises.claimed():
            for block in promise.blocks:
                if (found := sum(block in disk for disk in disks)) < min(promise.wanted, COPIES):
                    return f"{block.hex()[:8]} is on {found} disks, and wanted on {promise.wanted}"
        return ""


def live_snapshots(plan: SnapshotsPlan) -> Account:
    """Simulate a plan of the snapshots workload, with very small catalog pages, and return the result."""

    async def main(world: World, reached: Reached, troubles: Counter[str]) -> None:
        await SnapshotsLife(world, plan, troubles).live()

    with mock.patch("capsa.client.commit.recorder.insert", partial(insert, page_size_max=PAGE_SIZE_MIN)):
        return account_for(plan.seed, len(plan.devices), (str(act.does) for act in plan.acts), main)
