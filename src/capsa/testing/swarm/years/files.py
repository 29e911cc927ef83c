"""The owner's commands for files and snapshots. Each returns whether it came to its end."""

from __future__ import annotations

import io
import random
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Final

from capsa.api.copies.offload import offload
from capsa.api.files.put import NewFile, PutOptions, write_several
from capsa.api.files.remove import Removal
from capsa.api.home.connection import CommandContext
from capsa.api.results import FailedFile, OffloadedFile, RemovedFile
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import list_snapshots
from capsa.api.view.access_keys import AccessKeys
from capsa.api.view.guard import BackedUpFolders, CatalogContext, Guard
from capsa.api.view.objects import ObjectView
from capsa.client.catalog.current import CatalogLostError
from capsa.client.encode.intake import IntakeBuffers
from capsa.core.access import AccessKey, Right
from capsa.core.catalog.labels import Labels
from capsa.core.files.pages import DEFAULT_SHAPE
from capsa.errors import CapsaError
from capsa.testing.swarm.contents import content
from capsa.testing.swarm.ledger import PutStatus
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import GOSSIP_SECONDS, LARGE, Cluster, Command, now
from capsa.testing.swarm.years.model import Model
from capsa.testing.world.sources import START

PATHS: Final = tuple(f"files/kanarie {number}" for number in range(5))
OBJECTS: Final = tuple(f"objects/kanarie {number}" for number in range(3))
_ACCESS_KEY: Final = AccessKey("program", "P", "secret", ("objects",), frozenset(Right))
_MODIFIED: Final = datetime.fromtimestamp(START, UTC)


def draw_content(rng: random.Random) -> bytes:
    """Return one of few contents, so that files share blocks."""
    return content(rng.randrange(8), rng.choice((0, 100, 700, LARGE)))


class Files:
    """Stores, removes, offloads and reads files; makes and forgets snapshots."""

    def __init__(self, cluster: Cluster, model: Model) -> None:
        self._cluster = cluster
        self._model = model

    async def put(self, how: Command, rng: random.Random) -> bool:
        """Store some files, and check that this succeeds regardless of which members are online."""
        cluster, model, begun = self._cluster, self._model, now()
        contents = {path: draw_content(rng) for path in rng.sample(PATHS, rng.randint(1, 3))}
        files = [NewFile(path, data, _MODIFIED) for path, data in contents.items()]

        async def work(connection: CommandContext) -> bool:
            puts = {path: model.begin_put(how.home, path, data) for path, data in contents.items()}
            options = PutOptions(new_version=True, wait=rng.random() < 0.7)
            for stored in await write_several(connection, files, options):
                if isinstance(stored, FailedFile):
                    raise stored.error
                model.acknowledge(puts[stored.key], stored)
            return True

        outcome = await cluster.command(how, work)
        if isinstance(outcome, CatalogLostError) and model.has_lost_catalog(how.home):
            # This failure is correct. The owner recovers on a new computer after the sequential phase.
            return False
        if outcome is not True and not how.steps and cluster.has_run(how.home, since=begun):
            violated(Invariant.CAN_PUT, f"{how.home} cannot: {outcome!r}")
        return outcome is True

    async def write_objects(self, how: Command, rng: random.Random) -> bool:
        """Write two objects and delete a third, as the S3 frontend does for a bucket without versioning."""
        model, (*written, deleted) = self._model, rng.sample(OBJECTS, len(OBJECTS))

        async def work(connection: CommandContext) -> bool:
            for path in written:
                with model.removing(how.home, [path], of=self._cluster.computers):
                    put = model.begin_put(how.home, path, draw_content(rng))
                    await (await _object_view(connection)).write(path, _stream(put.content), lambda piece: None, Labels)
                model.ledger.acknowledge(path, put, now(), unchanged=False)
            with model.removing(how.home, [deleted], of=self._cluster.computers):
                await (await _object_view(connection)).delete(deleted, None, None)
            return True

        return await self._cluster.command(how, work) is True

    async def remove(self, how: Command, rng: random.Random) -> bool:
        """Remove some random paths, with all their versions."""
        model, paths = self._model, rng.sample(PATHS, rng.randint(1, 3))

        async def work(connection: CommandContext) -> bool:
            with model.removing(how.home, paths, of=self._cluster.computers) as removals:
                async for one in Removal(paths, version=None, recursive=False).run(connection):
                    if isinstance(one, RemovedFile):
                        model.ledger.acknowledge_removal(removals[one.key], now())
            return True

        return await self._cluster.command(how, work) is True

    async def offload(self, how: Command, rng: random.Random, *, undo: bool = False) -> bool:
        """Offload all files, or fetch them back."""

        async def work(connection: CommandContext) -> bool:
            outcomes = [one async for one in offload(connection, ["."], recursive=True, undo=undo)]
            return any(isinstance(one, OffloadedFile) for one in outcomes)

        return await self._cluster.command(how, work) is True

    async def snapshot(self, how: Command, rng: random.Random) -> bool:
        """Make a snapshot of everything."""

        async def work(connection: CommandContext) -> bool:
            return (await make_snapshot(connection)).complete

        return await self._cluster.command(how, work) is True

    async def forget(self, how: Command, rng: random.Random) -> bool:
        """Forget some snapshots, whichever computer made them."""

        async def work(connection: CommandContext) -> bool:
            if ids := [one.id for one in await list_snapshots(connection) if rng.random() < 0.6]:
                self._model.forgotten.update(ids)
                await forget_snapshots(connection, SnapshotChoice(ids))
            return bool(ids)

        return await self._cluster.command(how, work) is True

    async def read(self, how: Command, rng: random.Random) -> bool:
        """Check that a computer can read every fully replicated file that the online computers have."""
        cluster, model, since = self._cluster, self._model, now() - GOSSIP_SECONDS
        due, found = self._due(how.home, since), set[tuple[str, bytes]]()
        failures = list[CapsaError]()

        async def work(connection: CommandContext) -> bool:
            reader = connection.reader(listed=True)
            for view in (await (await connection.contents()).look_up_all({path for path, _ in due})).values():
                for version in (one for one in view.versions if (one.key, model.contents[one.digest]) in due):
                    out = io.BytesIO()
                    try:
                        await reader.read(await reader.open(version.cap), out)
                    except CapsaError as error:
                        failures.append(error)
                        continue
                    if out.getvalue() != model.contents[version.digest]:
                        violated(Invariant.RIGHT_BYTES, f"{view.path} at {how.home}")
                    found.add((view.path, out.getvalue()))
            return True

        outcome = await cluster.command(Command(how.home), work)
        if cluster.has_run(how.home, since=since) and (missed := (due & self._due(how.home, since)) - found):
            violated(Invariant.READS_BACK, f"{how.home} cannot read {min(missed)[0]}: {(*failures, outcome)[0]!r}")
        return bool(found)

    def _due(self, home: str, since: float) -> set[tuple[str, bytes]]:
        """Return the paths and contents that a computer must be able to read from peers online since the given time."""
        cluster, model = self._cluster, self._model
        others = [
            one for one in cluster.homes if cluster.answers(one, since=since) and cluster.answers(home, since=since)
        ]
        data_view = cluster.data_view({home, *others})
        there = {
            (path, model.contents[one.digest])
            for path, view in data_view.views.items()
            for one in view.versions
            if data_view.has(one)
        }
        stored = (one for one in model.complete if one.put.status is PutStatus.STORED and one.put.ended <= since)
        return there & {(one.path, one.put.content) for one in stored}


async def _object_view(connection: CommandContext) -> ObjectView:
    async def look() -> CatalogContext:
        return CatalogContext(connection, await connection.contents())

    root = connection.home.root
    if not (keys := AccessKeys(root)).all():
        keys.add(_ACCESS_KEY)
    guard = Guard(_ACCESS_KEY, keys, BackedUpFolders(root), connection.clock)
    return ObjectView(guard, await look(), look, IntakeBuffers(DEFAULT_SHAPE))


async def _stream(data: bytes) -> AsyncIterator[bytes]:
    yield data
