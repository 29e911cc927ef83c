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
from capsa.testing.swarm.snapshots.book import Book
from capsa.testing.swarm.snapshots.cast import Cast
from capsa.testing.swarm.snapshots.plans import PATHS, PREFIXES, Act, Does
from capsa.testing.world.inspection import copy_disk, lose_store
from capsa.testing.world.members import SimulatedClient

_SIZES: Final = (100, 700, 3_000, 9_000)
_WEEK: Final = 7 * 86400.0
_AWAY_SECONDS: Final = 70.0
"""How long a device stays offline, which is longer than bins keep data in this workload."""
_KEPT: Final = 2

_Do: TypeAlias = Callable[[Act, random.Random], Awaitable[bool]]


class Acts:
    """Executes the planned actions and faults of the snapshots workload."""

    def __init__(self, cast: Cast, book: Book) -> None:
        self._cast = cast
        self._book = book
        self._numbers = count(1)
        self._being_gone = Counter[str]()
        self.failure: object = None
        """What ended the last command that made or forgot snapshots, if it failed."""
        self._do: dict[Does, _Do] = {
            Does.PUT: self._put,
            Does.REMOVE: self._remove,
            Does.BRING_BACK: self._bring_back,
            Does.SNAPSHOT: self._snapshot,
            Does.FORGET: self._forget,
            Does.FORGET_OLD: self._forget,
            Does.AWAY: self._away,
            Does.TAKEN_FOR_GONE: self._taken_for_gone,
            Does.POWER: self._power,
            Does.HALVES: self._halves,
            Does.HEAL: self._heal,
            Does.CLOCK: self._clock,
            Does.FULL: self._full,
            Does.LOST: self._lost,
            Does.BACK_UP: self._back_up,
            Does.RESTORE: self._restore,
        }

    async def do(self, act: Act) -> bool:
        """Execute one action, and return whether it took effect."""
        return await self._do[Does(act.does)](act, random.Random(act.chance))

    # --- files

    async def _put(self, act: Act, chance: random.Random) -> bool:
        book, now = self._book, asyncio.get_running_loop().time
        paths = chance.sample(PATHS, chance.randint(1, 6))
        files = {path: book.know(content(chance.randrange(100), chance.choice(_SIZES))) for path in paths}

        async def work(client: SimulatedClient) -> None:
            puts = {path: book.ledger.begin_put(act.home, path, data, now()) for path, data in files.items()}
            async for stored in client.put_each(files, PutOptions(new_version=True, wait=chance.random() < 0.7)):
                if stored.error is None:
                    book.ledger.acknowledge(stored.path, puts[stored.path], now(), unchanged=stored.unchanged)

        return not isinstance(await self._cast.run(act.home, work, steps=act.steps), CapsaError)

    async def _remove(self, act: Act, chance: random.Random) -> bool:
        ledger, paths = self._book.ledger, chance.sample(PATHS, chance.randint(1, 9))

        async def work(client: SimulatedClient) -> None:
            removals = {path: ledger.begin_removal(act.home, path) for path in paths}
            async for removed in client.files.remover.remove(paths):
                if removed.error is None:
                    ledger.acknowledge_removal(removals[removed.path], asyncio.get_running_loop().time())

        return not isinstance(await self._cast.run(act.home, work, steps=act.steps), CapsaError)

    async def _bring_back(self, act: Act, chance: random.Random) -> bool:
        book, now = self._book, asyncio.get_running_loop().time

        async def work(client: SimulatedClient) -> None:
            views = [view async for view in (await client.files.catalog.contents()).scan_removed() if not view.versions]
            wanted = [RestoreRequest(view.removed[0], view.path) for view in views[:5]]
            puts = {
                one.path: book.ledger.begin_put(act.home, one.path, book.contents[one.version.digest], now())
                for one in wanted
            }
            for stored in await client.files.restorer.restore(wanted):
                if stored.error is None:
                    book.ledger.acknowledge(stored.path, puts[stored.path], now(), unchanged=stored.unchanged)

        return not isinstance(await self._cast.run(act.home, work, steps=act.steps), CapsaError)

    # --- snapshots

    async def _snapshot(self, act: Act, chance: random.Random) -> bool:
        return await self.make(act.home, chance.choice(PREFIXES), steps=act.steps)

    async def make(self, home: str, prefix: str = "", *, steps: int = 0) -> bool:
        """Make a snapshot with a new name, and return whether that succeeded."""
        cast, book, name = self._cast, self._book, f"s{next(self._numbers)}"

        async def work(client: SimulatedClient) -> None:
            begun = asyncio.get_running_loop().time()
            book.begun.add(name)
            marks = await read_snapshots(client.link, await client.files.catalog.contents(), SnapshotState.RELEASED)
            knows = any(mark.device == client.files.recorder.owner.device for mark in marks)
            if knows:
                # The device claims its snapshots' files again, and releases the old claims.
                book.released.add(home)
            made = await cast.snapshots(home, client).make(prefix, name)
            await book.renew(home, client)
            await book.note(home, client, made, begun, sure=home not in cast.restored and not cast.was_apart)
            # A device that has not heard that it was taken for gone cannot have claimed anything anew.
            if book.gone_until.get(home, 0.0) < begun and (knows or not book.released_claims(cast, home)):
                book.released.discard(home)

        async with cast.turns[home]:
            self.failure = await cast.run(home, work, steps=steps)
        return name in book.shown

    async def _forget(self, act: Act, chance: random.Random) -> bool:
        def choose(found: list[StoredSnapshot]) -> list[StoredSnapshot]:
            if act.does is Does.FORGET:
                return [chance.choice(found)]
            return [one for one in found if one not in found[-_KEPT:]]

        return await self._forget_some(act.home, choose, steps=act.steps)

    async def _forget_some(
        self,
        home: str,
        choose: Callable[[list[StoredSnapshot]], list[StoredSnapshot]],
        *,
        gone: Collection[str] = (),
        steps: int = 0,
    ) -> bool:
        cast, book, done = self._cast, self._book, False

        async def work(client: SimulatedClient) -> None:
            nonlocal done
            found = await read_snapshots(client.link, await client.files.catalog.contents())
            chosen = choose(found) if found else []
            names = {one.name for one in chosen}
            book.forgotten |= names
            await cast.snapshots(home, client, gone).forget(chosen)
            book.surely_forgotten |= names
            done = bool(names)

        async with cast.turns[home]:
            await cast.run(home, work, steps=steps)
        return done

    async def tidy(self, home: str) -> bool:
        """Clean up after interrupted snapshot commands, and return whether the cleanup completed."""
        cast = self._cast

        async def work(client: SimulatedClient) -> bool:
            await cast.snapshots(home, client).forget([])
            return True

        async with cast.turns[home]:
            self.failure = await cast.run(home, work)
            return self.failure is True

    # --- machines

    async def _away(self, act: Act, chance: random.Random) -> bool:
        return await self._rest(act.home, _AWAY_SECONDS)

    async def _taken_for_gone(self, act: Act, chance: random.Random) -> bool:
        """Isolate a device, while another device presumes it lost, forgets most of its snapshots and releases them."""
        cast, others = self._cast, [home for home in self._cast.plan.devices if home != act.home]
        if not others:
            return False
        device = cast.circle.members[act.home].device.node
        self._book.released.add(act.home)
        self._book.gone_until[act.home] = math.inf
        self._being_gone[act.home] += 1
        cast.fall_apart([act.home])
        made = await self.make(act.home)
        self._book.released.add(act.home)
        await self._forget_some(
            chance.choice(others),
            lambda found: [one for one in found if one.device == device and chance.random() < 0.8],
            gone=[act.home],
        )
        self._being_gone[act.home] -= 1
        if not self._being_gone[act.home]:
            self._book.gone_until[act.home] = asyncio.get_running_loop().time()
        await asyncio.sleep(chance.uniform(0, 20))
        cast.world.network.heal()
        return made

    async def _power(self, act: Act, chance: random.Random) -> bool:
        return await self._rest(act.home, chance.uniform(0, 10))

    async def _rest(self, home: str, seconds: float) -> bool:
        async with self._cast.locks[home]:
            await self._cast.circle.cut_power(home)
            await asyncio.sleep(seconds)
            self._cast.start(home)
        return True

    async def _halves(self, act: Act, chance: random.Random) -> bool:
        self._cast.world.network.heal()
        self._cast.fall_apart(chance.sample(self._cast.homes, len(self._cast.homes) // 2))
        return True

    async def _heal(self, act: Act, chance: random.Random) -> bool:
        self._cast.world.network.heal()
        return True

    async def _clock(self, act: Act, chance: random.Random) -> bool:
        """Set one clock a week off, and correct all others. If most clocks were wrong, no node could detect it."""
        for host in self._cast.hosts():
            host.clock.offset = 0.0
        self._cast.host(act.home).clock.offset = chance.choice((-_WEEK, _WEEK))
        return True

    async def _full(self, act: Act, chance: random.Random) -> bool:
        await self._cast.fill_disk(act.home, chance.choice((0, 10_000, 100_000)), chance.uniform(5, 30))
        return True

    async def _lost(self, act: Act, chance: random.Random) -> bool:
        cast = self._cast
        async with cast.locks[act.home]:
            if not cast.can_lose(act.home):
                return False
            cast.restored.add(act.home)
            await cast.circle.cut_power(act.home)
            lose_store(cast.host(act.home))
            cast.start(act.home)
        return True

    async def _back_up(self, act: Act, chance: random.Random) -> bool:
        self._cast.backups[act.home] = copy_disk(self._cast.world, self._cast.host(act.home).disk)
        return True

    async def _restore(self, act: Act, chance: random.Random) -> bool:
        cast, home = self._cast, act.home
        if home not in cast.backups or not cast.can_lose(home):
            return False
        async with cast.locks[home]:
            cast.restored.add(home)
            self._book.doubt(home)
            await cast.circle.cut_power(home)
            cast.host(home).disk = copy_disk(cast.world, cast.backups[home])
            cast.start(home)
        return True
