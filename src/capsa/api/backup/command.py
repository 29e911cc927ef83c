"""What `capsa backup` and `Client.backup` do: determine the settings, save a schedule if asked, and back up now."""

from __future__ import annotations

import logging
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, cast

from msgspec.structs import replace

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
from capsa.api.backup.jobs.retention import RetentionPreview, preview_retention
from capsa.api.backup.jobs.runs import check_first_run, run_of
from capsa.api.backup.jobs.status import known_backups, read_records, write_records
from capsa.api.backup.jobs.targets import use_target
from capsa.api.backup.mass_changes import accept_changes
from capsa.api.backup.overlaps import check_backup_folder
from capsa.api.backup.ownership import find_clash, taken
from capsa.api.backup.request import BackupRequest, BackupSummary
from capsa.api.backup.run import run_with_hooks, update_targets_after
from capsa.api.backup.settled import check_folder
from capsa.api.copies.local_copy import note_choice
from capsa.api.files.put_run import PutResult
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import abbreviated
from capsa.api.home.settings import read_settings
from capsa.api.keywords import check_keywords
from capsa.api.snapshots.notes import is_taken, lock_of, named_lock
from capsa.api.targets.addresses import BucketArguments
from capsa.api.targets.tasks import AddedTarget
from capsa.client.files.disk_paths import status_of
from capsa.client.scan.exclude_files import ExcludeFiles
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.backup.history import history_of
from capsa.core.backup.records import FolderRecord, describe_schedule
from capsa.core.backup.settings import BackupSettings
from capsa.core.snapshots.rules import KEEP_EVERYTHING
from capsa.errors import CapsaError, UsageError

_SERVICE: Final = ("endpoint", "region", "credentials")
_log = logging.getLogger(__name__)


async def _log_forgetting(preview: RetentionPreview) -> bool:
    """Log which snapshots a new schedule is about to forget, and allow that. This is for callers who cannot ask."""
    if preview.warning:
        _log.warning("%s", preview.warning)
    return True


async def backup(
    connection: CommandContext,
    folder: str | os.PathLike[str],
    key: str | None,
    options: BackupArguments,
    *,
    report: Callable[[PutResult], None] = lambda result: None,
    progress: Progress = ignore_progress,
    begin: Callable[[str], None] = lambda key: None,
    on_busy: Callable[[str], None] = lambda key: None,
    on_target: Callable[[AddedTarget], None] = lambda added: None,
    on_copying: Progress = ignore_progress,
    exclude_files: ExcludeFiles | None = None,
    before_scheduling: Callable[[RetentionPreview], Awaitable[bool]] = _log_forgetting,
) -> BackupSummary:
    """Back up a folder now, under a key, by default its name; and have the node do so from now on, if asked.

    Raises `RefusedError` if the key is another folder's, a new backup overlaps a program's folder, or this folder has
    become empty, and `LockedError` if the node would find the keys locked. A file that fails does not stop the rest.
    `on_busy` is told if another run of the folder is waited for, and `on_target` which target was named. The backups
    of one command share their `exclude_files`.

    `before_scheduling` is called when a schedule has passed its checks, and nothing has been changed yet. It learns
    what new keep rules would forget; if it returns False, the schedule keeps all snapshots instead. Otherwise the
    summary's `warnings` name those snapshots, too.
    """
    check_keywords(options, BackupArguments.__annotations__)
    check_conflicts(options)
    root, dry_run, began = connection.home.root, options.get("dry_run", False), connection.clock.now()
    path, key, kept = find_job(root, os.fspath(folder), key)
    is_scheduled = any(options.get(name) for name in ("daily", "every", "watch"))
    rule = apply_arguments(None if "time" in options else kept, path, key, options, began, is_scheduled=is_scheduled)
    flags: dict[str, Any] = {name: options.get(name, False) for name in ("dry_run", "reread", "verbose")}
    flags["acknowledged"] = options.get("acknowledge", False) or options.get("meant", False)
    flags["exclude_files"] = exclude_files or ExcludeFiles()
    order = BackupRequest(rule, report=report, progress=progress, begin=begin, on_copying=on_copying, **flags)
    if "time" in options:
        async with named_lock(root, lock_of(key)):  # a put of the same keys would take its claims for stale
            time = parse_past_time(options["time"], began)
            order, target_warnings = await _with_target(connection, order, options, on_target)
            done = await import_folder(connection, order, time)
            done.warnings += target_warnings
            await update_targets_after(connection, order, done)
            return done
    if not rule.before and not rule.stdin_from and (is_scheduled or not rule.after):
        check_folder(rule.folder)
    is_moved = kept is not None and _source_of(kept) != _source_of(rule)
    if kept and not is_moved and not is_scheduled and not history_of(kept, read_records(root).folders, began).kept:
        await check_first_run(connection, kept)
    if (kept is None or is_moved) and not options.get("adopt"):
        await _check_stored_path_is_free(connection, rule, kept)
    warnings = await check_backup_folder(connection, key)
    if is_scheduled and not dry_run:
        has_new_rules = kept is None or kept.forget != rule.forget
        preview = await preview_retention(connection, rule) if has_new_rules else RetentionPreview()
        if not await before_scheduling(preview):
            rule = replace(rule, forget=KEEP_EVERYTHING)
        elif preview.warning:
            warnings.append(preview.warning)
    order, target_warnings = await _with_target(connection, order, options, on_target)
    if is_scheduled and not dry_run:
        await save_schedule(connection, rule, is_new=kept is None)
    elif kept and (is_moved or not kept.movable) and not dry_run:
        place = (
            {"folder": abbreviated(rule.folder), "key": key, "stdin_from": rule.stdin_from or None} if is_moved else {}
        )
        await change_job(connection, key, {**place, "movable": True})
    if rule.forget is None and kept:
        rule = replace(rule, forget=read_settings(root).forget)
    if is_taken(root, lock_of(key)) and not dry_run:
        on_busy(key)
    if options.get("local_copy") == "auto" and not dry_run:
        note_choice(root, key, "auto")
    done = await run_with_hooks(connection, replace(order, rule=rule))
    done.warnings += (*warnings, *target_warnings, *warn_if_source_is_excluded(path, options))
    if dropped := [one for name in EXCLUSIONS for one in getattr(kept, name, ()) if one not in getattr(rule, name)]:
        done.warnings += (f"The new exclusions of {key} replace these, which no longer apply: {', '.join(dropped)}",)
    if "local_copy" in options and not dry_run:  # only now, since a full disk could not have recorded it before
        await choose_local_copy(connection, key, options["local_copy"])
    if order.acknowledged and not dry_run:
        await accept_changes(connection, key)  # pins stay: an earlier change may not have been meant
    done.schedule = describe_schedule(FolderRecord.of(rule)) if is_scheduled else ""
    is_as_scheduled = is_scheduled or is_moved or (kept and kept.folder == rule.folder)
    if is_as_scheduled and not dry_run:  # the node need not do the same again
        records = read_records(root)
        history = run_of(done).after(history_of(rule, records.folders, began), began)
        write_records(root, replace(records, folders={**records.folders, key: history}))
    if not dry_run:
        await _store_and_copy_settings(connection)  # as each scheduled run does: the stored settings may be lost
        if any((one.key, one.state) == (key, "paused") for one in known_backups(root).folders):
            with suppress(CapsaError):  # this run may have continued it, which a status with locked keys cannot see
                await list_backups(connection)
    return done


async def _with_target(
    connection: CommandContext, order: BackupRequest, options: BackupArguments, on_target: Callable[[AddedTarget], None]
) -> tuple[BackupRequest, tuple[str, ...]]:
    """Add the target that the options name, unless this is a dry run; return the order with it, and its warnings."""
    service = cast(BucketArguments, {name: value for name, value in options.items() if name in _SERVICE})
    if "to" not in options and service:
        raise UsageError("--endpoint, --region and --credentials go with --to s3://BUCKET/PREFIX.")
    if "to" not in options or order.dry_run:
        return order, ()
    source = connection.home.root if order.rule.stdin_from else Path(order.rule.folder)
    on_target(added := await use_target(connection, options["to"], service, source=source))
    return replace(order, target=added.target.id), added.warnings


def _source_of(rule: BackupSettings) -> str:
    """Return the path that is backed up; nothing for the output of a command, wherever that runs."""
    return "" if rule.stdin_from else rule.folder


async def _check_stored_path_is_free(
    connection: CommandContext, rule: BackupSettings, kept: BackupSettings | None
) -> None:
    """Raise `RefusedError` if a key belongs to another source, such as that of its schedule."""
    if kept and (kept.stdin_from or status_of(kept.folder)):
        raise taken(rule.key, f"the backup of {_source_of(kept) or 'a command'}", Path(rule.folder).parent.name)
    if clash := await find_clash(connection, _source_of(rule), rule.key):
        raise clash


async def _store_and_copy_settings(connection: CommandContext) -> None:
    """Store changed settings after a backup, and copy them to the targets that the backup has just updated."""
    with suppress(CapsaError):  # the next backup tries again
        current = await find_current_targets(connection)
        await store_settings(connection)
        if behind := set(current).difference(await find_current_targets(connection)):
            await copy_settings(connection, sorted(behind))
