"""Find, add, change, stop and continue this computer's backup jobs in `capsa.toml`."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Literal

from capsa.advice import at_terminal
from capsa.api.backup.jobs.listing import RESUME_LOCK, store_settings
from capsa.api.backup.jobs.resume import dismiss_backup, resume_backup
from capsa.api.copies.local_copy import note_choice
from capsa.api.files.sources import is_folder
from capsa.api.home.backup_settings import KEEP_SETTINGS, folder_table
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import abbreviated, find_source_folder, normalize_typed_path, without_links
from capsa.api.home.settings import add_folder, change_folder, read_settings
from capsa.api.keystore.unattended import check_unattended
from capsa.api.results import Resumption
from capsa.api.snapshots.notes import named_lock
from capsa.client.files.disk_paths import own_part
from capsa.core.backup.records import FolderRecord, describe_schedule
from capsa.core.backup.settings import BackupSettings
from capsa.core.files.names import typed_new_path
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import CapsaError, NotFoundError, RefusedError, UsageError
from capsa.suppression import suppress_and_log


def read_schedules(root: Path) -> tuple[BackupSettings, ...]:
    """Return the folders that have a schedule on this computer, also those that are stopped."""
    return read_settings(root).keep or ()


async def stop_backup(connection: CommandContext, folder: str | os.PathLike[str]) -> str:
    """Stop a folder's scheduled backup, and return its stored path. Its snapshots are kept.

    The folder may be named by its local or its stored path.
    """
    _, stored_path, saved = find_job(connection.home.root, os.fspath(folder), None)
    if saved is None:
        raise NotFoundError(
            f"{folder} has no schedule on this computer.", at_terminal("`capsa backup --list` shows them.")
        )
    await change_job(connection, stored_path, {"stopped": True})
    return stored_path


async def continue_backup(connection: CommandContext, folder: str | os.PathLike[str]) -> Resumption:
    """Resume a scheduled backup that was stopped here, or that is paused since its computer was replaced."""
    path, stored_path, saved = find_job(connection.home.root, os.fspath(folder), None)
    if saved is None:
        return await resume_backup(connection, stored_path, path if is_folder(os.fspath(folder)) else None)
    await check_unattended(connection)
    await change_job(connection, stored_path, {"stopped": None})
    return Resumption(stored_path, saved.folder, describe_schedule(FolderRecord.of(saved)), ())


async def schedule_local_copy(
    connection: CommandContext, stored_path: str, choice: Literal["auto", "yes", "no"]
) -> None:
    """Change only the `local_copy` setting of a scheduled backup."""
    await change_job(connection, stored_path, {"local_copy": choice})


async def choose_local_copy(
    connection: CommandContext, stored_path: str, choice: Literal["auto", "yes", "no"]
) -> tuple[str, ...]:
    """Save whether a folder keeps a local copy, for all its later backups, both manual and scheduled.

    Returns a warning if the choice cannot be saved.
    """
    failure = note_choice(connection.home.root, stored_path, choice)
    # A schedule with `auto` follows the choice that was just saved, so it need not be changed.
    if any(
        job.key == stored_path and job.local_copy not in (choice, "auto")
        for job in read_schedules(connection.home.root)
    ):
        await schedule_local_copy(connection, stored_path, choice)
    if failure is None:
        return ()
    return (
        f"Your choice for the local copy of {stored_path} could not be saved, so repeat it with the next backup. "
        f"{failure.message}",
    )


def find_job(root: Path, text: str, stored_path: str | None) -> tuple[Path, str, BackupSettings | None]:
    """Resolve a local path or a scheduled backup's name to the local folder, its stored path and its schedule.

    The schedule is None if that stored path has none.
    """
    # The file system would interpret an empty path as the working directory.
    if not text:
        raise UsageError("A path is empty.", "Write . for the current folder.")
    jobs, path = read_schedules(root), normalize_typed_path(text)
    named = next((job for job in jobs if job.key == text.rstrip("/")), None)
    path = Path(named.folder) if named and not os.path.lexists(path) else path
    stored_path = None if stored_path is None else typed_new_path(stored_path, folder=True)
    for job in jobs:
        if stored_path in (None, job.key) and without_links(Path(job.folder)) == without_links(path):
            return Path(job.folder), job.key, job
    noted = find_source_folder(root, path)
    stored_path = stored_path or (noted[1] if noted and noted[0] == path else own_part(path))
    if not stored_path:
        raise UsageError(f"{path} has no name to be stored under.", at_terminal("Give it one with --as."))
    return path, stored_path, next((job for job in jobs if job.key == stored_path), None)


async def save_schedule(connection: CommandContext, settings: BackupSettings, *, is_new: bool) -> None:
    """Save a scheduled backup in `capsa.toml`. Raises `NoUnlockMethodError` if the node cannot unlock the keys."""
    await check_unattended(connection)
    record = FolderRecord.of(settings, abbreviated(settings.folder))
    more = {"before": settings.before, "after": settings.after, "stdin_from": settings.stdin_from, "movable": True}
    if not is_new:
        await change_job(connection, settings.key, dict.fromkeys(KEEP_SETTINGS) | folder_table(record, more))
        return
    async with named_lock(connection.home.root, RESUME_LOCK):
        add_folder(connection.home.root, record, KeepRules(), more)
        # The new schedule replaces a paused backup with the same stored path, if there is one.
        with suppress(NotFoundError, RefusedError):
            await dismiss_backup(connection, settings.key)
    await _try_to_store_settings(connection)


async def change_job(connection: CommandContext, stored_path: str, changes: dict[str, object]) -> None:
    async with named_lock(connection.home.root, RESUME_LOCK):
        change_folder(connection.home.root, stored_path, changes)
    await _try_to_store_settings(connection)


async def _try_to_store_settings(connection: CommandContext) -> None:
    with suppress_and_log(CapsaError, reason="The node tries again to store the settings."):
        await store_settings(connection)
