"""Run a restore: plan it, compare with the disk, confirm, back up the files to be replaced, and write."""

from __future__ import annotations

import errno
import os
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack, aclosing, closing
from dataclasses import replace as with_fields
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from capsa.advice import Hint, advise, at_terminal
from capsa.api.files.get import get_folder
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import find_source_folder, record_source_folder
from capsa.api.keywords import check_keywords
from capsa.api.restore.comparison import Blocked, DiskComparison
from capsa.api.restore.places import find_stored_path, folder_of
from capsa.api.restore.plan import RestoreArguments, RestorePlan, RestoreSummary, plan_restore
from capsa.api.restore.saved_files import SavedFiles
from capsa.api.restore.tally import Report, RestoreTally
from capsa.api.restore.visits import (
    Choice,
    HolderVisits,
    OnPrefetch,
    OnWait,
    ignore_prefetch,
    ignore_waiting,
)
from capsa.api.results import FailedFile
from capsa.api.snapshots.late import note_continued_from
from capsa.api.snapshots.listing import find_snapshots
from capsa.api.snapshots.notes import lock_of, named_lock, postponing_compaction
from capsa.api.snapshots.restores import dismiss_unfinished, note_begun, note_finished
from capsa.client.files.disk_paths import status_of
from capsa.client.gets.attributes import AttributeRules, FileMetadata
from capsa.client.gets.opened_folders import OpenedFolders
from capsa.client.gets.order import Comparison
from capsa.client.gets.prefetch import POSTPONED, Prefetcher
from capsa.client.gets.target_tree import OnlineOnlyError, TargetTree
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.client.scan.walk import shown
from capsa.client.snapshots.series import newest_first
from capsa.core.catalog.disk_names import full_path
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import read_attributes
from capsa.core.files.names import folders_of
from capsa.core.files.restore_paths import RestorePath
from capsa.core.text.unrestored import is_missing_itself
from capsa.errors import CapsaError, IntegrityError, NotFoundError, RefusedError, UnreachableError
from capsa.platform.privacy import is_reachable_by_others
from capsa.runtime import Lane
from capsa.suppression import log_suppressed

_TIME_RESOLUTION_NS: Final = 2 * 10**9
"""The safety margin for comparing file times. Some file systems have a resolution of only two seconds."""
_MOVE_AWAY: Final = "Move it away, or restore to another place."


async def restore_folder(
    connection: CommandContext,
    what: str,
    target: str | os.PathLike[str] | None,
    options: RestoreArguments,
    *,
    confirm: Callable[[RestoreSummary], Awaitable[None]] | None = None,
    report: Report = lambda file: None,
    progress: Progress = ignore_progress,
    on_wait: OnWait = ignore_waiting,
    on_prefetch: OnPrefetch = ignore_prefetch,
) -> RestoreSummary:
    """Restore a file or folder, named by its stored or local path, from a backup.

    `target` is the destination's parent folder. If it is None and `into` is not set, the restore is in place. `confirm`
    receives the expected outcome before anything is written, and may raise an error to cancel. It is called again if
    unreadable folders turn out to hide further changes.

    A failed file does not stop the others, and no backup of the destination runs while files are written. If offline
    holders are needed and `wait` is not set, `UnreachableError` is raised after everything reachable has been fetched.
    Calling the function again resumes the restore.
    """
    check_keywords(options, RestoreArguments.__annotations__)
    root, folder = connection.home.root, options.get("into") if target is None else target
    if folder is not None and await connection.workers.run(Lane.DISK, os.path.isfile, folder):
        raise CapsaError(f"{shown(os.fspath(folder))} is a file.", "Name the folder to restore into.")

    async def read_plan() -> tuple[RestorePlan, Choice]:
        plan = await plan_restore(connection, what, None if target is None else Path(target), options)
        is_named = isinstance(at := options.get("at"), str) and plan.record.snapshot.startswith(at)
        return plan, Choice.NAMED if is_named else Choice.NEWEST

    visits = HolderVisits(connection, what, wait=options.get("wait", False), on_wait=on_wait, on_prefetch=on_prefetch)
    await visits.spool_in(root if target is None else Path(target))
    async with postponing_compaction(root), AsyncExitStack() as stack, AsyncExitStack() as locks:
        plan = (await read_plan())[0] if options.get("dry_run") else await visits.plan(read_plan)
        await connection.workers.run(Lane.DISK, _check_folders_above, plan.path)
        tally = await stack.enter_async_context(RestoreTally(connection, plan, report))
        writer, names = _Writer(connection, plan, options, tally), _lock_names(root, plan)

        async def lock() -> None:
            for name in names:
                await locks.enter_async_context(named_lock(root, name))

        async def write_round() -> None:
            if visits.blocks.rounds:
                await lock()
            await writer.write(visits.blocks, progress)
            # The locks are released between rounds, because backups must go on during a wait of days for a holder.
            await locks.aclose()

        await lock()
        with closing(OpenedFolders()) as opened:
            await writer.compare(opened, confirm)
            _check_patterns(plan.summary, options)
            _check_privacy(plan)
            if options.get("dry_run"):
                writer.predict()
                return plan.summary
            plan.record = replace(plan.record, created=writer.created_folders)
            await _note_begun(connection, plan)
            if plan.record.in_place:
                await writer.make_folders_above()
            await writer.make_way(opened)
        await visits.spool_beside(plan.path)
        try:
            await visits.write(plan.backup.contents, plan.summary.key, write_round, plan.filter.wants)
        except UnreachableError:
            for version in visits.blocks.postponed:
                tally.fail(version.key, UnreachableError(POSTPONED))
            raise
    if not writer.has_work_left:
        note_finished(root, plan.record)
    await _note_restored(connection, plan, is_newest=options.get("at") is None)
    return plan.summary


async def dismiss_restore(connection: CommandContext, what: str) -> list[str]:
    """Abandon the unfinished restores of a path, and return their destinations; `NotFoundError` if there are none."""
    stored_path, _ = await find_stored_path(connection, what, await find_snapshots(connection), in_place=False)
    if not (dismissed := dismiss_unfinished(connection.home.root, stored_path)):
        raise NotFoundError(
            f"There is no unfinished restore of {stored_path}.",
            at_terminal("`capsa status` lists the unfinished restores."),
        )
    return [str(one.path) for one in dismissed]


def _check_folders_above(path: Path) -> None:
    """Raise `CapsaError` if a file or a broken link has replaced a folder above the restored path."""
    nearest = next(filter(os.path.lexists, path.parents), None)
    if nearest is not None and not os.path.isdir(nearest):
        raise CapsaError(f"{shown(str(nearest))} is not a folder.", _MOVE_AWAY)


def _check_patterns(done: RestoreSummary, options: RestoreArguments) -> None:
    """Refuse to delete while a pattern matches nothing: it may have been meant to spare the files that would go."""
    if done.unmatched and done.extra and options.get("delete") and not options.get("allow_unmatched"):
        raise RefusedError(
            f"Nothing was restored or deleted, because the pattern {done.unmatched[0]!r} matches nothing.",
            at_terminal("Correct the pattern, or add --allow-unmatched."),
        )


def _check_privacy(plan: RestorePlan) -> None:
    """Refuse a destination that would show the files of a private folder to other users.

    An existing folder keeps its permissions, and these may be all that protected the files in it. At the original
    place, the folder's present permissions are the owner's later choice.
    """
    done = plan.summary
    if plan.record.in_place or done.files == done.unchanged:
        return
    for folder in done.more_open:
        if is_reachable_by_others(Path(folder)):
            raise RefusedError(
                f"Nothing was restored, because {shown(folder)} admits users who could not open the backed-up folder.",
                "Take their permissions for that folder away, or restore into a folder that does not exist yet.",
            )


def _lock_names(root: Path, plan: RestorePlan) -> list[str]:
    """Return the locks of the backups that would read what is being restored."""
    stored_path, kept, snapshot = plan.summary.key, find_source_folder(root, plan.path), plan.backup.snapshot
    folders = {kept[1] if kept else stored_path, snapshot.prefix if snapshot and plan.record.in_place else stored_path}
    return [*map(lock_of, sorted(folders))]


async def _note_begun(connection: CommandContext, plan: RestorePlan) -> None:
    """Record that a restore has begun.

    If the record cannot be written, the restore may continue only to a place where no backup would mistake missing
    files for deleted files.
    """
    root = connection.home.root
    try:
        note_begun(root, plan.record)
    except CapsaError as error:
        backups = [(one.prefix, folder_of(one)) for one in await find_snapshots(connection)]
        contains_backup = any(
            folder and plan.record.affects(stored_path, str(folder)) for stored_path, folder in backups
        )
        if plan.record.in_place or find_source_folder(root, plan.path) or contains_backup:
            error.hint = "Nothing was restored." + at_terminal(
                "Free some space there, or restore to another place with -o DIR."
            )
            raise
        log_suppressed(error, reason="No backup reads the destination, so the restore needs no record.")


async def _note_restored(connection: CommandContext, plan: RestorePlan, *, is_newest: bool) -> None:
    """After a whole backup is restored, record its location and that this computer's backups continue from it."""
    root, snapshot, done = connection.home.root, plan.backup.snapshot, plan.summary
    if snapshot is None or snapshot.prefix != done.key:
        return
    if plan.record.in_place and find_source_folder(root, plan.path) is None:
        record_source_folder(root, str(plan.path), done.key)
    if is_newest:
        await note_continued_from(connection, snapshot, is_restored=not (done.failed or plan.filter.name))
    else:
        # By choosing an earlier snapshot, the owner has declined all backups that are known now. Only a backup that
        # turns up later is reported as late.
        known = newest_first(one for one in (snapshot, *plan.backup.others) if one.prefix == done.key)
        await note_continued_from(connection, known[0], is_restored=False)


class _Writer:
    """Applies a restore plan to the disk.

    Call `compare`, then `make_way`, and then `write`, which is repeated whenever further holders have come online.
    """

    def __init__(
        self, connection: CommandContext, plan: RestorePlan, options: RestoreArguments, tally: RestoreTally
    ) -> None:
        self._connection = with_fields(connection, view=plan.backup.contents)
        self._plan = plan
        self._done = plan.summary
        self._options = options
        self._overwrites = options.get("overwrite") or options.get("overwrite_all")
        self._tally = tally
        self._found = DiskComparison(connection, plan)
        self._compared_ns = 0
        self._saved = SavedFiles(self._connection, plan)
        self._replaceable: dict[str, Path] = {}
        """The local files that may be overwritten unless they are edited meanwhile, by stored path."""
        self.has_work_left = False
        """Whether a file is still missing that another attempt might restore."""

    @property
    def created_folders(self) -> tuple[str, ...]:
        """Return the stored paths of the destination and parent folders that did not exist before the restore began."""
        return tuple(self._found.kept.created)

    async def compare(self, opened: OpenedFolders, confirm: Callable[[RestoreSummary], Awaitable[None]] | None) -> None:
        """Compare the disk with the backup, and ask for confirmation.

        The permissions of unreadable folders are relaxed only after the restore has been confirmed.
        """
        done, self._compared_ns = self._done, int(self._connection.clock.now() * 1e9) - _TIME_RESOLUTION_NS
        await self._found.run()
        if confirm is not None:
            await confirm(done)
        if self._found.is_incomplete and not self._options.get("dry_run"):
            confirmed, self._found = {*done.different, *done.extra}, DiskComparison(self._connection, self._plan)
            await self._found.run(partial(opened.open, needed=os.R_OK | os.X_OK))
            if confirm is not None and not confirmed.issuperset((*done.different, *done.extra)):
                await confirm(done)

    def predict(self) -> None:
        """For a dry run, report the files that would fail, and count those that would be written."""
        found, done, deletes = self._found, self._done, self._options.get("delete")
        blocked = {
            stored_path: one for stored_path, one in found.blocked.items() if not (deletes and one.path in found.freed)
        }
        for stored_path, one in blocked.items():
            self._tally.fail(stored_path, self._explain(stored_path, one.error))
        kept = {
            stored_path: path
            for stored_path, path in found.different.items()
            if not self._is_to_be_replaced(stored_path)
        }
        for stored_path, path in kept.items():
            refusal = RefusedError(f"{shown(str(path))} exists already, and differs from the stored file.")
            self._tally.fail(stored_path, self._explain(stored_path, refusal))
        for stored_path, error in (found.hidden | (found.unlisted if deletes else {})).items():
            is_closed = isinstance(error.__cause__, PermissionError)
            hint = "Unlike a dry run, the restore opens a closed folder that belongs to you."
            self._tally.fail(stored_path, RefusedError(error.message, hint) if is_closed else error)
        unwritten = sum(one.is_counted for one in blocked.values()) + len(kept) + len(found.hidden)
        done.would_restore = done.files - done.unchanged - unwritten

    async def make_folders_above(self) -> None:
        """Create the missing parent folders of an in-place restore.

        They get their stored permissions, which may keep other users out.
        """
        connection, options, path = self._connection, self._options, self._plan.path
        rules = AttributeRules(options.get("numeric_ids", False), options.get("privileged", False))
        above = zip(sorted(folders_of(self._done.key), reverse=True), path.parents, strict=False)
        for stored_path, folder in reversed([pair for pair in above if status_of(pair[1]) is None]):
            for stored in (await (await connection.shown()).look_up(stored_path)).metadata[:1]:
                outfit = FileMetadata(stored.mtime_ns, 0, read_attributes(stored), rules)
                if outfit.attributes is None:
                    outfit.mode = (await connection.reader(listed=True).open(stored.cap)).mode
                with closing(TargetTree(folder.parent)) as tree:
                    await connection.workers.run(Lane.DISK, tree.make_folder, RestorePath((), folder.name, 0), outfit)

    async def make_way(self, opened: OpenedFolders) -> None:
        """Back up the files that will be replaced or deleted, and clear the destination.

        This deletes the extra files if that was requested, and the files that a rename cannot replace.
        """
        found, workers = self._found, self._connection.workers
        replaced = {
            stored_path: path for stored_path, path in found.different.items() if self._is_to_be_replaced(stored_path)
        }
        deleted = found.extra if self._options.get("delete") else []
        for stored_path, error in found.unlisted.items() if self._options.get("delete") else ():
            self._tally.fail(stored_path, error)
        paths = {*replaced.values(), *(Path(job.local_path) for job in deleted if not job.folder_metadata)}
        await self._saved.save(paths, store=self._options.get("backup", True))
        replaced = {stored_path: path for stored_path, path in replaced.items() if path in self._saved}
        self._replaceable = replaced
        await workers.run(Lane.DISK, opened.open_all, found.read_only)
        with closing(TargetTree(self._plan.path.parent)) as tree:
            # Longer paths come first, so that a folder is emptied before it is removed.
            for job in sorted(deleted, key=lambda job: -len(job.local_path)):
                if not (job.folder_metadata or Path(job.local_path) in self._saved):
                    self._tally.fail(job.path, self._saved.refusal(Path(job.local_path)))
                elif await self._remove(tree, opened, job.path, Path(job.local_path)):
                    self._done.deleted += not job.folder_metadata
            for stored_path in sorted(found.obstacles):
                if stored_path not in replaced:
                    refusal = RefusedError(
                        f"{shown(str(found.different[stored_path]))} differs in its type or its hard links."
                    )
                    self._tally.fail(stored_path, self._explain(stored_path, refusal))
                elif await self._remove(tree, opened, stored_path, replaced[stored_path]):
                    found.obstacles.remove(stored_path)
        kept = set(found.kept.paths.values())
        # The restored folders keep their relaxed permissions for now, since they get their stored modes at the end.
        await workers.run(Lane.DISK, opened.close, lambda path: found.is_restored_folder(path) and path not in kept)

    async def write(self, blocks: Prefetcher, progress: Progress) -> None:
        """Write the files whose blocks can be had now, but overwrite none that was edited since it was saved."""
        with closing(OpenedFolders()) as opened:
            await self._connection.workers.run(Lane.DISK, opened.open_all, self._found.kept.paths.values())
            await self._write_files(blocks, progress)

    async def _write_files(self, blocks: Prefetcher, progress: Progress) -> None:
        options, plan, found = self._options, self._plan, self._found
        results = get_folder(
            self._connection,
            (self._done.key,),
            plan.path.parent,
            overwrite=True,
            all_links=True,
            name=plan.path.name,
            numeric_ids=options.get("numeric_ids", False),
            privileged=options.get("privileged", False),
            compared=Comparison(found.same, self._may_replace, self._compared_ns),
            wanted=self._is_written,
            prefetcher=blocks,
            progress=progress,
        )
        async with aclosing(results):
            async for file in results:
                if isinstance(file, FailedFile):
                    self.has_work_left |= found.is_missing(file.key) and _may_be_temporary(file.error)
                    self._tally.fail(file.key, self._explain(file.key, file.error))
                    continue
                self._tally.add(file)
                for what in filter(is_missing_itself, file.lacking):
                    self._tally.fail(file.key or "", RefusedError(f"Not restored: {what}."))

    def _is_written(self, version: VersionEntry) -> bool:
        kept = self._found.kept.paths
        if version.key in self._found.obstacles or (kept and full_path(version) in kept):
            return False
        return self._plan.filter.wants(version)

    def _is_to_be_replaced(self, stored_path: str) -> bool:
        """Whether the options allow the restore to overwrite a file that differs."""
        return bool(self._overwrites) and not self._is_spared(stored_path)

    def _is_spared(self, stored_path: str) -> bool:
        return stored_path in self._found.online_only or (
            stored_path in self._found.doubtful and not self._options.get("overwrite_all")
        )

    def _may_replace(self, stored_path: str) -> bool:
        """Whether an existing file was backed up and has not been edited since. This runs in a worker thread."""
        return stored_path in self._replaceable and not self._saved.is_edited(self._replaceable[stored_path])

    async def _remove(self, tree: TargetTree, opened: OpenedFolders, stored_path: str, path: Path) -> bool:
        """Delete a file or folder from the restore's destination, and return whether it is gone.

        A folder stays if it still has entries, because they are to be kept or could not be deleted.
        """
        *folders, name = path.relative_to(tree.root).parts

        def remove() -> None:
            if folders:
                opened.open(str(path.parent))
            place = RestorePath(tuple(folders), name, 1)
            # A file that the user has deleted meanwhile counts as edited, but its removal does not fail.
            if path in self._saved and self._saved.is_edited(path) and tree.find(place):
                raise _edited_error(path)
            tree.remove(place)

        try:
            await self._connection.workers.run(Lane.DISK, remove)
        except CapsaError as error:
            if getattr(error.__cause__, "errno", None) != errno.ENOTEMPTY:
                self._tally.fail(stored_path, error)
            return False
        return True

    def _explain(self, stored_path: str, error: CapsaError) -> CapsaError:
        """Return why a file failed, with what this command can do about it."""
        if not isinstance(error, RefusedError) or isinstance(error, OnlineOnlyError):
            return error
        if stored_path in self._found.online_only:
            return OnlineOnlyError(self._found.different[stored_path])
        if stored_path in self._found.different and self._overwrites and stored_path not in self._replaceable:
            if not self._is_spared(stored_path):
                return self._saved.refusal(self._found.different[stored_path])
            hint: Hint = "The backup has only an older or inconsistent version of it." + at_terminal(
                "Add --overwrite-all to replace it."
            )
        elif isinstance(error.__cause__, PermissionError):
            hint = "Check the permissions, then run the command again."
        elif stored_path in self._found.blocked:
            hint = self._advise_on_blocked(self._found.blocked[stored_path])
        elif stored_path not in self._found.different:
            hint = "Run the command again."
        elif self._overwrites:
            if isinstance(error.__cause__, FileExistsError):
                return _edited_error(self._found.different[stored_path])
            hint = "It changed during the restore. Run the command again."
        else:
            hint = at_terminal("Add --overwrite to replace it.")
        return RefusedError(error.message, hint)

    def _advise_on_blocked(self, blocked: Blocked) -> Hint:
        """Return how to free the path of a file or folder. `--delete` is recommended only if it would do so."""
        if blocked.path is None:
            return blocked.error.advice
        if self._options.get("delete"):
            return f"It was not deleted. {_MOVE_AWAY}"
        if blocked.path in self._found.freed:
            return advise("Add --delete to remove it, with all other files that the backup lacks.", web=_MOVE_AWAY)
        return _MOVE_AWAY


def _edited_error(path: Path) -> RefusedError:
    return RefusedError(f"{shown(str(path))} changed during the restore.", "Run the command again.")


def _may_be_temporary(error: CapsaError) -> bool:
    """Whether an error may be temporary, so that repeating the restore could succeed."""
    if isinstance(error, RefusedError):
        return isinstance(error.__cause__, PermissionError)
    # An unsupported operation, such as creating a symbolic link on Windows, would fail again.
    is_unsupported = getattr(error.__cause__, "errno", None) == errno.ENOTSUP
    return not (is_unsupported or isinstance(error, IntegrityError | NotFoundError))
