"""Find the largest files and subfolders of a scheduled backup, and change what its schedule excludes."""

from __future__ import annotations

import asyncio
import heapq
import stat
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.api.backup.command import backup
from capsa.api.backup.jobs.editing import change_job, read_schedules
from capsa.api.backup.jobs.status import request_run
from capsa.api.backup.sources import ExcludeFiles, sources_of
from capsa.api.desktop.deletions import check_confirmed, fingerprint_of
from capsa.api.files.run_snapshot import CHECK_EXCLUSIONS
from capsa.api.home.connection import CommandContext
from capsa.client.files.disk_paths import name_of, status_of
from capsa.client.scan.exclusions import pattern_for
from capsa.client.scan.jobs import Job
from capsa.client.scan.walk import walk
from capsa.core.backup.settings import BackupSettings
from capsa.core.files.filenames import plain
from capsa.core.files.names import SEPARATOR, folders_of
from capsa.errors import NotFoundError, RefusedError, UsageError

_LISTED_MAX: Final = 500


class SourceEntry(Struct, frozen=True):
    """A file or subfolder on the disk that a backup includes."""

    path: str
    """The path within the backed-up folder, with `/` as its separator."""
    size: int
    """The bytes of the file, or of all included files in the subfolder."""
    is_folder: bool


class SourceContents(Struct, frozen=True):
    """What a scheduled backup includes and excludes."""

    largest: tuple[SourceEntry, ...]
    """The 500 largest files and subfolders at any depth, the largest first. Each entry's parent folders are listed."""
    patterns: tuple[str, ...]
    """The schedule's exclude patterns. Those of `.capsaignore` files are not listed."""


class ShrinkagePreview(Struct, frozen=True):
    """How a backup whose exclusions leave nearly no files would differ from the last snapshot."""

    fingerprint: str
    """The value to send back once the user has confirmed this preview."""
    gone: int
    """The number of files that the new snapshot would no longer have."""
    deleted: int
    """How many of those files are not just excluded, but are no longer on the disk."""
    changed: int
    """The number of files that have other content."""


async def measure_source(root: Path, stored_path: str) -> SourceContents:
    """List the largest things that the next run of a scheduled backup would include.

    The folder on the disk is read instead of the catalog, because the file that has filled a disk may never have been
    stored.
    """
    job = _find_schedule(root, stored_path)
    return SourceContents(await asyncio.to_thread(_find_largest, root, job), job.exclude)


def _find_largest(root: Path, job: BackupSettings) -> tuple[SourceEntry, ...]:
    sources = sources_of(root, job, ExcludeFiles())
    folder_sizes = Counter[str]()

    def find_entries() -> Iterator[SourceEntry]:
        for found in walk(job.folder, "", sources.exclusions.of(job.folder), scan_limits=sources.scan_limits):
            if isinstance(found, Job) and found.size and not found.is_folder:
                folder_sizes.update(dict.fromkeys(folders_of(found.path), found.size))
                yield SourceEntry(found.path, found.size, is_folder=False)
        for path, size in folder_sizes.items():
            yield SourceEntry(path, size, is_folder=True)

    # Among entries of one size, a folder sorts before its contents, so the limit never cuts off a parent.
    return tuple(heapq.nsmallest(_LISTED_MAX, find_entries(), key=lambda one: (-one.size, one.path)))


async def add_exclusion(connection: CommandContext, stored_path: str, path: str) -> None:
    """Exclude one file or subfolder from a scheduled backup, and start that backup. Nothing is deleted.

    `path` is a literal path within the folder, as in `SourceEntry`. Raises `NotFoundError` if nothing is there.
    """
    job = _find_schedule(connection.home.root, stored_path)
    names = path.split(SEPARATOR)
    if "\0" in path or not {"", ".", ".."}.isdisjoint(names):
        raise UsageError(f"This is not a path within {stored_path}.", "Write it like videos/holiday.mp4.")
    status = status_of(Path(job.folder, *map(name_of, names)), follow=False)
    if status is None:
        raise NotFoundError(f"{stored_path} has no file or folder {path}.", "Write its path like videos/holiday.mp4.")
    pattern = pattern_for(job.folder, plain(path), is_folder=stat.S_ISDIR(status.st_mode))
    # The pattern goes to the end, because the last matching pattern decides.
    await _save_patterns(connection, job, [*(one for one in job.exclude if one != pattern), pattern])


async def remove_exclusion(connection: CommandContext, stored_path: str, pattern: str) -> None:
    """Remove an exclude pattern from a scheduled backup, and start that backup."""
    job = _find_schedule(connection.home.root, stored_path)
    await _save_patterns(connection, job, [one for one in job.exclude if one != pattern])


async def preview_shrinkage(connection: CommandContext, stored_path: str) -> ShrinkagePreview:
    """Return what the next backup of a folder would change, if it is refused for excluding nearly all files.

    Raises `RefusedError` in any other case, so that a folder whose disk is not mounted is never acknowledged this way.
    """
    job = _find_schedule(connection.home.root, stored_path)
    try:
        await backup(connection, job.folder, job.key, {"dry_run": True})
    except RefusedError as refusal:
        if refusal.advice != CHECK_EXCLUSIONS:
            raise
    else:
        raise RefusedError(
            f"The exclusions of {stored_path} need no confirmation.", "Choose Back up now under Backups."
        )
    planned = await backup(connection, job.folder, job.key, {"dry_run": True, "acknowledge": True, "verbose": True})
    gone = sorted(path for path, change in planned.changes.items() if change == "gone")
    deleted = await asyncio.to_thread(_count_deleted, job, gone)
    return ShrinkagePreview(fingerprint_of(gone, deleted, planned.changed), len(gone), deleted, planned.changed)


def _count_deleted(job: BackupSettings, stored_paths: Sequence[str]) -> int:
    on_disk = (Path(job.folder, name_of(path.removeprefix(job.key + SEPARATOR))) for path in stored_paths)
    return sum(status_of(path, follow=False) is None for path in on_disk)


async def confirm_shrinkage(connection: CommandContext, stored_path: str, fingerprint: str) -> None:
    """Carry out a preview of `preview_shrinkage`, by backing up the folder as `capsa backup --acknowledge` does."""
    check_confirmed((await preview_shrinkage(connection, stored_path)).fingerprint, fingerprint)
    job = _find_schedule(connection.home.root, stored_path)
    await backup(connection, job.folder, job.key, {"acknowledge": True})


async def _save_patterns(connection: CommandContext, job: BackupSettings, patterns: Sequence[str]) -> None:
    await change_job(connection, job.key, {"exclude": list(patterns) or None})
    if not job.stopped:
        request_run(connection.home.root, job.key)


def _find_schedule(root: Path, stored_path: str) -> BackupSettings:
    for job in read_schedules(root):
        if job.key == stored_path and not job.stdin_from:
            return job
    raise NotFoundError(
        f"{stored_path} is not a folder with a schedule on this computer.",
        "Add the folder under Backups, or list the files in its .capsaignore.",
    )
