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
from capsa.core.control.commands import EmptyBin
from capsa.core.files.pack_usage import Rewrite
from capsa.errors import IntegrityError, NotFoundError
from capsa.testing.swarm.contents import CANARY, content
from capsa.testing.swarm.packs.model import Model, Share
from capsa.testing.swarm.packs.plans import PackActionKind
from capsa.testing.swarm.snapshots.cluster import Cluster
from capsa.testing.swarm.snapshots.plans import Action
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SHAPE, SimulatedClient

_PATHS: Final = tuple(f"{folder}/kanarie {number}" for folder in "abc" for number in range(6))
_SIZES: Final = (100, 200, 400, 500, 500, 700, 2_500, 6_000)
_BINNED_SECONDS: Final = 20.0
"""How long a removed file must be restorable: half of the bin's retention time in this workload."""


def _related_content(rng: random.Random) -> bytes:
    """Return file content that partly deduplicates: a prefix of one of four texts, often with an insertion."""
    text = content(rng.randrange(4), max(_SIZES)).hex().encode()[: rng.choice(_SIZES)]
    place = rng.randrange(len(text))
    return text[:place] + (CANARY + rng.randbytes(5)) * rng.randrange(2) + text[place:]


def _now() -> float:
    return asyncio.get_running_loop().time()


@contextmanager
def _ending_versions(paths: Iterable[str], *times: MutableMapping[str, float]) -> Iterator[None]:
    """Wrap a simulated command that may replace or remove files, so that the test's model knows when it ended.

    On exit, even after a failure, each mapping in `times` gets the current time for each path.
    """
    try:
        yield
    finally:
        for one in times:
            one.update(dict.fromkeys(paths, _now()))


class Actions:
    """Executes the planned actions of the packs workload."""

    def __init__(self, cluster: Cluster, model: Model) -> None:
        self._cluster = cluster
        self._model = model
        self._do = {
            PackActionKind.PUT: self._put,
            PackActionKind.RETAIN: self._retain,
            PackActionKind.MOVE: self._move,
            PackActionKind.REMOVE: self._remove,
            PackActionKind.BRING_BACK: self._bring_back,
            PackActionKind.SHARE: self._share,
            PackActionKind.SNAPSHOT: self._snapshot,
            PackActionKind.FORGET: self._forget,
            PackActionKind.COMPACT: self._compact,
            PackActionKind.EMPTY: self._empty,
            PackActionKind.INDEX: self._index,
        }

    async def do(self, action: Action) -> object:
        """Execute one action, and check the catalog. Return whether it changed something, or the command's failure."""
        cluster, kind = self._cluster, PackActionKind(action.kind)
        async with AsyncExitStack() as lock:
            if kind in (PackActionKind.SNAPSHOT, PackActionKind.FORGET, PackActionKind.COMPACT):
                await lock.enter_async_context(cluster.turns[action.home])
            work = partial(self._do[kind], action.home, random.Random(action.seed))
            outcome = await cluster.run(action.home, work, steps=action.steps)
        await cluster.run(action.home, self._model.check)
        return outcome

    def _note(self, stored: Stored, begun: float) -> bool:
        if is_new := stored.error is None and not stored.unchanged:
            self._model.stored[stored.version] = stored.path, begun
        return is_new

    async def _put(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        files, begun = {path: _related_content(rng) for path in rng.sample(_PATHS, rng.randint(4, 14))}, _now()
        options = PutOptions(new_version=True, wait=rng.random() < 0.8, movable=rng.random() < 0.9)
        return any([self._note(one, begun) async for one in client.put_each(files, options)])

    async def _retain(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        paths = rng.sample(_PATHS, 9)
        files = {path: data for path in paths if (data := await client.get_path(path)) is not None}
        options = PutOptions(retain_until=int(client.host.clock.now()) + 3, movable=True)
        with _ending_versions(files, self._model.ended):
            return bool(await client.put(files, options))

    async def _move(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        model, (source, target) = self._model, rng.sample(rng.choice((_PATHS, _PATHS, "abc")), 2)
        route, begun = Route(source, target, move=rng.random() < 0.8, new_version=True, merge=True), _now()
        with _ending_versions(paths := [path for path in _PATHS if route.is_source(path)], model.ended):
            try:
                return any([self._note(one.stored, begun) async for one in client.files.mover.carry(route)])
            finally:
                for share in model.shares:
                    share.paths.update([route.target_of(path) for path in paths if path in share.paths])

    async def _remove(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        with _ending_versions(paths := rng.sample(_PATHS, rng.randint(6, 14)), self._model.ended, self._model.removed):
            return any([one.error is None async for one in client.files.remover.remove(paths)])

    async def _bring_back(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        contents, begun = await client.files.catalog.contents(), _now()
        binned = [removed_versions_of(view, contents) async for view in contents.scan_removed() if not view.versions]
        wanted = [RestoreRequest(some[0].version, some[0].version.key) for some in binned if some][:5]
        stored = await client.files.restorer.restore(wanted)
        seconds = min(_BINNED_SECONDS, _now() - self._model.emptied)
        kept = {one.claim for one in self._cluster.promises.binned(client.host.clock.now(), seconds)}
        for request, one in zip(wanted, stored, strict=True):
            if isinstance(one.error, IntegrityError | NotFoundError) and request.version.claim in kept:
                violated(Invariant.PACKS_KEPT, f"{one.path} is not in the bin: {one.error!r}")
        return sum(self._note(one, begun) for one in stored) > 0

    async def _share(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        """Share a few files that this device stored.

        Another device might be compacting its own files at this moment.
        """
        begun, catalog = _now(), client.files.catalog
        own = [view.versions[0] async for view in (await catalog.contents()).scan("")]
        own = [one for one in own if one.packing and one.dot.device == client.files.device]
        for one in rng.sample(own, min(3, len(own))):
            version = await catalog.pin(one)
            self._model.shares.append(Share(version.cap, version.digest, {version.key}, begun))
        return bool(own)

    async def _snapshot(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        name = f"s{rng.randrange(2**32)}"
        await self._cluster.snapshots(home, client).make(rng.choice(("", "", "a")), name)
        return self._model.snapshots.setdefault(name, True)

    async def _forget(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        found = await read_snapshots(client.link, await client.files.catalog.contents())
        chosen = rng.sample(found, min(1, len(found)))
        self._model.snapshots |= {one.name: False for one in chosen}
        await self._cluster.snapshots(home, client).forget(chosen)
        return bool(chosen)

    async def _compact(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        contents = await client.files.catalog.contents()
        survey = Survey(client.link, contents, CompactionRules(client.host.clock.now(), puts=rng.random() < 0.5), SHAPE)
        await survey.measure()
        rewrite = survey.usage.choose(10**9, SHAPE)
        # Few packs are mostly unused in this workload, so random packs are often rewritten, which must be just as safe.
        if rng.random() < 0.7:
            uses = {pack: use for pack, use in survey.usage.packs.items() if not use.pinned and rng.random() < 0.7}
            rewrite = Rewrite(frozenset(uses), series=frozenset(one for use in uses.values() for one in use.series))
        if rewrite.packs:
            contents.check_whole("No space can be freed now")
            await Compactor(client.files, self._cluster.snapshots(home, client), rewrite, ignore_progress).run(survey)
        return bool(rewrite.packs)

    async def _empty(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        self._model.emptied = math.inf
        for one in self._cluster.homes:
            await self._cluster.run(one, lambda other: other.link.ask(EmptyBin()))
        self._model.emptied = _now()
        return True

    async def _index(self, home: str, rng: random.Random, client: SimulatedClient) -> bool:
        disk = self._cluster.host(home).disk
        files = {name: len(data) for name, data in disk.contents().items() if name.startswith("pieces.db") and data}
        for name, size in files.items() if rng.random() < 0.6 else ():
            for _ in range(20):
                disk.rot(name, rng.randrange(size), rng.randint(1, 255))
        if files and rng.random() < 0.5:
            disk.replace("pieces.db")
        return bool(files)
