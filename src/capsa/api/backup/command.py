"""What `capsa backup` and `Client.backup` do: determine the settings, save a schedule if asked, and back up now."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Final, cast

from msgspec.structs import replace

from capsa.advice import Advice
from capsa.api.backup.arguments import (
    EXCLUSIONS,
    BackupArguments,
    apply_arguments,
    check_conflicts,
    parse_past_time,
    warn_if_source_is_excluded,
)
from capsa.api.backup.history_import import import_folder
from capsa.api.backup.jobs.editing import (
    change_job,
    choose_local_copy,
    find_job,
    save_schedule,
)
from capsa.api.backup.jobs.listing import list_backups, store_settings
from capsa.api.backup.jobs.resume import copy_settings, find_current_targets
from capsa.api.backup.jobs.retention import RetentionPreview, preview_retention, settle_retention
from capsa.api.backup.jobs.runs import check_first_run, run_of
from capsa.api.backup.jobs.status import known_backups, read_records, write_records
from capsa.api.backup.jobs.targets import use_target
from capsa.api.backup.overlaps import check_backup_folder
from capsa.api.backup.ownership import find_clash, path_in_use_error
from capsa.api.backup.request import BackupRequest, BackupSummary
from capsa.api.backup.run import run_with_hooks, update_targets_after
from capsa.api.backup.settled import check_folder
from capsa.api.copies.local_copy import note_choice
from capsa.api.files.put_run import PutResult
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import abbreviated
from capsa.api.home.settings import read_settings
from capsa.api.keywords import check_keywords
from capsa.api.snapshots.notes import is_lock_held, lock_of, named_lock
from capsa.api.targets.addresses import BucketArguments
from capsa.api.targets.tasks import AddedTarget
from capsa.client.files.disk_paths import status_of
from capsa.client.scan.exclude_files import ExcludeFiles
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.backup.history import history_of
from capsa.core.backup.records import FolderRecord, describe_schedule
from capsa.core.backup.settings import BackupSettings
from capsa.errors import CapsaError, UsageError
from capsa.suppression import suppress_and_log

_SERVICE: Final = ("endpoint", "region", "credentials")


async def _ask_nobody(preview: RetentionPreview) -> None:
    """Leave unanswered whether existing snapshots may be forgotten. This is for callers who cannot ask."""


async def backup(
    connection: CommandContext,
    folder: str | os.PathLike[str],
    stored_path: str | None,
    options: BackupArguments,
    *,
    report: Callable[[PutResult], None] = lambda result: None,
    progress: Progress = ignore_progress,
    begin: Callable[[str], None] = lambda stored_path: None,
    on_busy: Callable[[str], None] = lambda stored_path: None,
    on_target: Callable[[AddedTarget], None] = lambda added: None,
    on_copying: Progress = ignore_progress,
    on_notice: Callable[[Advice], None] = lambda notice: None,
    exclude_files: ExcludeFiles | None = None,
    before_scheduling: Callable[[RetentionPreview], Awaitable[bool | None]] = _ask_nobody,
) -> BackupSummary:
    """Back up a folder now, and save a schedule for it if the options ask for one.

    The stored path defaults to the folder's name. A failed file does not stop the others. Raises `RefusedError` if the
    stored path belongs to another folder, if a new backup overlaps an access key's folder, or if the folder has become
    empty. Raises `LockedError` if scheduled backups would find the keys locked.

    `on_busy` is called before waiting for another run on the same folder, and `on_target` receives the target that the
    options name. The backups of one command share the cache `exclude_files`.

    `before_scheduling` is called when a schedule has passed its checks, and nothing has been changed yet. It receives
    the snapshots that new keep rules would forget, and returns the user's answer as `settle_retention` takes it.
    """
    check_keywords(options, BackupArguments.__annotations__)
    check_conflicts(options)
    root, dry_run, began = connection.home.root, options.get("dry_run", False), connection.clock.now()
    path, stored_path, saved = find_job(root, os.fspath(folder), stored_path)
    is_scheduled = any(options.get(name) for name in ("daily", "every", "watch"))
    settings = apply_arguments(
        None if "time" in options else saved, path, stored_path, options, began, is_scheduled=is_scheduled
    )
    flags: dict[str, Any] = {name: options.get(name, False) for name in ("dry_run", "reread", "verbose")}
    flags["acknowledged"] = options.get("acknowledge", False)
    flags["exclude_files"] = exclude_files or ExcludeFiles()
    flags["on_notice"] = on_notice
    request = BackupRequest(settings, report=report, progress=progress, begin=begin, on_copying=on_copying, **flags)
    if "time" in options:
        # Without the lock, a concurrent put of the same paths would treat the import's claims as abandoned.
        async with named_lock(root, lock_of(stored_path)):
            time = parse_past_time(options["time"], began)
            request, target_warnings = await _with_target(connection, request, options, on_target)
            done = await import_folder(connection, request, time)
            done.warnings += target_warnings
            await update_targets_after(connection, request, done)
            return done
    if not settings.before and not settings.stdin_from and (is_scheduled or not settings.after):
        check_folder(settings.folder)
    is_moved = saved is not None and _source_of(saved) != _source_of(settings)
    if saved and not is_moved and not is_scheduled and not history_of(saved, read_records(root).folders, began).kept:
        await check_first_run(connection, saved)
    if (saved is None or is_moved) and not options.get("adopt"):
        await _check_stored_path_is_free(connection, settings, saved)
    warnings = await check_backup_folder(connection, stored_path)
    if is_scheduled:
        are_named = bool(options.get("keep"))
        # The default rules of an existing schedule change only to rules that keep more.
        has_new_rules = saved is None or (are_named and saved.forget != settings.forget)
        preview = RetentionPreview()
        if has_new_rules and not (dry_run and are_named):
            preview = await preview_retention(connection, settings, are_named=are_named)
        answer = None if dry_run else await before_scheduling(preview)
        settings, warning = settle_retention(settings, preview, are_named=are_named, answer=answer)
        if warning:
            warnings.append(warning)
    request, target_warnings = await _with_target(connection, request, options, on_target)
    if is_scheduled and not dry_run:
        await save_schedule(connection, settings, is_new=saved is None)
    elif saved and (is_moved or not saved.movable) and not dry_run:
        place = (
            {"folder": abbreviated(settings.folder), "key": stored_path, "stdin_from": settings.stdin_from or None}
            if is_moved
            else {}
        )
        await change_job(connection, stored_path, {**place, "movable": True})
    if settings.forget is None and saved:
        settings = replace(settings, forget=read_settings(root).forget)
    if is_lock_held(root, lock_of(stored_path)) and not dry_run:
        on_busy(stored_path)
    if options.get("local_copy") == "auto" and not dry_run:
        note_choice(root, stored_path, "auto")
    done = await run_with_hooks(connection, replace(request, settings=settings))
    done.warnings += (*warnings, *target_warnings, *warn_if_source_is_excluded(path, options))
    if dropped := [
        one for name in EXCLUSIONS for one in getattr(saved, name, ()) if one not in getattr(settings, name)
    ]:
        done.warnings += (
            f"The new exclusions of {stored_path} replace these, which no longer apply: {', '.join(dropped)}",
        )
    # The choice is saved after the backup, because the disk may have been too full for that before.
    if "local_copy" in options and not dry_run:
        done.warnings += await choose_local_copy(connection, stored_path, options["local_copy"])
    done.schedule = describe_schedule(FolderRecord.of(settings)) if is_scheduled else ""
    is_as_scheduled = is_scheduled or is_moved or (saved and saved.folder == settings.folder)
    # Record this backup as a run of the schedule, so that the node does not repeat it.
    if is_as_scheduled and not dry_run:
        records = read_records(root)
        history = run_of(done).after(history_of(settings, records.folders, began), began)
        write_records(root, replace(records, folders={**records.folders, stored_path: history}))
    if not dry_run:
        # The settings that are stored in the network may have been lost, so every backup checks them.
        await _store_and_copy_settings(connection)
        if any((one.key, one.state) == (stored_path, "paused") for one in known_backups(root).folders):
            # This run may have continued a paused backup. Refresh the cached list of backups, which `capsa status`
            # reads while the keys are locked.
            with suppress_and_log(CapsaError, reason="The backup is shown as paused until the list is refreshed."):
                await list_backups(connection)
    return done


async def _with_target(
    connection: CommandContext,
    request: BackupRequest,
    options: BackupArguments,
    on_target: Callable[[AddedTarget], None],
) -> tuple[BackupRequest, tuple[str, ...]]:
    """Add the target that the options name, except in a dry run; return the updated request and any warnings."""
    service = cast(BucketArguments, {name: value for name, value in options.items() if name in _SERVICE})
    if "to" not in options and service:
        raise UsageError("--endpoint, --region and --credentials go with --to s3://BUCKET/PREFIX.")
    if "to" not in options or request.dry_run:
        return request, ()
    source = connection.home.root if request.settings.stdin_from else Path(request.settings.folder)
    on_target(added := await use_target(connection, options["to"], service, source=source))
    return replace(request, target=added.target.id), added.warnings


def _source_of(settings: BackupSettings) -> str:
    """Return the path that is backed up; nothing for the output of a command, wherever that runs."""
    return "" if settings.stdin_from else settings.folder


async def _check_stored_path_is_free(
    connection: CommandContext, settings: BackupSettings, saved: BackupSettings | None
) -> None:
    """Raise `RefusedError` if the backup's stored path already belongs to another folder or command."""
    if saved and (saved.stdin_from or status_of(saved.folder)):
        raise path_in_use_error(
            settings.key, f"the backup of {_source_of(saved) or 'a command'}", Path(settings.folder).parent.name
        )
    if clash := await find_clash(connection, _source_of(settings), settings.key):
        raise clash


async def _store_and_copy_settings(connection: CommandContext) -> None:
    """Store changed settings after a backup, and copy them to the targets that the backup has just updated."""
    with suppress_and_log(CapsaError, reason="The next backup stores and copies the settings."):
        current = await find_current_targets(connection)
        await store_settings(connection)
        if behind := set(current).difference(await find_current_targets(connection)):
            await copy_settings(connection, sorted(behind))
