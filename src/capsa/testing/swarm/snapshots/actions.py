"""The actions and faults of the snapshots workload. Each returns whether it took effect."""

from __future__ import annotations

import asyncio
import math
import random
from collections import Counter
from collections.abc import Awaitable, Callable, Collection
from itertools import count
from typing import Final, TypeAlias

from capsa.client.bin.restorer import RestoreRequest
from capsa.client.listings.snapshots import StoredSnapshot, read_snapshots
from capsa.client.scan.jobs import PutOptions
from capsa.core.snapshots.record import SnapshotState
from capsa.errors import CapsaError
from capsa.testing.swarm.contents import content
from capsa.testing.swarm.snapshots.cluster import Cluster
from capsa.testing.swarm.snapshots.model import Model
from capsa.testing.swarm.snapshots.plans import PATHS, PREFIXES, Action, ActionKind
from capsa.testing.world.inspection import copy_disk, lose_store
from capsa.testing.world.members import SimulatedClient

_SIZES: Final = (100, 700, 3_000, 9_000)
_WEEK: Final = 7 * 86400.0
_AWAY_SECONDS: Final = 70.0
"""How long a device stays offline, which is longer than bins keep data in this workload."""
_KEPT: Final = 2

_Do: TypeAlias = Callable[[Action, random.Random], Awaitable[bool]]


class Actions:
    """Executes the planned actions and faults of the snapshots workload."""

    def __init__(self, cluster: Cluster, model: Model) -> None:
        self._cluster = cluster
        self._model = model
        self._numbers = count(1)
        self._being_gone = Counter[str]()
        self.failure: object = None
        """What ended the last command that made or forgot snapshots, if it failed."""
        self._do: dict[ActionKind, _Do] = {
            ActionKind.PUT: self._put,
            ActionKind.REMOVE: self._remove,
            ActionKind.BRING_BACK: self._bring_back,
            ActionKind.SNAPSHOT: self._snapshot,
            ActionKind.FORGET: self._forget,
            ActionKind.FORGET_OLD: self._forget,
            ActionKind.AWAY: self._away,
            ActionKind.TAKEN_FOR_GONE: self._taken_for_gone,
            ActionKind.POWER: self._power,
            ActionKind.HALVES: self._partition,
            ActionKind.HEAL: self._heal,
            ActionKind.CLOCK: self._clock,
            ActionKind.FULL: self._full,
            ActionKind.LOST: self._lost,
            ActionKind.BACK_UP: self._back_up,
            ActionKind.RESTORE: self._restore,
        }

    async def do(self, action: Action) -> bool:
        """Execute one action, and return whether it took effect."""
        return await self._do[ActionKind(action.kind)](action, random.Random(action.seed))

    # --- files

    async def _put(self, action: Action, rng: random.Random) -> bool:
        model, now = self._model, asyncio.get_running_loop().time
        paths = rng.sample(PATHS, rng.randint(1, 6))
        files = {path: model.know(content(rng.randrange(100), rng.choice(_SIZES))) for path in paths}

        async def work(client: SimulatedClient) -> None:
            puts = {path: model.ledger.begin_put(action.home, path, data, now()) for path, data in files.items()}
            async for stored in client.put_each(files, PutOptions(new_version=True, wait=rng.random() < 0.7)):
                if stored.error is None:
                    model.ledger.acknowledge(stored.path, puts[stored.path], now(), unchanged=stored.unchanged)

        return not isinstance(await self._cluster.run(action.home, work, steps=action.steps), CapsaError)

    async def _remove(self, action: Action, rng: random.Random) -> bool:
        ledger, paths = self._model.ledger, rng.sample(PATHS, rng.randint(1, 9))

        async def work(client: SimulatedClient) -> None:
            removals = {path: ledger.begin_removal(action.home, path) for path in paths}
            async for removed in client.files.remover.remove(paths):
                if removed.error is None:
                    ledger.acknowledge_removal(removals[removed.path], asyncio.get_running_loop().time())

        return not isinstance(await self._cluster.run(action.home, work, steps=action.steps), CapsaError)

    async def _bring_back(self, action: Action, rng: random.Random) -> bool:
        model, now = self._model, asyncio.get_running_loop().time

        async def work(client: SimulatedClient) -> None:
            views = [view async for view in (await client.files.catalog.contents()).scan_removed() if not view.versions]
            wanted = [RestoreRequest(view.removed[0], view.path) for view in views[:5]]
            puts = {
                one.path: model.ledger.begin_put(action.home, one.path, model.contents[one.version.digest], now())
                for one in wanted
            }
            for stored in await client.files.restorer.restore(wanted):
                if stored.error is None:
                    model.ledger.acknowledge(stored.path, puts[stored.path], now(), unchanged=stored.unchanged)

        return not isinstance(await self._cluster.run(action.home, work, steps=action.steps), CapsaError)

    # --- snapshots

    async def _snapshot(self, action: Action, rng: random.Random) -> bool:
        return await self.make(action.home, rng.choice(PREFIXES), steps=action.steps)

    async def make(self, home: str, prefix: str = "", *, steps: int = 0) -> bool:
        """Make a snapshot with a new name, and return whether that succeeded."""
        cluster, model, name = self._cluster, self._model, f"s{next(self._numbers)}"

        async def work(client: SimulatedClient) -> None:
            begun = asyncio.get_running_loop().time()
            model.begun.add(name)
            marks = await read_snapshots(client.link, await client.files.catalog.contents(), SnapshotState.RELEASED)
            knows = any(mark.device == client.files.recorder.owner.device for mark in marks)
            if knows:
                # The device claims its snapshots' files again, and releases the old claims.
                model.released.add(home)
            made = await cluster.snapshots(home, client).make(prefix, name)
            await model.renew(home, client)
            await model.note(
                home, client, made, begun, sure=home not in cluster.restored and not cluster.was_partitioned
            )
            # A device claims its files again only once it has heard that it was presumed lost.
            if model.gone_until.get(home, 0.0) < begun and (knows or not model.released_claims(cluster, home)):
                model.released.discard(home)

        async with cluster.turns[home]:
            self.failure = await cluster.run(home, work, steps=steps)
        return name in model.shown

    async def _forget(self, action: Action, rng: random.Random) -> bool:
        def choose(found: list[StoredSnapshot]) -> list[StoredSnapshot]:
            if action.kind is ActionKind.FORGET:
                return [rng.choice(found)]
            return [one for one in found if one not in found[-_KEPT:]]

        return await self._forget_some(action.home, choose, steps=action.steps)

    async def _forget_some(
        self,
        home: str,
        choose: Callable[[list[StoredSnapshot]], list[StoredSnapshot]],
        *,
        gone: Collection[str] = (),
        steps: int = 0,
    ) -> bool:
        cluster, model, done = self._cluster, self._model, False

        async def work(client: SimulatedClient) -> None:
            nonlocal done
            found = await read_snapshots(client.link, await client.files.catalog.contents())
            chosen = choose(found) if found else []
            names = {one.name for one in chosen}
            model.forgotten |= names
            await cluster.snapshots(home, client, gone).forget(chosen)
            model.surely_forgotten |= names
            done = bool(names)

        async with cluster.turns[home]:
            await cluster.run(home, work, steps=steps)
        return done

    async def clean_up(self, home: str) -> bool:
        """Clean up after interrupted snapshot commands, and return whether the cleanup completed."""
        cluster = self._cluster

        async def work(client: SimulatedClient) -> bool:
            await cluster.snapshots(home, client).forget([])
            return True

        async with cluster.turns[home]:
            self.failure = await cluster.run(home, work)
            return self.failure is True

    # --- machines

    async def _away(self, action: Action, rng: random.Random) -> bool:
        return await self._stop_for(action.home, _AWAY_SECONDS)

    async def _taken_for_gone(self, action: Action, rng: random.Random) -> bool:
        """Isolate a device, while another device presumes it lost, forgets most of its snapshots and releases them."""
        cluster, others = self._cluster, [home for home in self._cluster.plan.devices if home != action.home]
        if not others:
            return False
        device = cluster.grid.members[action.home].device.node
        self._model.released.add(action.home)
        self._model.gone_until[action.home] = math.inf
        self._being_gone[action.home] += 1
        cluster.partition([action.home])
        made = await self.make(action.home)
        self._model.released.add(action.home)
        await self._forget_some(
            rng.choice(others),
            lambda found: [one for one in found if one.device == device and rng.random() < 0.8],
            gone=[action.home],
        )
        self._being_gone[action.home] -= 1
        if not self._being_gone[action.home]:
            self._model.gone_until[action.home] = asyncio.get_running_loop().time()
        await asyncio.sleep(rng.uniform(0, 20))
        cluster.world.network.heal()
        return made

    async def _power(self, action: Action, rng: random.Random) -> bool:
        return await self._stop_for(action.home, rng.uniform(0, 10))

    async def _stop_for(self, home: str, seconds: float) -> bool:
        async with self._cluster.locks[home]:
            await self._cluster.grid.cut_power(home)
            await asyncio.sleep(seconds)
            self._cluster.start(home)
        return True

    async def _partition(self, action: Action, rng: random.Random) -> bool:
        self._cluster.world.network.heal()
        self._cluster.partition(rng.sample(self._cluster.homes, len(self._cluster.homes) // 2))
        return True

    async def _heal(self, action: Action, rng: random.Random) -> bool:
        self._cluster.world.network.heal()
        return True

    async def _clock(self, action: Action, rng: random.Random) -> bool:
        """Set one clock a week off, and correct all others. If most clocks were wrong, no node could detect it."""
        for host in self._cluster.hosts():
            host.clock.offset = 0.0
        self._cluster.host(action.home).clock.offset = rng.choice((-_WEEK, _WEEK))
        return True

    async def _full(self, action: Action, rng: random.Random) -> bool:
        await self._cluster.fill_disk(action.home, rng.choice((0, 10_000, 100_000)), rng.uniform(5, 30))
        return True

    async def _lost(self, action: Action, rng: random.Random) -> bool:
        cluster = self._cluster
        async with cluster.locks[action.home]:
            if not cluster.can_lose(action.home):
                return False
            cluster.restored.add(action.home)
            await cluster.grid.cut_power(action.home)
            lose_store(cluster.host(action.home))
            cluster.start(action.home)
        return True

    async def _back_up(self, action: Action, rng: random.Random) -> bool:
        self._cluster.backups[action.home] = copy_disk(self._cluster.world, self._cluster.host(action.home).disk)
        return True

    async def _restore(self, action: Action, rng: random.Random) -> bool:
        cluster, home = self._cluster, action.home
        if home not in cluster.backups or not cluster.can_lose(home):
            return False
        async with cluster.locks[home]:
            cluster.restored.add(home)
            self._model.note_rollback(home)
            await cluster.grid.cut_power(home)
            cluster.host(home).disk = copy_disk(cluster.world, cluster.backups[home])
            cluster.start(home)
        return True
