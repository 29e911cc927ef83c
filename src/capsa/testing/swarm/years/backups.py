"""The folder of each of the owner's computers: mirrored by a command or backed up by a schedule, and restored."""

from __future__ import annotations

import asyncio
import os
import random
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Set
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext, suppress

from msgspec.structs import replace

from capsa.api.backup.arguments import BackupArguments
from capsa.api.backup.command import backup
from capsa.api.backup.jobs.listing import list_backups, store_settings
from capsa.api.backup.jobs.resume import dismiss_backup, restore_backup, resume_backup
from capsa.api.backup.jobs.status import KeptRecords, read_records, write_records
from capsa.api.backup.request import BackupRequest, BackupSummary
from capsa.api.backup.run import run_with_hooks
from capsa.api.files.get import get_folder
from capsa.api.files.put import PutFolderArguments, put_folder
from capsa.api.health.assessment import ask_health
from capsa.api.home.connection import CommandContext
from capsa.api.home.settings import SETTINGS_FILE, read_settings
from capsa.api.restore.run import dismiss_restore
from capsa.api.results import FailedFile, RemovedFile, StoredFile
from capsa.api.schedule.run import run_scheduled_backup
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import Snapshot, list_snapshots
from capsa.api.snapshots.restores import check_restores
from capsa.client.scan.jobs import ignore_progress
from capsa.core.backup.history import Run, history_of
from capsa.core.backup.settings import BackupSettings
from capsa.core.files.names import spellings
from capsa.core.ids import NodeId
from capsa.core.schedule import RunOrder
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import CapsaError
from capsa.suppression import suppress_and_log
from capsa.testing.swarm.ledger import Put
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster, Command, now, slot_of
from capsa.testing.swarm.years.folders import Folder
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.oracle import id_of
from capsa.testing.swarm.years.plans import ActionKind, Feature, RareEvent

_Store = Callable[[CommandContext, Folder, Mapping[str, Put]], Awaitable[bool]]
"""A function that backs up a simulated folder, and returns whether it also finished removing deleted files.

Its last argument has the test model's record of each file to store, by path.
"""


class Backups:
    """The actions that change, back up and restore the owner's folders. Each returns whether it completed."""

    def __init__(self, cluster: Cluster, model: Model) -> None:
        self._cluster = cluster
        self._model = model
        self._retention = Retention(cluster, model)
        features = cluster.plan.features
        self._rules = KeepRules(last=2 * (Feature.KEEP_LAST in features), daily=2 * (Feature.KEEP_DAILY in features))
        self._has_local_copy = Feature.NO_LOCAL_COPY not in features
        self.results: dict[str, BackupSummary | CapsaError] = {}
        """The result of each computer's last backup by hand."""
        self.in_use = set[str]()
        """The computers that have made a backup."""
        self._restores = Counter[str]()
        """By computer, how many restores have begun and not come to their end."""
        self._folders: dict[str, Folder] = {}
        self._turns: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """A lock for each computer, so that only one action at a time uses its source folder."""

    def folder(self, home: str) -> Folder:
        """Return a computer's source folder. A replacement computer uses the same stored path as its predecessor."""
        if home not in self._folders:
            path = "kanarie" if self._cluster.plan.one_folder else f"kanarie {slot_of(home)}"
            self._folders[home] = Folder(self._cluster.scratch / home / path, path, self._cluster.plan.features)
        return self._folders[home]

    async def mirror(self, how: Command, rng: random.Random) -> bool:
        """Change the folder, and store it as `put -r --mirror` does."""

        async def store(connection: CommandContext, folder: Folder, puts: Mapping[str, Put]) -> bool:
            options = PutFolderArguments(mirror=True, snapshot=rng.random() < 0.5)
            async for one in put_folder(connection, folder.path, None, options, exclude=(), progress=ignore_progress):
                if isinstance(one, StoredFile):
                    self._model.acknowledge(puts[one.key], one)
                elif isinstance(one, FailedFile):
                    violated(Invariant.CAN_PUT, f"{how.home} cannot store {one.key}: {one.error!r}")
                elif isinstance(one, RemovedFile) and one.key not in folder.deleted:
                    violated(Invariant.MIRRORED, f"{how.home} removed {one.key}, which was not deleted there")
            return True

        return await self._store(how, rng, store)

    async def manual_backup(self, how: Command, rng: random.Random, *, change: bool = True) -> bool:
        """Change the folder, and back it up as `backup` does."""
        cluster, home = self._cluster, how.home
        options = BackupArguments(keep=self._rules, local_copy="yes" if self._has_local_copy else "no", adopt=True)

        async def store(connection: CommandContext, folder: Folder, puts: Mapping[str, Put]) -> bool:
            if not self._has_local_copy:
                self._model.drop_local_copies(home, puts)
            try:
                async with self._with_rules(connection, home):
                    done = self.results[home] = await backup(connection, folder.path, folder.stored_path, options)
            except CapsaError as error:
                self.results[home] = error
                raise
            if done.failed:
                return False
            self._note_backup(home, puts, done.snapshot)
            if done.exit_code:
                cluster.coverage.note(RareEvent.SHORT_BACKUP)
            if done.remote:
                cluster.coverage.note(RareEvent.NO_LOCAL_COPY)
            # A schedule that was resumed without stored settings does not mirror.
            return not done.left_undone and all(job.mirror for job in read_settings(connection.home.root).keep or ())

        self.results.pop(home, None)
        await self._store(how, rng, store, change=change)
        self._date_settings(home)
        return isinstance(self.results.get(home), BackupSummary)

    async def apply_rules(self, how: Command, rng: random.Random) -> bool:
        """Run `forget --keep-last` for the folder; return whether that forgot a snapshot."""
        path, rules = self.folder(how.home).stored_path, KeepRules(last=rng.choice((1, 1, 1, 2)))

        async def work(connection: CommandContext) -> bool:
            async with self._retention.applying(connection, how.home, path):
                return bool((await forget_snapshots(connection, SnapshotChoice(folder=(path,)), rules)).forgotten)

        return await self._cluster.command(how, work) is True

    def _with_rules(self, connection: CommandContext, home: str) -> AbstractAsyncContextManager[None]:
        return (
            self._retention.applying(connection, home, self.folder(home).stored_path) if self._rules else nullcontext()
        )

    def _note_backup(self, home: str, puts: Mapping[str, Put], snapshot: Snapshot | None) -> None:
        """Note that a backup has stored all files, and what its snapshot must restore."""
        cluster, model = self._cluster, self._model
        self.in_use.add(home)
        if snapshot is not None:
            cluster.log(
                f"  {home} made snapshot {snapshot.id[:8]}: {snapshot.files} files, {snapshot.lacking} lack copies"
            )
        # A backup does not report which files it found unchanged, so any of them may have been.
        for path, put in puts.items():
            model.acknowledge_unchanged(path, put)
        # A snapshot shows the current versions, and in these plans another command may replace them meanwhile.
        is_contested = cluster.is_concurrent and (cluster.plan.one_folder or cluster.plan.has(ActionKind.STEAL))
        if snapshot is not None and not snapshot.partial and not is_contested:
            model.backed_up[snapshot.id] = {path: put.content for path, put in puts.items()}
            model.carried[snapshot.id] = snapshot.unread if self._is_restoring(home) else ()
            if not model.forks:
                model.last_run[home] = snapshot.id
        if Feature.OLD_FILES in cluster.plan.features:
            cluster.coverage.note(RareEvent.OLD_FILES)
        if slot_of(home) != cluster.plan.slots[0]:
            cluster.coverage.note(RareEvent.SECOND_COMPUTER)

    async def scheduled_backup(self, how: Command, rng: random.Random) -> bool:
        """Change the folder, and have it backed up as the node's scheduler does."""

        async def store(connection: CommandContext, folder: Folder, puts: Mapping[str, Put]) -> bool:
            root, began = connection.home.root, connection.clock.now()
            if not read_settings(root).keep:
                top = folder.stored_path
                keep = f'[[keep]]\nfolder = "~/{how.home}/{top}"\nkey = "{top}"\nmirror = true\n'
                keep += "movable = true\n" * (Feature.PACKED_FILES in self._cluster.plan.features)
                keep += "" if self._has_local_copy else 'local_copy = "no"\n'
                (root / SETTINGS_FILE).write_text(keep)
                self._date_settings(how.home)
            [job] = read_settings(root).keep or ()
            if job.local_copy == "no":
                self._model.drop_local_copies(how.home, puts)
            history = history_of(job, read_records(root).folders, began)
            write_records(root, KeptRecords({job.key: replace(history, changed=True)}))
            order = RunOrder(str(root), job, history, 0.0, snapshot=True, forget=self._rules)
            before = await self._runs(connection, how.home)
            try:
                async with self._with_rules(connection, how.home):
                    run = await run_scheduled_backup(connection, order)
            except CapsaError as error:
                run = Run(problem=error.message)
            write_records(root, KeptRecords({job.key: run.after(history, began)}))
            await store_settings(connection)
            if not run.problem and not run.failed:
                new = [one for name, one in (await self._runs(connection, how.home)).items() if name not in before]
                self._note_backup(how.home, puts, new[0] if run.snapshot and len(new) == 1 else None)
            return job.mirror is not None and not (run.problem or run.failed or run.kept_back)

        is_done = await self._store(how, rng, store)
        # A real node stores the schedule by itself, even if the backup is killed.
        if how.steps and how.kill is None:
            await self._cluster.command(Command(how.home), store_settings)
        return is_done

    async def _runs(self, connection: CommandContext, home: str) -> dict[str, Snapshot]:
        """Return the snapshots of a computer's folder by their ids: a scheduled backup does not name its own."""
        if not self._cluster.is_concurrent:
            with suppress_and_log(CapsaError, reason="Injected faults may keep the snapshots from being listed."):
                return {one.id: one for one in await list_snapshots(connection) if one.folder.startswith(f"~/{home}/")}
        return {}

    async def garble(self, how: Command, rng: random.Random) -> None:
        """Overwrite the folder's files with random bytes, as ransomware would, and back them up."""

        async def store(connection: CommandContext, folder: Folder, puts: Mapping[str, Put]) -> bool:
            folder.garble(rng, connection.clock.now())
            for path, data in folder.read().items():
                self._model.begin_put(how.home, path, data)
            await run_with_hooks(
                connection, BackupRequest(BackupSettings(str(folder.path), folder.stored_path), acknowledged=True)
            )
            return False

        await self._store(how, rng, store)

    def _date_settings(self, home: str) -> None:
        """Set the settings file's modification time to the simulated time, from which a first backup counts as due."""
        time = self._cluster.host(home).clock.now()
        with suppress(FileNotFoundError):
            os.utime(self._cluster.folder_of(home).root / SETTINGS_FILE, (time, time))

    def is_scheduled(self, home: str) -> bool:
        """Whether a computer has a scheduled backup."""
        return bool(read_settings(self._cluster.folder_of(home).root).keep)

    def _is_restoring(self, home: str) -> bool:
        """Whether a computer's restore was interrupted, and its status says that it is not finished."""
        return self._restores[home] > 0 and bool(check_restores(self._cluster.folder_of(home).root))

    async def finish_restore(self, home: str, rng: random.Random) -> None:
        """Follow the advice on an unfinished restore: repeat it, and dismiss it if that does not end it."""
        if self._is_restoring(home):
            await self.restore(Command(home), rng)
        if self._is_restoring(home):
            await self._cluster.command(
                Command(home), lambda connection: dismiss_restore(connection, self.folder(home).stored_path)
            )

    def has_inherited(self, home: str) -> bool:
        """Whether a computer replaces a lost computer whose folder had the same stored path."""
        cluster, path = self._cluster, self.folder(home).stored_path
        return any(
            one.stored_path == path and cluster.node(name) in cluster.predecessors(home)
            for name, one in self._folders.items()
        )

    def kept_back(self, home: str) -> str:
        """Return why a computer's last backup could not remove deleted files from the catalog; empty if it could."""
        return "".join(one.kept_back for one in read_records(self._cluster.folder_of(home).root).folders.values())

    def orphaned(self) -> list[str]:
        """Return the folders whose scheduled backup ran on a lost computer, and that no other computer backs up."""
        cluster = self._cluster
        scheduled = [home for home in self._folders if self.is_scheduled(home)]
        made = {(one.device, one.prefix) for one in cluster.data_view(cluster.members).snapshots()}
        paths = {
            self.folder(home).stored_path
            for home in scheduled
            if (cluster.node(home), self.folder(home).stored_path) in made
        }
        return sorted(paths.difference(self.folder(home).stored_path for home in scheduled if home in cluster.in_use))

    async def _store(self, how: Command, rng: random.Random, store: _Store, *, change: bool = True) -> bool:
        cluster, model, folder = self._cluster, self._model, self.folder(how.home)

        async def work(connection: CommandContext) -> bool:
            begun = now()
            model.last_run.pop(how.home, None)
            if change:
                folder.change(rng, connection.clock.now())
            files, devices = folder.read(), {cluster.node(how.home), *cluster.predecessors(how.home)}
            puts = {path: model.begin_put(how.home, path, data) for path, data in files.items()}
            had = {path: folder.had.pop(path) for path in (*files, *folder.deleted) if path in folder.had}
            # The mirror may decide to keep a file just before another computer's version of it is removed.
            shared = self._find_shared(how.home, folder.deleted & had.keys(), devices)
            had = {path: data for path, data in had.items() if path not in shared}
            with model.removing(how.home, sorted(folder.deleted), of={how.home, *cluster.revoked}):
                # After an incomplete backup, or during an unfinished restore, deleted files are not removed yet.
                if not await store(connection, folder, puts) or self._is_restoring(how.home):
                    return False
            # A version that was restored from the bin stays until a backup has seen the file in the folder.
            if not model.is_rewritten(since=folder.stored_at):
                self._check_gone(how.home, {path: had[path] for path in folder.deleted & had.keys()}, devices)
            folder.had, folder.stored_at = folder.had | files, begun
            return True

        async with self._turns[how.home]:
            return await cluster.command(how, work) is True

    def _find_shared(self, home: str, paths: Set[str], devices: Set[NodeId]) -> set[str]:
        """Return those of the paths at which a computer lists a version from a device outside `devices`."""
        if not paths:
            return set()
        cluster = self._cluster
        data_view = cluster.oracle.data_view(map(cluster.data_of, cluster.members), cluster.data_of(home).heads)
        return {path for path in paths if any(one.dot.device not in devices for one in data_view.view(path).versions)}

    def _check_gone(self, home: str, deleted: Mapping[str, bytes], devices: Set[NodeId]) -> None:
        """Check that a mirror has removed the deleted files, except those of which another computer has a version."""
        cluster, model = self._cluster, self._model
        data_view = cluster.oracle.data_view(map(cluster.data_of, cluster.members), cluster.data_of(home).heads)
        for path, content in sorted(deleted.items()):
            view = data_view.view(path)
            if view.current is None:
                if any(version.dot.device != cluster.node(home) for version in view.removed):
                    cluster.coverage.note(RareEvent.INHERITED_FILE_REMOVED)
            elif (
                model.contents[view.current.digest] == content and {one.dot.device for one in view.versions} <= devices
            ):
                violated(Invariant.MIRRORED, f"{path} was deleted at {home}, and stays")

    async def restore(self, how: Command, rng: random.Random) -> bool:
        """Restore the folder and resume its backup, if that is paused; else fetch it, as `get -r` does."""
        folder = self.folder(how.home)

        async def work(connection: CommandContext) -> bool:
            before, backups = folder.read(), await list_backups(connection)
            paused = any((one.key, one.state) == (folder.stored_path, "paused") for one in backups.folders)
            self._restores[how.home] += 1
            await (
                restore_backup(connection, folder.stored_path, folder.path) if paused else _fetch(connection, folder)
            )
            self._restores[how.home] -= 1
            folder.had |= {path: data for path, data in folder.read().items() if path not in before}
            folder.stored_at = 0.0
            if paused:
                await resume_backup(connection, folder.stored_path, folder.path)
                self._cluster.coverage.note(RareEvent.RESUMED)
            return True

        async with self._turns[how.home]:
            done = await self._cluster.command(how, work) is True
            for path, data in folder.read().items():
                self._model.ledger.check_read(path, data, 0.0, how.home)
                folder.deleted.discard(path)
            self._date_settings(how.home)
            return done

    async def renew(self, home: str, path: str) -> None:
        """Repair a damaged stored folder as its owner would: download it to another place, and store it again."""
        folder = Folder(self._cluster.scratch / home / "again" / path, path)

        async def work(connection: CommandContext) -> None:
            # The owner learns of the damaged folder from the health status.
            await ask_health(connection)
            await _fetch(connection, folder)
            options = PutFolderArguments()
            async for _ in put_folder(connection, folder.path, None, options, exclude=(), progress=ignore_progress):
                pass

        await self._cluster.command(Command(home), work)

    async def settle(self, home: str, rng: random.Random) -> None:
        """Resume or dismiss the backups of lost computers, and then run this computer's scheduled backup once more."""

        async def find(connection: CommandContext) -> set[str]:
            return {one.key for one in (await list_backups(connection)).folders if one.state in {"paused", "stopped"}}

        async def dismiss(connection: CommandContext) -> None:
            for path in sorted(await find(connection)):
                await dismiss_backup(connection, path)

        if found := await self._cluster.command(Command(home), find):
            if isinstance(found, set) and self.folder(home).stored_path in found:
                await self.restore(Command(home), rng)
            await self._cluster.command(Command(home), dismiss)
        if self.is_scheduled(home):
            await self.scheduled_backup(Command(home), rng)


async def _fetch(connection: CommandContext, folder: Folder) -> None:
    asked = spellings(folder.stored_path)
    async for _ in get_folder(connection, asked, folder.path.parent, overwrite=False, progress=ignore_progress):
        pass


class Retention:
    """Checks that keep rules forget neither the latest backup nor the last replicated snapshot."""

    def __init__(self, cluster: Cluster, model: Model) -> None:
        self._cluster = cluster
        self._model = model

    @asynccontextmanager
    async def applying(self, connection: CommandContext, home: str, folder: str) -> AsyncIterator[None]:
        """Allow keep rules to forget snapshots of a folder; if no other command runs, check which ones they forgot."""
        cluster, model = self._cluster, self._model
        model.ruled.add(folder)
        if cluster.is_concurrent or cluster.plan.one_folder or model.forks:
            yield
            return
        before, copied = await _listed(connection, folder), self._copied(home)
        yield
        after = await _listed(connection, folder)
        if not (gone := before.keys() - after.keys()):
            return
        cluster.coverage.note(RareEvent.RULE_FORGOT)
        if (last := model.last_run.get(home, "")) in gone - model.forgotten and after.keys() <= before.keys():
            violated(Invariant.SNAPSHOTS_KEPT, f"a rule at {home} forgot {last[:8]}, the last run")
        if any(one.complete for one in after.values()) or self._copied(home) & after.keys():
            return
        for name in sorted(gone & copied - model.forgotten):
            if before[name].complete:
                violated(Invariant.SNAPSHOTS_KEPT, f"a rule at {home} forgot {name[:8]}, the last snapshot with copies")

    def _copied(self, home: str) -> set[str]:
        """Return the ids of the snapshots that the other computers alone have whole."""
        cluster = self._cluster
        others = cluster.data_view(one for one in cluster.members if one != home)
        return {id_of(one) for one in cluster.data_view(cluster.members).snapshots() if others.has_snapshot(one)}


async def _listed(connection: CommandContext, folder: str) -> dict[str, Snapshot]:
    return {one.id: one for one in await list_snapshots(connection) if one.prefix == folder}
