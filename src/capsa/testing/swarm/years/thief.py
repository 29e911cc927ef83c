"""A thief with unlocked keys destroys as much as commands allow, and the owner restores the state before the theft.

Every version and snapshot that the friends had then must be restorable, if these friends have kept their stores and are
online. Nothing is required once the bins may have expired, or if the catalog changes during the restore.
"""

from __future__ import annotations

import asyncio
import random
from datetime import UTC, datetime
from functools import partial

from msgspec import Struct

from capsa.api.files.bin import empty_bin, restore_at
from capsa.api.files.remove import Removal
from capsa.api.home.connection import CommandContext
from capsa.api.results import FailedFile
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import list_snapshots
from capsa.client.snapshots.rewind import ThinnedOutError
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.heads import Head
from capsa.core.catalog.old_heads import by_device
from capsa.core.files.caps import Cap
from capsa.core.snapshots.differences import content_of
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.backups import Backups
from capsa.testing.swarm.years.cluster import GOSSIP_SECONDS, Cluster, Command, now
from capsa.testing.swarm.years.faults import FaultInjector
from capsa.testing.swarm.years.files import OBJECTS, PATHS
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.oracle import DataView, NodeData
from capsa.testing.swarm.years.plans import RareEvent


class _RestorePoint(Struct, frozen=True):
    """The state of the cluster just before a theft, which the owner must be able to restore."""

    time: float
    """The Unix time of the restore point."""
    at: float
    """The event loop time at which this state was recorded."""
    friends: dict[str, NodeData]
    """The data that each friend had just before the restore point."""
    all: DataView
    """The files that all computers together had just after the restore point."""
    is_overtaken: bool
    """Whether a catalog of that time may be unrecoverable, because two newer versions followed it quickly.

    Holders keep only two versions (heads) of a catalog per second.
    """


class Thief:
    """Simulates the destructive theft of a computer, and the recovery. Each action returns whether it completed."""

    def __init__(self, cluster: Cluster, model: Model, backups: Backups, faults: FaultInjector) -> None:
        self._cluster = cluster
        self._model = model
        self._backups = backups
        self._faults = faults
        self._past: _RestorePoint | None = None

    async def steal(self, how: Command, rng: random.Random) -> bool:
        """Garble the folder and back it up, remove all files, forget snapshots, empty the bin; lose the computer."""
        cluster, model = self._cluster, self._model
        time, at = cluster.host(how.home).clock.now() + 0.5, now()
        friends = {one: cluster.data_of(one) for one in cluster.friends}
        # Catalog heads are dated to the second, so the theft must begin clearly after the restore point.
        await asyncio.sleep(2)
        is_overtaken = any(_is_overtaken(known, cluster.data_of(one)) for one, known in friends.items())
        self._past = _RestorePoint(time, at, friends, cluster.data_view(cluster.homes), is_overtaken)

        async def remove(connection: CommandContext) -> None:
            async for _ in Removal(["."], version=None, recursive=True, from_snapshots=True).run(connection):
                pass

        async def forget(connection: CommandContext) -> None:
            if ids := [one.id for one in await list_snapshots(connection) if rng.random() < 0.7]:
                model.forgotten.update(ids)
                await forget_snapshots(connection, SnapshotChoice(ids))

        paths = {
            *PATHS,
            *OBJECTS,
            *(path for home in cluster.computers for path in self._backups.folder(home).stored_paths),
        }
        with cluster.busy(how.home):
            await self._backups.garble(how, rng)
            with model.rewriting(), model.removing(how.home, sorted(paths), of=cluster.computers):
                await cluster.command(how, remove)
                await cluster.command(how, forget)
        await cluster.command(how, empty_bin)
        return await self._faults.lose(how, rng)

    async def rewind(self, how: Command, rng: random.Random) -> bool:
        """Restore all that was stored before the theft, as `bin restore --at` does."""
        cluster, home, past = self._cluster, how.home, self._past
        if past is None:
            return False

        async def work(connection: CommandContext, time: float = past.time) -> list[FailedFile]:
            results = restore_at(connection, datetime.fromtimestamp(time, UTC))
            return [one async for one in results if isinstance(one, FailedFile)]

        begun, heads = now(), self._heads_of_others(home)
        with self._model.rewriting():
            outcome = await cluster.command(how, work)
            if isinstance(outcome, ThinnedOutError):
                # The state of the restore point is no longer kept, so the owner follows the advice.
                return isinstance(await cluster.command(how, partial(work, time=outcome.times[0])), list)
        is_calm = cluster.busy_until(home) < begun and heads == self._heads_of_others(home)
        in_time = cluster.host(home).clock.now() + 1 < past.time + cluster.timing.bin
        failures = outcome if isinstance(outcome, list) else []
        if past.is_overtaken and any(one.key.startswith("computer ") for one in failures):
            return True  # The command has said that it had to use an earlier catalog.
        if is_calm and in_time and outcome is not None and cluster.answers(home, since=begun):
            self._check(home, past, self._surviving_data(past, begun), outcome)
        return isinstance(outcome, list)

    def _heads_of_others(self, home: str) -> set[Head]:
        return {head for head in self._cluster.data_of(home).heads if head.device != self._cluster.node(home)}

    def _surviving_data(self, past: _RestorePoint, begun: float) -> DataView:
        """Return the pre-theft data of the friends who have lost nothing since, and were online during the restore."""
        cluster, faults = self._cluster, self._faults
        hit = {loss.home for loss in self._model.losses if loss.at >= past.at} | faults.leaving | faults.evicting
        spared = (one for one in past.friends if one not in hit and cluster.answers(one, since=begun - GOSSIP_SECONDS))
        return cluster.oracle.data_view(past.friends[one] for one in spared)

    def _restores_alike(self, one: VersionEntry, other: VersionEntry | None) -> bool:
        """Whether two entries have the same content, time and permissions; in different packs, their caps differ."""
        if other is None or (content_of(one), one.mtime_ns) != (content_of(other), other.mtime_ns):
            return False
        return self._cluster.oracle.root(one).mode == self._cluster.oracle.root(other).mode

    def _check(self, home: str, past: _RestorePoint, then: DataView, outcome: object) -> None:
        """Check that a computer has restored everything in the view `then`, and add the restored files to the model."""
        cluster, model = self._cluster, self._model
        today = cluster.oracle.data_view(map(cluster.data_of, cluster.members), cluster.data_of(home).heads)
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
                if back.dot.device == cluster.node(home) and version in view.versions:
                    put = model.begin_put(home, path, model.contents[version.digest])
                    model.ledger.acknowledge(path, put, now(), unchanged=False)
                    cluster.coverage.note(RareEvent.VERSION_BACK)
        for time, prefix, _ in sorted((wanted := _snapshots(then) & _snapshots(past.all)) - _snapshots(today)):
            violated(Invariant.THEFT_UNDONE, f"{home} lacks the snapshot of {prefix!r} at {time}: {outcome!r}")
        if wanted:
            cluster.coverage.note(RareEvent.SNAPSHOT_BACK)
        model.check()


def _is_overtaken(earlier: NodeData, later: NodeData) -> bool:
    sequences = {heads[0].device: heads[0].sequence for heads in by_device(earlier.heads)}
    return any(head.sequence >= sequences.get(head.device, head.sequence) + 2 for head in later.heads)


def _snapshots(data_view: DataView) -> set[tuple[int, str, frozenset[tuple[str, Cap]]]]:
    """Return the time, the folder and the files of each snapshot that can be read: a restored one has a new id."""
    return {
        (record.created, record.prefix, frozenset((one.key, one.cap) for one in data_view.shown_by(record) or ()))
        for record in data_view.snapshots()
        if data_view.has_snapshot(record)
    }
