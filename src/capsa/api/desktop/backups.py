"""Schedule backups with default settings, and report their state, for the web UI."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.backup.arguments import default_settings
from capsa.api.backup.dropped_attributes import read_dropped, summarize_dropped
from capsa.api.backup.jobs.editing import continue_backup, read_schedules, save_schedule
from capsa.api.backup.jobs.listing import list_backups
from capsa.api.backup.jobs.retention import RetentionPreview, preview_retention, settle_retention
from capsa.api.backup.jobs.status import is_requested, read_records, request_run
from capsa.api.backup.mass_changes import check_changes
from capsa.api.backup.overlaps import check_backup_folder
from capsa.api.backup.ownership import find_clash
from capsa.api.backup.progress import BackupProgress, running_backups
from capsa.api.backup.settled import check_folder
from capsa.api.copies.local_copy import find_other_places, keeps_local_copy
from capsa.api.desktop.local_folders import typed_folder, usual_folders
from capsa.api.files.run_snapshot import CHECK_EXCLUSIONS
from capsa.api.health.notifications import notifier_of
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import without_links
from capsa.api.home.settings import read_settings
from capsa.api.keystore.unattended import can_open_unattended
from capsa.api.publications.folders import list_published
from capsa.api.results import moment_if
from capsa.api.snapshots.file_warnings import describe_cloud_only
from capsa.api.snapshots.listing import find_snapshots, last_backup
from capsa.api.snapshots.notes import is_lock_held, lock_of
from capsa.client.copies.replication import cached_summary
from capsa.client.files.disk_paths import part_of
from capsa.core.backup.history import describe_failures, history_of
from capsa.core.backup.records import FolderRecord, describe_schedule
from capsa.core.backup.settings import BackupSettings
from capsa.core.control.claims import BIN_DAYS
from capsa.core.files.names import SEPARATOR, check_new_path
from capsa.core.health.lost_catalogs import describe_lost_catalogs
from capsa.core.snapshots.rules import KEEP_EVERYTHING, KeepRules, default_rules, describe_rules
from capsa.core.text.times import moment
from capsa.errors import NotFoundError, RefusedError, UsageError

_EVERY_S: Final = 3600
"""The interval of backups that are scheduled in the web UI, in seconds.

They run hourly instead of nightly, because a laptop is off at night. A backup that finds no change makes no snapshot.
"""
_RULES: Final = default_rules(_EVERY_S)
_NAMES_TRIED: Final = 20


class BackupRun(Struct, frozen=True):
    """One past run of a scheduled backup, as the web UI shows it."""

    began: datetime
    outcome: str
    """How the backup run ended: `stored`, `uncopied`, `incomplete` or `failed`.

    An `uncopied` run stored all files, but reached too few targets. An `incomplete` run left out files or steps.
    """
    new_bytes: int
    """The number of bytes that the backup run added, after deduplication."""
    reason: str
    """Why the backup run failed or was incomplete."""


class BackupOrigin(Struct, frozen=True):
    """A stored folder or file that is a backup, with or without a schedule."""

    key: str
    here: bool
    """Whether this computer made its last backup, so that it can be restored to where it came from."""


class LocalBackup(Struct, frozen=True):
    """One of this computer's scheduled backups, as the web UI shows it."""

    key: str
    """The folder's stored path."""
    folder: str
    """The local path that is backed up."""
    state: Literal["idle", "waiting", "running", "stopped"]
    schedule: str
    keeps: str
    """A sentence that says how long deleted files are kept."""
    last: datetime | None
    """The time of the last backup."""
    files: int
    """The number of files in the last backup."""
    problem: str
    """What failed in the last backup or in later attempts; empty if nothing did."""
    size: int | None = None
    """The total size of the files in bytes; None until a backup has counted it."""
    runs: tuple[BackupRun, ...] = ()
    """The latest runs, the oldest first."""
    local_copy: bool = True
    """Whether the backup keeps an encrypted local copy in the data directory."""
    excludes_too_much: bool = False
    """Whether the last run was refused because the exclusions leave nearly none of the folder's files."""


class LocalBackups(Struct, frozen=True):
    """This computer's scheduled backups, with the other facts that the web UI shows about them."""

    folders: tuple[LocalBackup, ...]
    offered: tuple[str, ...]
    """The standard folders, such as Pictures, that are suggested because they are not backed up yet."""
    keeps: str
    """A sentence that says how long a new backup would keep deleted files."""
    unattended: bool
    """Whether the node can unlock the keys without asking for the passphrase."""
    notifications: bool
    """Whether the node can show desktop notifications."""
    changes: str
    """A warning that unusually many files were deleted or changed, until the owner acknowledges it."""
    running: tuple[BackupProgress, ...] = ()
    """The backups that run now, also those of folders without a schedule."""
    lost_catalogs: str = ""
    """A sentence that names the revoked computers whose catalogs are lost, until the owner acknowledges that."""
    other_places: tuple[str, ...] = ()
    """The names of the members or targets that restores would need without a local copy."""


async def list_local_backups(connection: CommandContext) -> LocalBackups:
    """Return this computer's backups; the keys may be locked."""
    unattended = await can_open_unattended(connection)
    found = await asyncio.to_thread(_read_backups, connection.home.root, connection.clock.now(), unattended=unattended)
    found = replace(found, other_places=await find_other_places(connection))
    lost = (await cached_summary(connection.link)).lost_catalogs
    return replace(found, lost_catalogs=describe_lost_catalogs([one.computer for one in lost]))


async def list_origins(connection: CommandContext) -> tuple[BackupOrigin, ...]:
    """Return the stored paths that any of the owner's computers has backed up, according to the snapshots."""
    backups = [one for one in await find_snapshots(connection) if one.run and one.run.owns]
    stored_paths = sorted({one.prefix for one in backups})
    latest = (last_backup(one for one in backups if one.prefix == stored_path) for stored_path in stored_paths)
    return tuple(BackupOrigin(one.prefix, one.maker == connection.home.node) for one in latest if one)


def _read_backups(root: Path, now: float, *, unattended: bool) -> LocalBackups:
    settings, histories = read_settings(root), read_records(root).folders
    days = BIN_DAYS if settings.bin_days is None else settings.bin_days

    def describe(job: BackupSettings) -> LocalBackup:
        history = history_of(job, histories, now)
        waits = is_requested(root, job.key) or not (history.kept or history.problem)
        runs, problem = is_lock_held(root, lock_of(job.key)), history.problem or describe_failures(job, history)
        problem = "Your keys were locked." if history.locked else problem and (f"{problem}." + history.advice).web
        dropped = summarize_dropped(read_dropped(root, job.key).unacknowledged)
        return LocalBackup(
            job.key,
            job.folder,
            "stopped" if job.stopped else "running" if runs else "waiting" if waits else "idle",
            describe_schedule(FolderRecord.of(job)),
            _describe_keeping(job.forget or settings.forget, days),
            moment_if(history.kept),
            history.files,
            " ".join(filter(None, (problem, describe_cloud_only(root, job.key), dropped))),
            size=history.size,
            runs=tuple(BackupRun(moment(one.began), one.outcome, one.new_bytes, one.reason) for one in history.runs),
            local_copy=keeps_local_copy(root, job.key, job.local_copy),
            excludes_too_much=bool(history.problem) and history.advice == CHECK_EXCLUSIONS,
        )

    jobs = settings.keep or ()
    return LocalBackups(
        tuple(map(describe, jobs)),
        tuple(str(path) for path in usual_folders() if not any(path.is_relative_to(one.folder) for one in jobs)),
        _describe_keeping(_RULES, days),
        unattended,
        notifier_of(root, settings) is not None,
        " ".join(one.message for one in check_changes(root)),
        running_backups(root, now),
    )


def _describe_keeping(rules: KeepRules | None, bin_days: int) -> str:
    if not rules or rules == KEEP_EVERYTHING:
        return "Deleted files stay in the backup permanently."
    kept = describe_rules(rules).replace("snapshots", "backups")
    if not bin_days:
        return f"Deleted files stay only in earlier backups. capsa keeps {kept}."
    return f"Deleted files stay for at least {bin_days} days, and longer in earlier backups. capsa keeps {kept}."


async def add_backup(connection: CommandContext, folder: str, *, keep_all: bool | None = None) -> str:
    """Schedule an hourly backup of a folder, starting now, and return its stored path.

    If the folder has a stopped backup, that backup is resumed. `keep_all` is the user's choice between keeping all
    snapshots and the default rules. Without a choice, the rules apply only if they forget no existing snapshot. Raises
    `RefusedError` if the folder is part of another backup or has yet to be restored, and `NoUnlockMethodError` if the
    node could not unlock the keys.
    """
    job, is_new = await _find_rule(connection, folder)
    if not is_new:
        return (await continue_backup(connection, job.folder)).key
    if keep_all:
        job = replace(job, forget=KEEP_EVERYTHING)
    elif keep_all is None:
        preview = await preview_retention(connection, job, are_named=False)
        job, _ = settle_retention(job, preview, are_named=False, answer=None)
    await save_schedule(connection, job, is_new=True)
    return job.key


async def preview_backup(connection: CommandContext, folder: str) -> RetentionPreview:
    """Return the existing snapshots that the retention policy of `add_backup` would delete.

    Refuses the same folders as `add_backup`.
    """
    job, is_new = await _find_rule(connection, folder)
    return await preview_retention(connection, job, are_named=False) if is_new else RetentionPreview()


async def _find_rule(connection: CommandContext, folder: str) -> tuple[BackupSettings, bool]:
    """Return the schedule that a folder has or would get, and whether it is new."""
    root, path = connection.home.root, typed_folder(folder)
    await asyncio.to_thread(check_folder, str(path))
    real = without_links(path)
    if not real.name or real.is_relative_to(without_links(root)):
        raise UsageError(f"{path} cannot be backed up.", "Choose a folder with your own files.")
    kept = {without_links(Path(job.folder)): job for job in read_schedules(root)}
    if real in kept:
        return kept[real], False
    for around in (one for one in real.parents if one in kept and not kept[one].stopped):
        inner = SEPARATOR.join((kept[around].key, *map(part_of, real.relative_to(around).parts)))
        # A subfolder that is not in the catalog may be excluded from the outer backup, so it may have its own.
        if await (await connection.contents()).is_folder(inner):
            raise RefusedError(f"{path} is backed up already, as a part of {kept[around].key}.")
    others = (await list_backups(connection)).folders
    if any(one.state == "paused" and without_links(Path(one.target)) == real for one in others):
        raise RefusedError(
            f"{path.name} has not been restored from your lost computer yet.", "Restore your folders first."
        )
    taken = {one.key for one in others} | {one.key for one in read_schedules(root)}
    # The names of published folders are avoided, because all members could read a backup that is stored there.
    albums = {one.key.partition(SEPARATOR)[0] for one in await list_published(connection)}
    stored_path = await _free_stored_path(connection, path, taken | albums)
    return replace(default_settings(path, stored_path), every=_EVERY_S, forget=_RULES), True


async def _free_stored_path(connection: CommandContext, path: Path, taken: set[str]) -> str:
    """Choose an unused stored path for a folder: its name, followed if necessary by the computer's name or a number."""
    name = part_of(path.name)
    computer = part_of((await connection.roster()).device_name(connection.home.node).replace(SEPARATOR, "-"))
    for stored_path in (
        name,
        f"{name} ({computer or 1})",
        *(f"{name} ({number})" for number in range(2, _NAMES_TRIED)),
    ):
        if stored_path not in taken and not await find_clash(connection, str(path), check_new_path(stored_path)):
            with suppress(RefusedError):
                await check_backup_folder(connection, stored_path)
                return stored_path
    raise RefusedError(f"Too many stored folders are called {name}.", "Rename this one.")


def back_up_soon(root: Path, stored_path: str) -> None:
    """Ask the node to run a scheduled backup now. Raises `NotFoundError` if the folder has no schedule."""
    if not any(job.key == stored_path for job in read_settings(root).scheduled):
        raise NotFoundError(f"{stored_path} is not backed up from this computer.")
    request_run(root, stored_path)
