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
from capsa.api.view.guard import BackedUpFolders, Guard, Sight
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
from capsa.testing.swarm.years.book import Book
from capsa.testing.swarm.years.cast import HEARD_SECONDS, LARGE, Cast, Command, now
from capsa.testing.world.sources import START

PATHS: Final = tuple(f"files/kanarie {number}" for number in range(5))
OBJECTS: Final = tuple(f"objects/kanarie {number}" for number in range(3))
_ACCESS_KEY: Final = AccessKey("program", "P", "secret", "objects", frozenset(Right))
_MODIFIED: Final = datetime.fromtimestamp(START, UTC)


def draw_content(chance: random.Random) -> bytes:
    """Return one of few contents, so that files share blocks."""
    return content(chance.randrange(8), chance.choice((0, 100, 700, LARGE)))


class Files:
    """Stores, removes, offloads and reads files; makes and forgets snapshots."""

    def __init__(self, cast: Cast, book: Book) -> None:
        self._cast = cast
        self._book = book

    async def put(self, how: Command, chance: random.Random) -> bool:
        """Store some files, and check that this succeeds regardless of which members are online."""
        cast, book, begun = self._cast, self._book, now()
        files = [NewFile(path, draw_content(chance), _MODIFIED) for path in chance.sample(PATHS, chance.randint(1, 3))]

        async def work(connection: CommandContext) -> bool:
            puts = {file.key: book.begin_put(how.home, file.key, file.data) for file in files}
            options = PutOptions(new_version=True, wait=chance.random() < 0.7)
            for stored in await write_several(connection, files, options):
                if isinstance(stored, FailedFile):
                    raise stored.error
                book.acknowledge(puts[stored.key], stored)
            return True

        outcome = await cast.command(how, work)
        if isinstance(outcome, CatalogLostError) and book.has_lost_catalog(how.home):
            return False  # it names the loss, and the owner recovers once the routine is over
        if outcome is not True and not how.steps and cast.has_run(how.home, since=begun):
            violated(Invariant.CAN_PUT, f"{how.home} cannot: {outcome!r}")
        return outcome is True

    async def write_objects(self, how: Command, chance: random.Random) -> bool:
        """Write two objects and delete a third, as the S3 frontend does for a bucket without versioning."""
        book, (*written, deleted) = self._book, chance.sample(OBJECTS, len(OBJECTS))

        async def work(connection: CommandContext) -> bool:
            for path in written:
                with book.removing(how.home, [path], of=self._cast.computers):
                    put = book.begin_put(how.home, path, draw_content(chance))
                    await (await _object_view(connection)).write(path, _stream(put.content), lambda piece: None, Labels)
                book.ledger.acknowledge(path, put, now(), unchanged=False)
            with book.removing(how.home, [deleted], of=self._cast.computers):
                await (await _object_view(connection)).delete(deleted, None, None)
            return True

        return await self._cast.command(how, work) is True

    async def remove(self, how: Command, chance: random.Random) -> bool:
        """Remove some random paths, with all their versions."""
        book, paths = self._book, chance.sample(PATHS, chance.randint(1, 3))

        async def work(connection: CommandContext) -> bool:
            with book.removing(how.home, paths, of=self._cast.computers) as removals:
                async for one in Removal(paths, version=None, recursive=False).run(connection):
                    if isinstance(one, RemovedFile):
                        book.ledger.acknowledge_removal(removals[one.key], now())
            return True

        return await self._cast.command(how, work) is True

    async def offload(self, how: Command, chance: random.Random, *, undo: bool = False) -> bool:
        """Offload all files, or fetch them back."""

        async def work(connection: CommandContext) -> bool:
            outcomes = [one async for one in offload(connection, ["."], recursive=True, undo=undo)]
            return any(isinstance(one, OffloadedFile) for one in outcomes)

        return await self._cast.command(how, work) is True

    async def snapshot(self, how: Command, chance: random.Random) -> bool:
        """Make a snapshot of everything."""

        async def work(connection: CommandContext) -> bool:
            return (await make_snapshot(connection)).complete

        return await self._cast.command(how, work) is True

    async def forget(self, how: Command, chance: random.Random) -> bool:
        """Forget some snapshots, whichever computer made them."""

        async def work(connection: CommandContext) -> bool:
            if ids := [one.id for one in await list_snapshots(connection) if chance.random() < 0.6]:
                self._book.forgotten.update(ids)
                await forget_snapshots(connection, SnapshotChoice(ids))
            return bool(ids)

        return await self._cast.command(how, work) is True

    async def read(self, how: Command, chance: random.Random) -> bool:
        """Check that a computer can read every fully replicated file that the online computers have."""
        cast, book, since = self._cast, self._book, now() - HEARD_SECONDS
        due, found = self._due(how.home, since), set[tuple[str, bytes]]()
        failures = list[CapsaError]()

        async def work(connection: CommandContext) -> bool:
            reader = connection.reader(listed=True)
            for view in (await (await connection.contents()).look_up_all({path for path, _ in due})).values():
                for version in (one for one in view.versions if (one.key, book.contents[one.digest]) in due):
                    out = io.BytesIO()
                    try:
                        await reader.read(await reader.open(version.cap), out)
                    except CapsaError as error:
                        failures.append(error)
                        continue
                    if out.getvalue() != book.contents[version.digest]:
                        violated(Invariant.RIGHT_BYTES, f"{view.path} at {how.home}")
                    found.add((view.path, out.getvalue()))
            return True

        outcome = await cast.command(Command(how.home), work)
        if cast.has_run(how.home, since=since) and (missed := (due & self._due(how.home, since)) - found):
            violated(Invariant.READS_BACK, f"{how.home} cannot read {min(missed)[0]}: {(*failures, outcome)[0]!r}")
        return bool(found)

    def _due(self, home: str, since: float) -> set[tuple[str, bytes]]:
        """Return the paths and contents that a computer must be able to read from peers online since the given time."""
        cast, book = self._cast, self._book
        others = [one for one in cast.homes if cast.answers(one, since=since) and cast.answers(home, since=since)]
        look = cast.look({home, *others})
        there = {
            (path, book.contents[one.digest])
            for path, view in look.views.items()
            for one in view.versions
            if look.has(one)
        }
        stored = (one for one in book.complete if one.put.status is PutStatus.STORED and one.put.ended <= since)
        return there & {(one.path, one.put.content) for one in stored}


async def _object_view(connection: CommandContext) -> ObjectView:
    async def look() -> Sight:
        return Sight(connection, await connection.contents())

    root = connection.home.root
    if not (keys := AccessKeys(root)).all():
        keys.add(_ACCESS_KEY)
    guard = Guard(_ACCESS_KEY, keys, BackedUpFolders(root), connection.clock)
    return ObjectView(guard, await look(), look, IntakeBuffers(DEFAULT_SHAPE))


async def _stream(data: bytes) -> AsyncIterator[bytes]:
    yield data
