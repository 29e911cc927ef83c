"""The actions of the packs workload, each of which runs as one command."""

from __future__ import annotations

import asyncio
import math
import random
from collections.abc import Iterable, Iterator, MutableMapping
from contextlib import AsyncExitStack, contextmanager
from functools import partial
from typing import Final

from capsa.client.bin.listing import removed_versions_of
from capsa.client.bin.restorer import RestoreRequest
from capsa.client.compaction.compactor import Compactor
from capsa.client.compaction.survey import CompactionRules, Survey
from capsa.client.listings.snapshots import read_snapshots
from capsa.client.scan.jobs import PutOptions, Stored, ignore_progress
from capsa.core.catalog.moves import Route
from capsa.core.control.commands import BinEmptied, EmptyBin
from capsa.core.files.pack_usage import Rewrite
from capsa.errors import IntegrityError, NotFoundError
from capsa.testing.swarm.contents import CANARY, content
from capsa.testing.swarm.packs.book import Book, Share
from capsa.testing.swarm.packs.plans import Deed
from capsa.testing.swarm.snapshots.cast import Cast
from capsa.testing.swarm.snapshots.plans import Act
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SHAPE, SimulatedClient

_PATHS: Final = tuple(f"{folder}/kanarie {number}" for folder in "abc" for number in range(6))
_SIZES: Final = (100, 200, 400, 500, 500, 700, 2_500, 6_000)
_BINNED_SECONDS: Final = 20.0
"""How long a removed file must be restorable: half of the bin's retention time in this workload."""


def _related(chance: random.Random) -> bytes:
    """Return file content that partly deduplicates: a prefix of one of four texts, often with an insertion."""
    text = content(chance.randrange(4), max(_SIZES)).hex().encode()[: chance.choice(_SIZES)]
    place = chance.randrange(len(text))
    return text[:place] + (CANARY + chance.randbytes(5)) * chance.randrange(2) + text[place:]


def _now() -> float:
    return asyncio.get_running_loop().time()


@contextmanager
def _ending(paths: Iterable[str], *times: MutableMapping[str, float]) -> Iterator[None]:
    """On exit, record in each mapping the current time as the last moment at which the paths may have lost versions."""
    try:
        yield
    finally:
        for one in times:
            one.update(dict.fromkeys(paths, _now()))


class Acts:
    """Executes the planned actions of the packs workload."""

    def __init__(self, cast: Cast, book: Book) -> None:
        self._cast = cast
        self._book = book
        self._do = {
            Deed.PUT: self._put,
            Deed.RETAIN: self._retain,
            Deed.MOVE: self._move,
            Deed.REMOVE: self._remove,
            Deed.BRING_BACK: self._bring_back,
            Deed.SHARE: self._share,
            Deed.SNAPSHOT: self._snapshot,
            Deed.FORGET: self._forget,
            Deed.COMPACT: self._compact,
            Deed.EMPTY: self._empty,
            Deed.INDEX: self._index,
        }

    async def do(self, act: Act) -> object:
        """Execute one action, and check the catalog. Return whether it changed something, or the command's failure."""
        cast, deed = self._cast, Deed(act.does)
        async with AsyncExitStack() as turn:
            if deed in (Deed.SNAPSHOT, Deed.FORGET, Deed.COMPACT):
                await turn.enter_async_context(cast.turns[act.home])
            work = partial(self._do[deed], act.home, random.Random(act.chance))
            outcome = await cast.run(act.home, work, steps=act.steps)
        await cast.run(act.home, self._book.check)
        return outcome

    def _note(self, stored: Stored, begun: float) -> bool:
        if is_new := stored.error is None and not stored.unchanged:
            self._book.stored[stored.version] = stored.path, begun
        return is_new

    async def _put(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        files, begun = {path: _related(chance) for path in chance.sample(_PATHS, chance.randint(4, 14))}, _now()
        options = PutOptions(new_version=True, wait=chance.random() < 0.8, movable=chance.random() < 0.9)
        return any([self._note(one, begun) async for one in client.put_each(files, options)])

    async def _retain(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        paths = chance.sample(_PATHS, 9)
        files = {path: data for path in paths if (data := await client.get_path(path)) is not None}
        options = PutOptions(retain_until=int(client.host.clock.now()) + 3, movable=True)
        with _ending(files, self._book.ended):
            return bool(await client.put(files, options))

    async def _move(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        book, (source, target) = self._book, chance.sample(chance.choice((_PATHS, _PATHS, "abc")), 2)
        route, begun = Route(source, target, move=chance.random() < 0.8, new_version=True, merge=True), _now()
        with _ending(paths := [path for path in _PATHS if route.is_source(path)], book.ended):
            try:
                return any([self._note(one.stored, begun) async for one in client.files.mover.carry(route)])
            finally:
                for share in book.shares:
                    share.paths.update([route.target_of(path) for path in paths if path in share.paths])

    async def _remove(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        with _ending(paths := chance.sample(_PATHS, chance.randint(6, 14)), self._book.ended, self._book.removed):
            return any([one.error is None async for one in client.files.remover.remove(paths)])

    async def _bring_back(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        contents, begun = await client.files.catalog.contents(), _now()
        binned = [removed_versions_of(view, contents) async for view in contents.scan_removed() if not view.versions]
        wanted = [RestoreRequest(some[0].version, some[0].version.key) for some in binned if some][:5]
        stored = await client.files.restorer.restore(wanted)
        seconds = min(_BINNED_SECONDS, _now() - self._book.emptied)
        kept = {one.claim for one in self._cast.promises.binned(client.host.clock.now(), seconds)}
        for request, one in zip(wanted, stored, strict=True):
            if isinstance(one.error, IntegrityError | NotFoundError) and request.version.claim in kept:
                violated(Invariant.PACKS_KEPT, f"{one.path} is not in the bin: {one.error!r}")
        return sum(self._note(one, begun) for one in stored) > 0

    async def _share(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        """Share files of this device: another one might be moving its own just now."""
        begun, catalog = _now(), client.files.catalog
        own = [view.versions[0] async for view in (await catalog.contents()).scan("")]
        own = [one for one in own if one.packing and one.dot.device == client.files.device]
        for one in chance.sample(own, min(3, len(own))):
            version = await catalog.pin(one)
            self._book.shares.append(Share(version.cap, version.digest, {version.key}, begun))
        return bool(own)

    async def _snapshot(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        name = f"s{chance.randrange(2**32)}"
        await self._cast.snapshots(home, client).make(chance.choice(("", "", "a")), name)
        return self._book.snapshots.setdefault(name, True)

    async def _forget(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        found = await read_snapshots(client.link, await client.files.catalog.contents())
        chosen = chance.sample(found, min(1, len(found)))
        self._book.snapshots |= {one.name: False for one in chosen}
        await self._cast.snapshots(home, client).forget(chosen)
        return bool(chosen)

    async def _compact(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        contents = await client.files.catalog.contents()
        survey = Survey(
            client.link, contents, CompactionRules(client.host.clock.now(), puts=chance.random() < 0.5), SHAPE
        )
        await survey.measure()
        rewrite = survey.usage.choose(10**9, SHAPE)
        if chance.random() < 0.7:  # few packs are mostly dead here, and a rewrite of any others must be as safe
            uses = {pack: use for pack, use in survey.usage.packs.items() if not use.pinned and chance.random() < 0.7}
            rewrite = Rewrite(frozenset(uses), series=frozenset(one for use in uses.values() for one in use.series))
        if rewrite.packs:
            contents.check_whole("No space can be freed now")
            await Compactor(client.files, self._cast.snapshots(home, client), rewrite, ignore_progress).run(survey)
        return bool(rewrite.packs)

    async def _empty(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        self._book.emptied = math.inf
        for one in self._cast.homes:
            await self._cast.run(one, lambda other: other.link.ask(EmptyBin(), BinEmptied))
        self._book.emptied = _now()
        return True

    async def _index(self, home: str, chance: random.Random, client: SimulatedClient) -> bool:
        disk = self._cast.host(home).disk
        files = {name: len(data) for name, data in disk.contents().items() if name.startswith("pieces.db") and data}
        for name, size in files.items() if chance.random() < 0.6 else ():
            for _ in range(20):
                disk.rot(name, chance.randrange(size), chance.randint(1, 255))
        if files and chance.random() < 0.5:
            disk.replace("pieces.db")
        return bool(files)
