"""Write files that were restored from the bin into the backed-up folder on this computer's disk that they belong to.

A backup follows its folder, so a file that is back in the catalog alone would be in no later snapshot.
"""

from __future__ import annotations

import os
import stat
from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import closing, suppress
from pathlib import Path

from blake3 import blake3
from msgspec import Struct

from capsa.advice import at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import find_source_folder
from capsa.api.home.settings import settings_or_defaults
from capsa.api.restore.places import folder_of
from capsa.api.restore.run import restore_folder
from capsa.api.results import FailedFile
from capsa.api.snapshots.listing import find_recorded_snapshots
from capsa.client.files.disk_paths import name_of, status_of
from capsa.client.scan.sources import READ_SIZE, FileSource
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.names import SEPARATOR, folders_of, is_under
from capsa.core.files.pages import Kind
from capsa.errors import CapsaError, NotFoundError, RefusedError
from capsa.platform.status import is_placeholder
from capsa.runtime import Lane
from capsa.suppression import suppress_and_log


class BackupFolders(Struct, frozen=True):
    """The folders that are backed up from this computer, by the names of their backups."""

    paths: Mapping[str, Path]

    @classmethod
    async def find(cls, connection: CommandContext) -> BackupFolders:
        """Find the folders that this computer backs up, from its settings and snapshots.

        A snapshot's source path counts only if this computer has also recorded it, because a thief may have made the
        snapshot.
        """
        root, snapshots = connection.home.root, await find_recorded_snapshots(connection)
        made = {(folder, one.prefix) for one in snapshots if one.run and one.run.owns and (folder := folder_of(one))}
        paths = {
            stored_path: folder
            for folder, stored_path in sorted(made)
            if find_source_folder(root, folder) == (folder, stored_path)
        }
        jobs = settings_or_defaults(root).keep or ()
        return cls(paths | {job.key: Path(job.folder) for job in jobs if not job.stdin_from})

    def backup_of(self, stored_path: str) -> str | None:
        """Return the name of the innermost backup that contains a stored path; None if there is none."""
        return next((folder for folder in sorted(folders_of(stored_path), reverse=True) if folder in self.paths), None)

    def path_of(self, stored_path: str) -> Path | None:
        """Return the local path for a stored path; None if no backup contains it."""
        if (backup := self.backup_of(stored_path)) is None:
            return None
        return self.paths[backup].joinpath(*map(name_of, stored_path.removeprefix(backup + SEPARATOR).split(SEPARATOR)))

    def has_other(self, stored_path: str, version: VersionEntry | None) -> bool:
        """Whether the disk has a file at a stored path's location that differs from a version. This may read it."""
        if (path := self.path_of(stored_path)) is None or (found := status_of(path, follow=False)) is None:
            return False
        if version is None or version.kind is Kind.FOLDER:
            return version is None or not os.path.isdir(path)
        if found.st_size != version.size or found.st_mtime_ns != version.mtime_ns:
            return True
        # Reading a cloud placeholder would download it.
        return stat.S_ISREG(found.st_mode) and not is_placeholder(found) and _read_digest(path) != version.digest

    def find_lacking(self, asked: Collection[str], restored: Mapping[str, VersionEntry]) -> list[str]:
        """Return the stored paths that must be written to the disk after files were restored from the bin.

        These are the files that are missing or differ there. A requested folder that is missing entirely is returned
        instead of its files.
        """
        lacking = set[str]()
        for stored_path, version in restored.items():
            named = [
                one for one in sorted(folders_of(stored_path)) if any(not top or is_under(one, top) for top in asked)
            ]
            missing = [
                one for one in (*named, stored_path) if (path := self.path_of(one)) and not os.path.lexists(path)
            ]
            lacking.update(missing[:1] or [stored_path] * self.has_other(stored_path, version))
        return sorted(lacking)


async def write_to_disk(
    connection: CommandContext, asked: Collection[str], restored: Collection[str]
) -> AsyncIterator[Path | FailedFile]:
    """Write files that were restored from the bin into their backed-up folders; yield each local path or failure.

    `asked` lists the files and folders that the user named, and `restored` the stored paths that came back. Files
    outside this computer's backups are skipped, and nothing on the disk is replaced.
    """
    folders = await BackupFolders.find(connection)
    views = await (await connection.contents()).look_up_all(filter(folders.backup_of, restored))
    versions = {stored_path: view.current for stored_path, view in views.items() if view.current}
    for stored_path in await connection.workers.run(Lane.DISK, folders.find_lacking, asked, versions):
        backup, path = folders.backup_of(stored_path) or "", Path(folders.path_of(stored_path) or "")
        try:
            await _check_mounted(connection, backup, folders.paths[backup], versions)
            if (done := await restore_folder(connection, str(path), None, {"at": "now"})).failed:
                raise RefusedError(f"A different file is at {path}, and was kept." if done.different else done.failure)
        except CapsaError as error:
            hint = at_terminal("To fetch it into a folder, run: `capsa get -r {path} -o DIR`", path=stored_path)
            yield FailedFile(
                stored_path, RefusedError(f"It is back in capsa, but not on the disk. {error.message}", hint)
            )
        else:
            yield path


async def _check_mounted(connection: CommandContext, backup: str, folder: Path, restored: Collection[str]) -> None:
    """Raise `NotFoundError` if a backup's folder seems to be unmounted, because it is missing or unexpectedly empty."""
    if status_of(folder) is None:
        raise NotFoundError(f"The folder {folder} is not there; its disk may not be mounted.")
    if await connection.workers.run(Lane.DISK, _is_empty, folder):
        async for view in (await connection.contents()).scan(backup + SEPARATOR):
            if view.path not in restored:
                raise NotFoundError(f"The folder {folder} is empty; its disk may not be mounted.")


def _read_digest(path: Path) -> bytes | None:
    """Return the digest of a local file's content; None if it cannot be read."""
    hasher, buffer = blake3(), memoryview(bytearray(READ_SIZE))
    with suppress_and_log(CapsaError, reason="A file that cannot be read counts as different."):
        with closing(FileSource(path, follow=False)) as source:
            while count := source.read_into(buffer):
                hasher.update(buffer[:count])
        return hasher.digest()
    return None


def _is_empty(folder: Path) -> bool:
    with suppress(OSError), os.scandir(folder) as entries:  # the restore reports why it cannot be read
        return next(entries, None) is None
    return False
