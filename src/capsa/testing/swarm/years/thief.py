"""A thief with unlocked keys destroys as much as commands allow, and the owner restores the state before the theft.

Every version and snapshot that the friends had then must be restorable, if these friends have kept their stores and are
online. Nothing is required once the bins may have expired, or if the catalog changes during the restore.
"""

from __future__ import annotations

import asyncio
import random
from datetime import UTC, datetime

from msgspec import Struct

from capsa.api.files.bin import empty_bin, restore_at
from capsa.api.files.remove import Removal
from capsa.api.home.connection import CommandContext
from capsa.api.results import FailedFile
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import list_snapshots
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.heads import Head
from capsa.core.catalog.old_heads import by_device
from capsa.core.files.caps import Cap
from capsa.core.snapshots.differences import content_of
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.backups import Backups
from capsa.testing.swarm.years.book import Book
from capsa.testing.swarm.years.cast import HEARD_SECONDS, Cast, Command, now
from capsa.testing.swarm.years.files import OBJECTS, PATHS
from capsa.testing.swarm.years.oracle import Knowledge, Look
from capsa.testing.swarm.years.plans import Seen
from capsa.testing.swarm.years.troubles import Troubles


class _Past(Struct, frozen=True):
    """The state of the cluster just before a theft, which the owner must be able to restore."""

    time: float
    """The Unix time of the restore point."""
    at: float
    """The event loop time at which this state was recorded."""
    friends: dict[str, Knowledge]
    """The data that each friend had just before the restore point."""
    all: Look
    """The files that all computers together had just after the restore point."""
    is_overtaken: bool
    """Whether a catalog head of that time was quickly followed by two more. Holders keep only two heads per second."""


class Thief:
    """Simulates a destructive theft of a computer, and the recovery from it. Each action returns if it completed."""

    def __init__(self, cast: Cast, book: Book, backups: Backups, troubles: Troubles) -> None:
        self._cast = cast
        self._book = book
        self._backups = backups
        self._troubles = troubles
        self._past: _Past | None = None

    async def steal(self, how: Command, chance: random.Random) -> bool:
        """Garble the folder and back it up, remove all files, forget snapshots, empty the bin; lose the computer."""
        cast, book = self._cast, self._book
        time, at = cast.host(how.home).clock.now() + 0.5, now()
        friends = {one: cast.knowledge(one) for one in cast.friends}
        await asyncio.sleep(2)  # heads are dated to the second
        is_overtaken = any(_is_overtaken(known, cast.knowledge(one)) for one, known in friends.items())
        self._past = _Past(time, at, friends, cast.look(cast.homes), is_overtaken)

        async def remove(connection: CommandContext) -> None:
            async for _ in Removal(["."], version=None, recursive=True, from_snapshots=True).run(connection):
                pass

        async def forget(connection: CommandContext) -> None:
            if ids := [one.id for one in await list_snapshots(connection) if chance.random() < 0.7]:
                book.forgotten.update(ids)
                await forget_snapshots(connection, SnapshotChoice(ids))

        paths = {
            *PATHS,
            *OBJECTS,
            *(path for home in cast.computers for path in self._backups.folder(home).stored_paths),
        }
        with cast.busy(how.home):
            await self._backups.garble(how, chance)
            with book.rewriting(), book.removing(how.home, sorted(paths), of=cast.computers):
                await cast.command(how, remove)
                await cast.command(how, forget)
        await cast.command(how, empty_bin)
        return await self._troubles.lose(how, chance)

    async def rewind(self, how: Command, chance: random.Random) -> bool:
        """Restore all that was stored before the theft, as `bin restore --at` does."""
        cast, home, past = self._cast, how.home, self._past
        if past is None:
            return False

        async def work(connection: CommandContext) -> list[FailedFile]:
            results = restore_at(connection, datetime.fromtimestamp(past.time, UTC))
            return [one async for one in results if isinstance(one, FailedFile)]

        begun, heads = now(), self._heads_of_others(home)
        with self._book.rewriting():
            outcome = await cast.command(how, work)
        is_calm = cast.busy_until(home) < begun and heads == self._heads_of_others(home)
        in_time = cast.host(home).clock.now() + 1 < past.time + cast.timing.bin
        failures = outcome if isinstance(outcome, list) else []
        if past.is_overtaken and any(one.key.startswith("computer ") for one in failures):
            return True  # the command has said that it had to use an earlier catalog
        if is_calm and in_time and outcome is not None and cast.answers(home, since=begun):
            self._check(home, past, self._witnessed(past, begun), outcome)
        return isinstance(outcome, list)

    def _heads_of_others(self, home: str) -> set[Head]:
        return {head for head in self._cast.knowledge(home).heads if head.device != self._cast.node(home)}

    def _witnessed(self, past: _Past, begun: float) -> Look:
        """Return the pre-theft data of the friends who have lost nothing since, and were online during the restore."""
        cast, troubles = self._cast, self._troubles
        hit = {loss.home for loss in self._book.losses if loss.at >= past.at} | troubles.leaving | troubles.evicting
        spared = (one for one in past.friends if one not in hit and cast.answers(one, since=begun - HEARD_SECONDS))
        return cast.oracle.look(past.friends[one] for one in spared)

    def _restores_alike(self, one: VersionEntry, other: VersionEntry | None) -> bool:
        """Whether two entries have the same content, time and permissions; in different packs, their caps differ."""
        if other is None or (content_of(one), one.mtime_ns) != (content_of(other), other.mtime_ns):
            return False
        return self._cast.oracle.root(one).mode == self._cast.oracle.root(other).mode

    def _check(self, home: str, past: _Past, then: Look, outcome: object) -> None:
        """Check that a computer has restored everything in the view `then`, and add the restored files to the model."""
        cast, book = self._cast, self._book
        today = cast.oracle.look(map(cast.knowledge, cast.members), cast.knowledge(home).heads)
        for path, view in then.views.items():
            still, there = past.all.view(path), {one.cap: one for one in today.view(path).readable if today.has(one)}
            for version in (one for one in view.readable if one in still.readable and then.has(one)):
                if version.is_folder_metadata and any(self._restores_alike(version, one) for one in there.values()):
                    continue
                if (back := there.get(version.cap)) is None:
                    violated(Invariant.THEFT_UNDONE, f"{home} lacks a version of {path}: {outcome!r}")
                current = today.view(path).current
                is_shown = current is not None and current.cap in there and self._restores_alike(version, current)
                if version == view.current == still.current and not is_shown:
                    violated(Invariant.THEFT_UNDONE, f"{home} shows another version of {path}: {outcome!r}")
                if back.dot.device == cast.node(home) and version in view.versions:
                    put = book.begin_put(home, path, book.contents[version.digest])
                    book.ledger.acknowledge(path, put, now(), unchanged=False)
                    cast.reached.note(Seen.VERSION_BACK)
        for time, prefix, _ in sorted((wanted := _snapshots(then) & _snapshots(past.all)) - _snapshots(today)):
            violated(Invariant.THEFT_UNDONE, f"{home} lacks the snapshot of {prefix!r} at {time}: {outcome!r}")
        if wanted:
            cast.reached.note(Seen.SNAPSHOT_BACK)
        book.check()


def _is_overtaken(earlier: Knowledge, later: Knowledge) -> bool:
    sequences = {heads[0].device: heads[0].sequence for heads in by_device(earlier.heads)}
    return any(head.sequence >= sequences.get(head.device, head.sequence) + 2 for head in later.heads)


def _snapshots(look: Look) -> set[tuple[int, str, frozenset[tuple[str, Cap]]]]:
    """Return the time, the folder and the files of each snapshot that can be read: a restored one has a new id."""
    return {
        (record.created, record.prefix, frozenset((one.key, one.cap) for one in look.shown_by(record) or ()))
        for record in look.snapshots()
        if look.has_snapshot(record)
    }
