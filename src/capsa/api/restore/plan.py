"""Plan a restore: choose the backup, the files and the destination. Nothing here writes to the disk."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import TypedDict

from msgspec import Struct

from capsa.advice import advise, at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import without_links
from capsa.api.restore.choice import NAMED_MAX, ChosenBackup, choose_backup, find_diverged, find_unasked
from capsa.api.restore.filter import RestoreFilter
from capsa.api.restore.places import find_origin, find_stored_path, folder_of, made_from, names_on_disk
from capsa.api.snapshots.listing import Snapshot, find_snapshots
from capsa.api.snapshots.point_in_time import When, catalog_at
from capsa.api.snapshots.restores import UnfinishedRestore, read_unfinished
from capsa.client.bin.listing import list_binned
from capsa.client.catalog.contents import CatalogView
from capsa.client.gets.order import RestoreOptions, selected
from capsa.client.listings.pages import fetch_all_pages
from capsa.client.listings.snapshots import StoredSnapshot, open_remains, open_snapshot, read_forgotten
from capsa.client.snapshots.series import newest_first
from capsa.core.catalog.disk_names import full_path
from capsa.core.files.filenames import plain
from capsa.core.files.names import SEPARATOR, NotStoredError, is_under, nothing_under
from capsa.core.files.pages import Kind
from capsa.core.files.restore_paths import Selection
from capsa.core.snapshots.exclusions import knows_exclusions
from capsa.core.snapshots.listing import LISTING
from capsa.core.snapshots.record import SnapshotRecord
from capsa.core.snapshots.runs import PINNED
from capsa.core.snapshots.selector import means_snapshot, shows
from capsa.errors import CapsaError, IntegrityError, NotFoundError, RefusedError
from capsa.runtime import Lane
from capsa.suppression import suppress_and_log


class ArchiveArguments(TypedDict, total=False):
    """The keyword arguments that select what to restore, either to a folder or to a tar stream."""

    at: When | None
    """The snapshot or point in time to restore. The default is the newest backup."""
    include: Sequence[str]
    """Restore only files that match one of these patterns, written as in a `.gitignore` in the restored folder."""
    exclude: Sequence[str]
    """Skip the files that match one of these patterns."""
    privileged: bool
    """Also restore setuid and setgid of files, devices, and attributes in `security.` and `trusted.`."""


class RestoreArguments(ArchiveArguments, total=False):
    """The keyword arguments of a restore to the disk."""

    into: str | os.PathLike[str] | None
    """The folder that directly receives the restored folder's contents, as an alternative to a parent folder."""
    overwrite: bool
    """Replace existing files that differ from the backup. Otherwise such files are reported as failures.

    A file is still kept if the backup could not read it, or if it changed while the backup read it.
    """
    overwrite_all: bool
    """Replace all existing files that differ, even if the backup has only an outdated or inconsistent version."""
    delete: bool
    """Delete files that are not in the backup, except those that the backup or the patterns exclude."""
    allow_unmatched: bool
    """Delete even if a pattern matches nothing. By default that is refused, since the pattern may be mistyped."""
    backup: bool
    """Back up files before the restore replaces or deletes them. This is the default."""
    dry_run: bool
    """Change nothing, but report the files that would fail because of what is on the disk."""
    wait: bool
    """Wait for holders that are offline, and continue whenever one is back."""
    numeric_ids: bool
    """Set owners and groups by their numbers, not by their names."""


class RestoreSummary(Struct):
    """The expected or actual outcome of a restore."""

    key: str
    """The stored path of the restored file or folder."""
    path: str
    """The destination on the disk."""
    snapshot: Snapshot | None = None
    """The restored snapshot; None if the files come from the current catalog or from several snapshots."""
    files: int = 0
    """The number of files that were selected for the restore."""
    size: int = 0
    """The total size of the selected files, in bytes."""
    unchanged: int = 0
    """How many files were on the disk already."""
    different: tuple[str, ...] = ()
    """The stored paths of the existing files that differ from the backup."""
    extra: tuple[str, ...] = ()
    """The local paths of the files at the destination that are not in the backup."""
    covered: tuple[str, ...] = ()
    """The subfolders that have a snapshot from the requested time; empty if snapshots cover the whole folder."""
    pinned: tuple[Snapshot, ...] = ()
    """Other snapshots to consider: each was kept as the last one before unusually many files changed or vanished."""
    newer: Snapshot | None = None
    """A newer snapshot that was skipped because it lacks the requested path or cannot be read."""
    restored: int = 0
    """The number of files that were written."""
    deleted: int = 0
    """The number of extra files that the option `delete` has removed."""
    failed: int = 0
    """The number of files that could not be restored or deleted. A damaged backup adds one."""
    failure: str = ""
    """Why the first file failed."""
    saved: str = ""
    """The stored path under which the replaced and deleted files were backed up."""
    lacking: dict[str, int] = {}
    """Counts files by the attribute that could not be restored, such as `owner ann`."""
    continued: bool = False
    """Whether this resumes an unfinished restore, and therefore ignores backups that were made since that began."""
    unasked: tuple[str, ...] = ()
    """The members that may have a later backup: this computer has never reached them."""
    unread: tuple[str, ...] = ()
    """The files and folders that the backup could not read: they are older than the rest, or missing."""
    changing: tuple[str, ...] = ()
    """The files that changed while the backup read them: their content may be inconsistent."""
    later: int = 0
    """How many files of a watched folder were stored after the snapshot. They are restored, too."""
    readable: Snapshot | None = None
    """The newest backup that can be read in full, if this one cannot."""
    unmatched: tuple[str, ...] = ()
    """The patterns that match nothing in the backup, and no extra file."""
    left_out: tuple[str, ...] = ()
    """The first few paths in a watched folder whose newest version is skipped, since no finished backup stored it."""
    left_out_count: int = 0
    """The total number of files whose newest version is skipped. `left_out` names the first few."""
    renamed: int = 0
    """How many files have another path, because Windows cannot hold their name or that of a folder above them."""
    diverged: tuple[Snapshot, ...] = ()
    """Backups of the same folder by other computers that may have newer files, such as a late backup."""
    keeps_destination: bool = False
    """Whether the destination folder existed already, and keeps its own owner, mode and ACLs."""
    more_open: tuple[str, ...] = ()
    """The existing folders that keep their permissions, although these give more users access than in the backup."""
    would_restore: int = 0
    """The number of files that a dry run expects to be written. `failed` counts those that it expects to fail."""
    warnings: tuple[str, ...] = ()
    """A warning for each target with bad sectors that parity has corrected, unless they are acknowledged."""

    @property
    def complete(self) -> bool:
        """Whether all names and contents are back as they were at the time of the backup."""
        return not (self.failed or self.unread or self.changing)


class RestorePlan(Struct):
    """A prepared restore: the chosen backup, the destination, the file filter and the summary to fill in."""

    backup: ChosenBackup
    path: Path
    filter: RestoreFilter
    summary: RestoreSummary
    record: UnfinishedRestore
    """The record that stays in the data directory until the restore finishes, so that the restore can be resumed."""
    restores_top: bool
    """Whether an existing destination folder gets its attributes from the backup."""
    merges: bool
    """Whether the restore adds its files to a folder other than their original one, and deletes nothing there."""

    def only_encloses(self, stored_path: str) -> bool:
        """Whether a folder of the backup is needed only to hold restored files."""
        is_destination = stored_path == self.summary.key and not self.restores_top
        return is_destination or not self.filter.admits(stored_path, is_folder=True)

    @property
    def order(self) -> RestoreOptions:
        """Return the low-level options that select this restore's files and map them to destination paths."""
        stored_path, path = self.summary.key, self.path
        return RestoreOptions(
            Selection(stored_path), path.parent, False, lambda _: None, name=path.name, wanted=self.filter.wants
        )


async def plan_restore(
    connection: CommandContext, what: str, target: Path | None, options: RestoreArguments
) -> RestorePlan:
    """Plan the restore of a stored or local path, resuming an unfinished restore if one matches.

    `target` is the destination's parent folder. If it is None and `into` is not set, the files go to their original
    location.
    """
    root, into, at = connection.home.root, options.get("into"), options.get("at")
    snapshots, in_place = await find_snapshots(connection), target is None and into is None
    stored_path, typed = await find_stored_path(connection, what, snapshots, in_place=in_place, at=at)
    showing, chosen = [one for one in snapshots if shows(one, stored_path)], RestoreFilter(stored_path, options)
    done = RestoreSummary(stored_path, "")

    async def path_for(backup: ChosenBackup) -> Path:
        names = await names_on_disk(backup.contents, stored_path)
        if target is not None:
            return target / names[-1]
        if into is not None:
            return await _path_in(Path(into), backup.contents, stored_path, names[-1])
        return find_origin(root, stored_path, names, typed, backup.snapshot, showing)

    backup, expired = None, list[Path]()
    for begun in read_unfinished(root) if at is None else ():
        if not begun.snapshot or (begun.key, begun.patterns) != (stored_path, chosen.name):
            continue
        if (same := await _backup_of(connection, begun, showing)) is None:
            expired.append(begun.path)
        elif _real(await path_for(same)) == begun.path:
            backup, done.continued = same, True
    if at is not None:
        backup = await _backup_at(connection, at, showing, done)
    elif backup is None:
        backup = await choose_backup(
            connection, stored_path, made_from(typed, showing), wait=options.get("wait", False)
        )
    path, snapshot = await path_for(backup), backup.snapshot
    if _real(path) in expired:
        raise RefusedError(
            f"The restore of {stored_path} cannot continue: its snapshot was forgotten, and has left the bin.",
            at_terminal(
                "Choose another snapshot with --at, or abandon the restore: `capsa restore {path} --dismiss`",
                path=stored_path,
            ),
        )
    origin = (
        f"{folder}{plain(stored_path[len(snapshot.prefix) :])}"
        if snapshot and (folder := folder_of(snapshot))
        else stored_path
    )
    await chosen.locate(backup.contents, path, origin)
    # A dry run and a comparison with existing files need the exact number of files.
    is_fresh = not options.get("dry_run") and not await connection.workers.run(Lane.DISK, os.path.lexists, path)
    await _survey(connection, backup, chosen, _whole_snapshot(backup, chosen) if is_fresh else None)
    if not chosen.entries and means_snapshot(what, snapshots):
        raise NotFoundError(
            f"{what} means a snapshot, not a folder.",
            at_terminal("Name the folder: `capsa restore FOLDER --at={what} -o DIR`", what=what),
        )
    if not chosen.entries:
        is_stored = await anext(selected(backup.contents, Selection(stored_path)), None) is not None
        raise (
            NotFoundError(f"The patterns exclude everything in {stored_path}, so there is nothing to restore.")
            if is_stored
            else await _explain_absence(connection, stored_path)
        )
    if options.get("delete") and (
        backup.is_truncated or not (snapshot and snapshot.run and knows_exclusions(snapshot.run))
    ):
        raise RefusedError(
            f"It is not known which files were excluded when {stored_path} was stored, so nothing is deleted.",
            at_terminal("Leave out --delete, or choose with --at a snapshot that `capsa backup` made without --time."),
        )
    done.path, done.unmatched = str(path.absolute()), chosen.unmatched
    done.pinned = tuple(Snapshot.of(one) for one in showing if one.name == PINNED and one != snapshot)
    done.unasked = await find_unasked(connection, snapshot) if snapshot and at is None else ()
    if snapshot and at is None:
        done.diverged = tuple(Snapshot.of(one) for one in await find_diverged(connection, snapshot))
    _describe(backup, chosen, done)
    snapshot_id = snapshot.id if snapshot else ""
    record = UnfinishedRestore(
        stored_path, os.fsencode(_real(path)), snapshot_id, in_place, backup.checkpoint, chosen.name
    )
    overwrites = options.get("overwrite", False) or options.get("overwrite_all", False)
    restores_top, merges = in_place or (target is not None and overwrites), not (in_place or options.get("delete"))
    return RestorePlan(backup, path, chosen, done, record, restores_top, merges)


async def _explain_absence(connection: CommandContext, stored_path: str) -> NotFoundError:
    """Return the error for a path that no backup has. It points to the bin if the path's files are there."""
    with suppress_and_log(CapsaError, reason="The restore fails anyway, and only its advice is less helpful."):
        contents, now = await connection.contents(), connection.clock.now()
        async for binned in list_binned(connection.link, contents, stored_path, now=now):
            path = binned.removed.version.key
            if binned.blocks.found and (path == stored_path or path.startswith(stored_path + SEPARATOR)):
                file = advise("Run: `capsa bin restore {path}`", web="Restore it from there.", path=stored_path)
                folder = advise("Run: `capsa bin restore -r {path}`", web="Restore it from there.", path=stored_path)
                advice = file if path == stored_path else folder
                return NotStoredError(f"{stored_path} is not in that backup, but it is in the bin.", advice)
    return nothing_under(stored_path)


async def _backup_of(
    connection: CommandContext, begun: UnfinishedRestore, showing: Sequence[StoredSnapshot]
) -> ChosenBackup | None:
    """Reopen the backup that an unfinished restore was using; return None if it is gone.

    If another computer's keep rules have forgotten the snapshot, it is read from the bin.
    """
    link, ranked = connection.link, newest_first(showing)
    snapshot = next((one for one in ranked if one.id == begun.snapshot), None)
    if not (snapshot := snapshot or await read_forgotten(link, await connection.contents(), begun.snapshot)):
        return None
    backup = ChosenBackup(snapshot, open_snapshot(link, snapshot), [one for one in ranked if one != snapshot])
    backup.newer = next((one for one in ranked[:1] if one != snapshot), None)
    await backup.add_later_files(connection, begun.key, begun.checkpoint)
    return backup


async def _backup_at(
    connection: CommandContext, at: When, showing: Sequence[StoredSnapshot], done: RestoreSummary
) -> ChosenBackup:
    found: list[Snapshot] = []
    then = await catalog_at(connection, at, (done.key,), found.extend)
    done.covered = () if any(is_under(done.key, folder) for folder in then.covered) else then.covered
    done.unread = tuple(stored_path for one in found for stored_path in one.unread)
    done.changing = tuple(stored_path for one in found for stored_path in one.changing)
    snapshot = next((one for one in showing if [one.id] == [each.id for each in found]), None)
    return ChosenBackup(snapshot, await then.shown(), [one for one in newest_first(showing) if one != snapshot])


async def _survey(
    connection: CommandContext, backup: ChosenBackup, chosen: RestoreFilter, whole: SnapshotRecord | None
) -> None:
    """Count the files to restore, and have the node fetch the whole file list.

    If the list is damaged, continue with its readable remainder.
    """
    try:
        if whole and await fetch_all_pages(connection.link, whole.listing):
            chosen.take_totals(whole)
        else:
            await chosen.survey(backup.contents)
    except IntegrityError, NotFoundError:
        if backup.snapshot is None:
            raise
        backup.contents = await open_remains(connection.link, backup.snapshot)
        backup.is_truncated = True
        await chosen.survey(backup.contents)
        if not chosen.entries:
            raise


def _whole_snapshot(backup: ChosenBackup, chosen: RestoreFilter) -> SnapshotRecord | None:
    """Return the record of the snapshot if exactly its files are restored: it has their number and size."""
    if backup.snapshot is None or backup.later or chosen.name:
        return None
    record = backup.snapshot.record
    is_whole = record.prefix == chosen.stored_path and backup.contents.roots == {LISTING: record.listing}
    return record if is_whole and record.files else None


def _describe(backup: ChosenBackup, chosen: RestoreFilter, done: RestoreSummary) -> None:
    done.later, done.newer = backup.later, Snapshot.of(backup.newer) if backup.newer else None
    left_out = tuple(filter(chosen.may_concern, backup.left_out))
    done.left_out, done.left_out_count = left_out[:NAMED_MAX], len(left_out)
    if backup.snapshot:
        done.snapshot = snapshot = Snapshot.of(backup.snapshot)
        done.unread, done.changing = snapshot.unread, snapshot.changing
    done.unread, done.changing = (
        tuple(filter(chosen.may_concern, stored_paths)) for stored_paths in (done.unread, done.changing)
    )


async def _path_in(folder: Path, contents: CatalogView, stored_path: str, name: str) -> Path:
    """Return the destination for `--into`: the given folder, or a path inside it for a single file."""
    first = await anext(selected(contents, Selection(stored_path)), None)
    if first is not None and first.kind is not Kind.FOLDER and full_path(first) == stored_path:
        return folder / name
    if not (path := without_links(folder)).name:
        raise RefusedError(
            "The root of the file system cannot be restored as a whole.", at_terminal("Restore its folders with -o /.")
        )
    return path


def _real(path: Path) -> Path:
    return without_links(path.parent) / path.name
