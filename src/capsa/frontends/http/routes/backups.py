"""Routes that back up and restore this computer's folders. They name local paths, so they need a local session."""

from __future__ import annotations

import asyncio
from typing import Final

from msgspec import Struct

from capsa.api.backup.jobs.retention import RetentionPreview
from capsa.api.backup.overlaps import find_overlaps
from capsa.api.desktop.backups import (
    BackupOrigin,
    LocalBackups,
    add_backup,
    back_up_soon,
    list_local_backups,
    list_origins,
    preview_backup,
)
from capsa.api.desktop.local_folders import LocalFolder, list_subfolders, typed_folder
from capsa.api.desktop.space import LocalCopy, measure_local_copy, switch_local_copy
from capsa.api.health.acknowledgement import acknowledge
from capsa.api.health.warnings import Topic
from capsa.frontends.http.operations import Call, Routes
from capsa.frontends.http.restorations import RestoreJob
from capsa.frontends.http.routes.recovery import Folder, restorations_of

_BACKUPS: Final = "/api/v1/local/backups"

routes = Routes()


class LocalPath(Struct, frozen=True):
    """A request that names a folder on this computer."""

    path: str
    """The folder's absolute path, or a path that begins with `~`."""


class NewBackup(LocalPath, frozen=True):
    """A request to back up a local folder every hour."""

    keep_all: bool | None = None
    """Whether to keep all snapshots, instead of those that the default keep rules choose.

    If it is left out, all are kept if these rules would ever forget a snapshot that the folder has already.
    """


class BegunBackup(Folder, frozen=True):
    """The response after a backup has been scheduled."""

    warnings: tuple[str, ...]
    """Warnings about access keys that can now only read the folder, because it is a backup."""


class Restoring(Struct, frozen=True):
    """A request to restore a file or folder to this computer's disk. Nothing is deleted.

    At the original location, files that differ are stored first, and then overwritten. Elsewhere, they are left
    unchanged.
    """

    key: str
    """The stored path of the file or folder."""
    at: str | None = None
    """The time or snapshot to restore; by default, the last backup."""
    into: str | None = None
    """The local folder to restore into; by default, the original location."""
    wait: bool = False
    """Whether to wait for offline computers that hold needed data."""


class Relocating(Struct, frozen=True):
    """A request to restore a paused backup to a new location, and to back it up from there."""

    key: str
    """The stored path of the paused backup."""
    into: str
    """The local folder to restore into."""
    wait: bool = False
    """Whether to wait for offline computers that hold needed data."""


class BackupOrigins(Struct, frozen=True):
    """The stored folders that are backups."""

    origins: tuple[BackupOrigin, ...]


class LocalCopyChoice(Folder, frozen=True):
    """A request to switch the local copy of a scheduled backup on or off."""

    keep: bool
    """Whether to keep an encrypted copy of the backup on this computer."""


@routes.add("GET", "/api/v1/local/folders", local=True)
async def get_local_folder(call: Call, query: LocalPath) -> LocalFolder:
    """List a folder of this computer."""
    return await asyncio.to_thread(list_subfolders, query.path)


@routes.add("GET", _BACKUPS, local=True)
async def get_local_backups(call: Call) -> LocalBackups:
    """List this computer's backups.

    Each backup has its `size`, its last 48 `runs`, and `local_copy`. The field `running` has the progress of running
    backups.
    """
    return await list_local_backups(await call.connection(keys=False))


@routes.add("POST", f"{_BACKUPS}/preview", local=True)
async def preview_new_backup(call: Call, body: LocalPath) -> RetentionPreview:
    """Return the existing snapshots that the keep rules of a new backup schedule would forget."""
    return await preview_backup(await call.connection(), body.path)


@routes.add("POST", _BACKUPS, status=201, local=True)
async def begin_backup(call: Call, body: NewBackup) -> BegunBackup:
    """Schedule an hourly backup of a local folder."""
    connection = await call.connection()
    stored_path = await add_backup(connection, body.path, keep_all=body.keep_all)
    overlaps = await find_overlaps(connection, [stored_path])
    return BegunBackup(stored_path, tuple(one.message for one in overlaps))


@routes.add("POST", f"{_BACKUPS}/run", status=202, local=True)
async def run_backup(call: Call, body: Folder) -> None:
    """Run a scheduled backup now."""
    back_up_soon(call.root, body.key)


@routes.add("POST", f"{_BACKUPS}/stop", local=True)
async def stop_backup(call: Call, body: LocalPath) -> None:
    """Stop the schedule of a backup, and keep its stored files."""
    await call.client.stop_backup(typed_folder(body.path))


@routes.add("GET", f"{_BACKUPS}/origins", local=True)
async def get_origins(call: Call) -> BackupOrigins:
    """List the stored folders that are backups, also those without a schedule.

    Each entry has the backup's `key`, and `here`, which says whether this computer made it last.
    """
    return BackupOrigins(await list_origins(await call.connection()))


@routes.add("GET", f"{_BACKUPS}/local-copy", local=True)
async def get_local_copy(call: Call) -> LocalCopy:
    """Return the location and size of the local copy of this computer's backups."""
    return await measure_local_copy(await call.connection(keys=False))


@routes.add("POST", f"{_BACKUPS}/local-copy", local=True)
async def choose_local_copy(call: Call, body: LocalCopyChoice) -> None:
    """Switch the local copy of a scheduled backup off or on.

    Switching it off is refused until a member or an independent target has backups.
    """
    await switch_local_copy(await call.connection(), body.key, keep=body.keep)


@routes.add("POST", f"{_BACKUPS}/meant", local=True)
async def confirm_changes(call: Call) -> None:
    """Acknowledge that the deletions and changes so far were intended."""
    # Conflicts are not acknowledged, because the web UI has not asked the user about them.
    await acknowledge(await call.connection(), topics=(Topic.CHANGES,))


@routes.add("POST", f"{_BACKUPS}/acknowledge-lost-catalogs", local=True)
async def acknowledge_lost_catalogs(call: Call) -> None:
    """Accept that the catalogs of revoked computers are lost."""
    await call.client.acknowledge_lost_catalogs()


@routes.add("POST", f"{_BACKUPS}/restore", status=202, local=True)
async def restore_to_disk(call: Call, body: Restoring) -> RestoreJob:
    """Restore a file or a folder to this computer."""
    # This makes locked keys fail the request with status 423, instead of failing the job later.
    await call.connection()
    return restorations_of(call).restore(
        body.key, body.at, None if body.into is None else typed_folder(body.into), wait=body.wait
    )


@routes.add("POST", f"{_BACKUPS}/relocate", status=202, local=True)
async def relocate_backup(call: Call, body: Relocating) -> RestoreJob:
    """Restore a lost computer's folder to a new location, and then resume its paused backup."""
    return await restorations_of(call).begin(body.key, typed_folder(body.into), wait=body.wait)
