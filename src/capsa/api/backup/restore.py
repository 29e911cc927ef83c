"""Bring a folder or a file back as it was: choose a snapshot, compare, ask, save what is replaced, then write."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, aclosing, closing, suppress
from dataclasses import replace as with_fields
from functools import partial
from pathlib import Path
from typing import Final, TypedDict

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.backup.choice import choose_snapshot, find_unasked
from capsa.api.backup.comparison import DiskComparison
from capsa.api.backup.ownership import last_backup
from capsa.api.backup.visits import (
    Choice,
    HolderVisits,
    OnPrefetch,
    OnWait,
    ask_presence,
    ignore_prefetch,
    ignore_waiting,
)
from capsa.api.copies.local_copy import wants_local_copy
from capsa.api.files.get import FetchedDetails, get_folder
from capsa.api.files.put import put_sources
from capsa.api.files.sources import PutSources
from capsa.api.home.connection import HomeConnection
from capsa.api.home.places import absolute, doubt_about, find_place, key_at, local, note_place, without_links
from capsa.api.keywords import check_keywords
from capsa.api.results import FailedFile, StoredFile
from capsa.api.snapshots.late import note_continued_from
from capsa.api.snapshots.listing import Snapshot, find_snapshots
from capsa.api.snapshots.notes import lock_of, snapshots_turn
from capsa.api.snapshots.point_in_time import When, look_back
from capsa.api.snapshots.restores import WaitingRestore, note_waiting, read_waiting, restore_name
from capsa.client.files.disk_paths import name_of, part_of, status_of
from capsa.client.gets.attributes import AttributeRules, Outfit
from capsa.client.gets.prefetch import POSTPONED, Prefetcher
from capsa.client.gets.restore import Comparison, Order, selected
from capsa.client.gets.target_tree import TargetTree
from capsa.client.puts.attributes import AttributeReader
from capsa.client.puts.jobs import Job, Progress, PutOptions, ignore_progress
from capsa.client.puts.walk import job_at, shown
from capsa.client.snapshots.lookup import StoredSnapshot, open_snapshot
from capsa.client.snapshots.series import newest_first
from capsa.core.catalog.notes import read_attributes
from capsa.core.files.names import SEPARATOR, folders_of, last_part, nothing_under
from capsa.core.files.restore_paths import RestorePath, Selection
from capsa.core.snapshots.runs import PINNED
from capsa.core.snapshots.selector import means_snapshot, shows
from capsa.core.text.times import rfc3339
from capsa.errors import CapsaError, NotFoundError, RefusedError, UnreachableError, UsageError
from capsa.runtime import Lane

SAVED: Final = "before-restore"
"""The folder in which a restore stores what it replaces."""
_TICK_NS: Final = 2 * 10**9
"""Some file systems keep times only to two seconds."""


class RestoreArguments(TypedDict, total=False):
    """How a folder is restored."""

    at: When | None
    """As it was then; by default as the newest complete snapshot has it."""
    overwrite: bool
    """Replace files that differ; else they fail."""
    delete: bool
    """Delete what is extra, but nothing that the backup left out."""
    backup: bool
    """Store what is replaced or deleted first, which is the default."""
    dry_run: bool
    wait: bool
    """Wait for holders that are offline, and continue whenever one is back."""
    numeric_ids: bool
    """Set owners and groups by their numbers, not by their names."""
    privileged: bool
    """Also restore setuid and setgid of files, devices, and attributes in `security.` and `trusted.`."""


class RestoreSummary(Struct):
    """A restore of `key` to a `path`, from a `snapshot`; without one, of what is stored now or several snapshots show.

    Of its `files` (`size` bytes), so many were `unchanged` on the disk; the keys of others there are `different`, and
    `extra` has the paths of files that it does not have. Other snapshots may be `pinned`, and a `newer` one partial
    or not to be had. So many files were `restored`, `deleted` or `failed`; those that were replaced or deleted are
    `saved` under a key. `lacking` counts files by what could not be restored of them, such as `owner ann`.
    """

    key: str
    path: str
    snapshot: Snapshot | None = None
    files: int = 0
    size: int = 0
    unchanged: int = 0
    different: tuple[str, ...] = ()
    extra: tuple[str, ...] = ()
    covered: tuple[str, ...] = ()
    """The folders that have a snapshot of that time, if the rest has none."""
    pinned: tuple[Snapshot, ...] = ()
    newer: Snapshot | None = None
    restored: int = 0
    deleted: int = 0
    failed: int = 0
    failure: str = ""
    """Why the first one failed."""
    saved: str = ""
    lacking: dict[str, int] = {}
    continued: bool = False
    """Whether this continues an unfinished restore, and so passes over the `newer` backups that were made since."""
    unasked: tuple[str, ...] = ()
    """The members that may have a later backup: this computer has never reached them."""


async def restore_folder(
    connection: HomeConnection,
    what: str,
    target: str | os.PathLike[str] | None,
    options: RestoreArguments,
    *,
    confirm: Callable[[RestoreSummary], Awaitable[None]] | None = None,
    report: Callable[[FetchedDetails | FailedFile], None] = lambda file: None,
    progress: Progress = ignore_progress,
    on_wait: OnWait = ignore_waiting,
    on_prefetch: OnPrefetch = ignore_prefetch,
) -> RestoreSummary:
    """Restore a key, or what a path stands for, into the folder `target`; if that is None, to where it came from.

    `confirm` sees what will be done, before anything is written, and may raise. A file that fails does not stop the
    rest. No backup of that place runs while files are written. Without `wait`, raises `UnreachableError` if holders
    that are offline are needed, after fetching all that the others have; a repeat continues.
    """
    check_keywords(options, RestoreArguments.__annotations__)
    if target is not None and await connection.workers.run(Lane.DISK, os.path.isfile, target):
        raise CapsaError(f"{shown(os.fspath(target))} is a file.", "Name the folder to restore into.")
    root = connection.home.root
    visits = HolderVisits(connection, what, wait=options.get("wait", False), on_wait=on_wait, on_prefetch=on_prefetch)
    await visits.spool_in(root if target is None else Path(target))
    read_plan = partial(_plan, connection, what, target, options)
    then, snapshot, path, done = (await read_plan())[0] if options.get("dry_run") else await visits.plan(read_plan)
    key, kept = done.key, find_place(root, path)
    folders = {kept[1] if kept else key, snapshot.prefix if snapshot and target is None else key}
    order = Order(Selection(key), path.parent, False, lambda _: None, name=path.name)
    writer = _Writer(then, order, options, done, report)
    found = DiskComparison(connection, await then.shown(), order, snapshot)
    async with AsyncExitStack() as locks:

        async def lock() -> None:
            for folder in sorted(folders):
                await locks.enter_async_context(snapshots_turn(root, lock_of(folder)))

        async def write_round() -> None:
            if visits.blocks.rounds:
                await lock()
            await writer.write(found, began_ns, visits.blocks, progress)
            now, waits = connection.clock.now(), snapshot if visits.blocks.postponed else None
            waiting = WaitingRestore(waits.id, (await connection.contents()).lamport, now) if waits else None
            note_waiting(root, restore_name(key, path), waiting, now)
            await locks.aclose()  # the wait for a holder may take days, in which backups must go on

        await lock()
        began_ns = int(connection.clock.now() * 1e9) - _TICK_NS
        await found.run()
        done.files, done.size, done.unchanged, done.different = found.files, found.size, found.same, (*found.different,)
        done.extra = tuple(job.path for job in found.extra if not job.folder_metadata)
        if confirm is not None:
            await confirm(done)
        if options.get("dry_run"):
            return done
        if target is None:
            await writer.make_folders_above(path)
        await writer.make_way(found)
        await visits.spool_beside(path)
        try:
            await visits.write(await then.shown(), key, write_round)
        except UnreachableError:
            for version in visits.blocks.postponed:
                report(FailedFile(version.key, UnreachableError(POSTPONED)))
            raise
    if target is None and kept is None and snapshot and snapshot.prefix == key:
        note_place(root, str(path), key)
    if snapshot and snapshot.prefix == key and snapshot.maker != connection.home.node and options.get("at") is None:
        note_continued_from(root, snapshot, complete=not done.failed)
    return done


async def _plan(
    connection: HomeConnection, what: str, target: str | os.PathLike[str] | None, options: RestoreArguments
) -> tuple[tuple[HomeConnection, StoredSnapshot | None, Path, RestoreSummary], Choice]:
    """Return what shows the files to restore, its snapshot, where they go, and the beginning of the summary."""
    snapshots, root = await find_snapshots(connection), connection.home.root
    key, typed = await _find_key(connection, what, snapshots)
    showing = [one for one in snapshots if shows(one, key)]
    path = _find_origin(root, key, typed, showing) if target is None else Path(target) / name_of(last_part(key))
    waiting = read_waiting(root, connection.clock.now()).get(restore_name(key, path))
    since: list[StoredSnapshot] = []
    if waiting and options.get("at") is None and find_place(root, path):  # later backups show it half restored
        here = connection.home.node
        since = [one for one in showing if one.maker == here and one.run and one.run.lamport >= waiting.lamport]
        showing = [one for one in showing if one not in since]
    then, snapshot, newer = await _look_back(connection, key, options.get("at"), showing)
    if options.get("wait") and snapshot and newer and await _may_be_offline(connection, key, newer):
        then, snapshot, newer = with_fields(connection, view=open_snapshot(connection.link, newer)), newer, None
    if options.get("delete") and not (snapshot and snapshot.run and snapshot.run.whole):
        raise RefusedError(
            f"It is not known what was left out when {key} was stored, so nothing is deleted.",
            "Leave out --delete, or choose a snapshot that 'capsa backup' made with --at.",
        )
    done = RestoreSummary(key, str(path.absolute()), Snapshot.of(snapshot) if snapshot else None, covered=then.covered)
    done.pinned = tuple(Snapshot.of(one) for one in showing if one.name == PINNED and one != snapshot)
    newer, done.continued = next(iter(newest_first(since)), newer), bool(since)
    done.newer = Snapshot.of(newer) if newer else None
    if snapshot and options.get("at") is None:
        done.unasked = await find_unasked(connection, snapshot)
    files = 0
    async for version in selected(await then.shown(), Selection(key)):  # all, so that the node has every page
        files += not version.is_folder_metadata
    if not files and means_snapshot(what, snapshots):
        raise NotFoundError(
            f"{what} means a snapshot, not a folder.", f"Name the folder: capsa restore FOLDER --at {what} -o DIR"
        )
    if not files:
        raise nothing_under(key)
    is_named = snapshot and isinstance(at := options.get("at"), str) and snapshot.id.startswith(at)
    return (then, snapshot, path, done), Choice.NAMED if is_named else Choice.NEWEST


async def _find_key(
    connection: HomeConnection, what: str, snapshots: Sequence[StoredSnapshot]
) -> tuple[str, Path | None]:
    """Return the key that a text means, and the path if it is one."""
    path = absolute(local(what)) if what in (".", "..") or what.startswith(("/", "../", "~/")) else None
    text = what if path is None else key_at(connection.home.root, str(path))
    if path is not None and text == str(path):  # it may be known from another computer
        folders = {local(one.run.folder): one.prefix for one in snapshots if one.run}
        top = next((folder for folder in (path, *path.parents) if folder in folders), None)
        text, path = (
            (what, None)
            if top is None
            else ("/".join([folders[top], *map(part_of, path.relative_to(top).parts)]), path)
        )
    if not (key := await (await connection.contents()).spelling(Selection.spellings(text))):
        raise UsageError("No backup was named.", "'capsa snapshots' lists the folders that have one.")
    return key, path


async def _look_back(
    connection: HomeConnection, key: str, at: When | None, showing: Sequence[StoredSnapshot]
) -> tuple[HomeConnection, StoredSnapshot | None, StoredSnapshot | None]:
    """Return what shows the files to restore, its one snapshot, and a newer one that was passed over."""
    if at is None:
        chosen, newer = await choose_snapshot(connection, key, showing)
        return with_fields(connection, view=open_snapshot(connection.link, chosen) if chosen else None), chosen, newer
    found: list[Snapshot] = []
    then = await look_back(connection, at, key, found.extend)
    return then, next((one for one in showing if [one.id] == [each.id for each in found]), None), None


async def _may_be_offline(connection: HomeConnection, key: str, newer: StoredSnapshot) -> bool:
    """Whether a snapshot that was passed over is worth waiting for: holders that are offline may have its files."""
    if newer.partial or not newer.record.lacking or not (await ask_presence(connection)).offline:
        return False
    contents = open_snapshot(connection.link, newer)
    return bool((await contents.look_up(key)).current) or await contents.is_folder(key)


def _find_origin(root: Path, key: str, typed: Path | None, showing: Sequence[StoredSnapshot]) -> Path:
    """Return where a key came from. A snapshot alone chooses no delicate place: a thief may have made it."""
    last = last_backup(showing)
    if typed is not None and (noted := find_place(root, typed)):
        top, names = noted[0], typed.relative_to(noted[0]).parts
    elif last and last.run:
        top, names = (
            local(last.run.folder),
            tuple(map(name_of, key.split(SEPARATOR)[last.prefix.count(SEPARATOR) + 1 :])),
        )
        noted = find_place(root, top)
        doubt = f"{top} is backed up as {noted[1]} here" if noted and noted[0] == top else doubt_about(top, root)
        if typed is None and noted != (top, last.prefix) and doubt:
            raise RefusedError(f"{doubt}.", "Give its path in place of the key, or another place with -o.")
    else:
        raise RefusedError(f"It is not known where {key} came from.", "Name the folder above it with -o.")
    path = without_links(top).joinpath(*names)
    if not path.name or without_links(path.parent) != path.parent:
        raise RefusedError(f"{shown(str(path))} is the root, or lies behind a link.", "Choose another place with -o.")
    return path


class _Writer(Struct):
    """Carries out a restore that was compared, and counts in `done`."""

    connection: HomeConnection
    order: Order
    options: RestoreArguments
    done: RestoreSummary
    report: Callable[[FetchedDetails | FailedFile], None]
    replaceable: dict[str, int | None] = {}
    """The keys of the files that may be overwritten, with the time of the last change that was saved or confirmed."""

    async def make_folders_above(self, path: Path) -> None:
        """Make the missing folders around what is restored in place as they were: they may keep others out."""
        connection, options = self.connection, self.options
        rules = AttributeRules(options.get("numeric_ids", False), options.get("privileged", False))
        above = zip(sorted(folders_of(self.done.key), reverse=True), path.parents, strict=False)
        for key, folder in reversed([pair for pair in above if status_of(pair[1]) is None]):
            for stored in (await (await connection.shown()).look_up(key)).metadata[:1]:
                outfit = Outfit(stored.mtime_ns, 0, read_attributes(stored), rules)
                if outfit.attributes is None:
                    outfit.mode = (await connection.reader(listed=True).open(stored.cap)).mode
                with closing(TargetTree(folder.parent)) as tree:
                    await connection.workers.run(Lane.DISK, tree.make_folder, RestorePath((), folder.name, 0), outfit)

    async def make_way(self, found: DiskComparison) -> None:
        """Save what is to be replaced or deleted, and delete the extra files."""
        options, order = self.options, self.order
        replaced = found.different if options.get("overwrite") else {}
        deleted = found.extra if options.get("delete") else []
        safe = await self._save(replaced, deleted)
        with closing(TargetTree(order.target)) as tree:
            # First, since it may be in the way; and what is in a folder before the folder.
            for job in sorted(deleted, key=lambda job: -len(job.path)):
                await self._delete(tree, job, is_safe=job.folder_metadata or job.key in safe)
        saved = {key: path for key, path in replaced.items() if key in safe}
        self.replaceable = await self.connection.workers.run(Lane.DISK, _change_times, saved)

    async def write(self, found: DiskComparison, began_ns: int, blocks: Prefetcher, progress: Progress) -> None:
        """Write the files whose blocks can be had now, but overwrite none that was edited during a wait."""
        options, order, done = self.options, self.order, self.done
        times = await self.connection.workers.run(Lane.DISK, _change_times, found.different)
        replaceable = {key for key, time in self.replaceable.items() if times[key] == time}
        results = get_folder(
            self.connection,
            (done.key,),
            order.target,
            overwrite=True,
            all_links=True,
            name=order.name,
            numeric_ids=options.get("numeric_ids", False),
            privileged=options.get("privileged", False),
            compared=Comparison(found.different, replaceable, began_ns),
            prefetcher=blocks,
            progress=progress,
        )
        lacking = Counter(done.lacking)
        async with aclosing(results):
            async for file in results:
                if isinstance(file, FailedFile):
                    self._fail(file.key, self._explain(file, found))
                    continue
                done.restored += file.is_counted and not file.unchanged
                lacking.update(file.lacking)
                self.report(file)
        done.lacking = dict(lacking)

    async def _save(self, replaced: dict[str, Path], deleted: Sequence[Job]) -> set[str]:
        """Store what is to be replaced or deleted; return the keys of those that may go now."""
        keys = {*replaced, *(job.key for job in deleted if not job.folder_metadata)}
        if not keys or not self.options.get("backup", True):
            return keys
        connection, reader = self.connection, AttributeReader()
        jobs = [job for job in deleted if not job.folder_metadata]
        for key, path in replaced.items():
            with suppress(OSError):  # it is gone, and needs no way made
                jobs.append(job_at(str(path), key, reader))
        old, moment = self.done.key, rfc3339(connection.clock.now()).replace(":", "")
        new = self.done.saved = f"{SAVED}/{moment}/{last_part(old)}"
        sources = PutSources(streams=[replace(job, key=new + job.key[len(old) :], place="") for job in jobs])
        saved, local_copy = set(), await wants_local_copy(connection, sources, "auto")
        async for result in put_sources(connection, sources, PutOptions(new_version=True, local_copy=local_copy)):
            if isinstance(result, StoredFile):
                saved.add(old + result.key[len(new) :])
        return saved

    async def _delete(self, tree: TargetTree, job: Job, *, is_safe: bool) -> None:
        *folders, name = Path(job.path).relative_to(self.order.target).parts
        try:
            if not is_safe:
                raise _unsaved(job.path)
            await self.connection.workers.run(Lane.DISK, tree.remove, RestorePath(tuple(folders), name, 1))
            self.done.deleted += not job.folder_metadata
        except CapsaError as error:
            if not job.is_folder:  # which may hold what was excluded
                self._fail(job.key, error)

    def _explain(self, file: FailedFile, found: DiskComparison) -> CapsaError:
        """Return why a file failed, with what this command can do about it."""
        if not isinstance(file.error, RefusedError):
            return file.error
        if file.key not in found.different:
            return RefusedError(file.error.message, "Run the command again; --delete removes what is in the way.")
        if file.key in self.replaceable:
            return RefusedError(file.error.message, "It changed during the restore. Run the command again.")
        if self.options.get("overwrite"):
            return _unsaved(str(found.different[file.key]))
        return RefusedError(file.error.message, "Add --overwrite to replace it.")

    def _fail(self, key: str, error: CapsaError) -> None:
        self.done.failed += 1
        self.done.failure = self.done.failure or f"{key}: {error.message}"
        self.report(FailedFile(key, error))


def _change_times(paths: dict[str, Path]) -> dict[str, int | None]:
    return {key: status.st_ctime_ns if (status := status_of(path)) else None for key, path in paths.items()}


def _unsaved(path: str) -> RefusedError:
    return RefusedError(f"{shown(path)} could not be backed up, so it stays.", "Add --no-backup if it may be lost.")
