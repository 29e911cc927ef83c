"""`capsa backup` as the owner asks for it: find a folder's settings, change its schedule, and back it up now."""

from __future__ import annotations

import logging
import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from itertools import filterfalse
from pathlib import Path
from typing import Any, Final, Literal, TypedDict, cast

from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.api.backup.history_import import import_folder
from capsa.api.backup.mass_changes import accept_changes
from capsa.api.backup.overlaps import check_backup_folder
from capsa.api.backup.ownership import find_clash, taken
from capsa.api.backup.request import BackupRequest, BackupSummary
from capsa.api.backup.run import run_with_hooks, update_targets_after
from capsa.api.backup.settled import check_folder
from capsa.api.backup.sources import check_not_excluded
from capsa.api.copies.local_copy import note_choice
from capsa.api.files.put import make_put_options
from capsa.api.files.put_run import PutResult
from capsa.api.files.sources import is_folder
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import abbreviated, entered, find_place, local, without_links
from capsa.api.home.schedule_settings import TABLE_NAMES, folder_table
from capsa.api.home.settings import add_folder, change_folder, read_settings
from capsa.api.keystore.unattended import check_unattended
from capsa.api.keywords import check_keywords
from capsa.api.results import Resumption
from capsa.api.schedule.backups import RESUME_LOCK, list_backups, store_settings
from capsa.api.schedule.resume import copy_settings, dismiss_backup, find_current_targets, resume_backup
from capsa.api.schedule.retention import RetentionPreview, preview_retention
from capsa.api.schedule.run import check_first_run, run_of
from capsa.api.schedule.status import known_backups, read_records, write_records
from capsa.api.schedule.targets import use_target
from capsa.api.snapshots.notes import is_taken, lock_of, named_lock
from capsa.api.targets.addresses import BucketArguments
from capsa.api.targets.tasks import AddedTarget
from capsa.client.files.disk_paths import own_part, status_of
from capsa.client.scan.exclude_files import ExcludeFiles, is_transient
from capsa.client.scan.exclusions import Exclusions, matches_source
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.backups import FolderRecord, describe_schedule
from capsa.core.files.mirror import ALL_MAY_GO
from capsa.core.files.names import typed_new_path
from capsa.core.schedule import DAY, LOCAL_COPY, BackupSettings, history_of, is_tag, parse_every
from capsa.core.snapshots.moments import parse_instant, parse_time_of_day
from capsa.core.snapshots.rules import KEEP_EVERYTHING, USUAL_RULES, KeepRules, default_rules
from capsa.core.text.quantities import parse_duration, parse_size
from capsa.errors import CapsaError, NotFoundError, RefusedError, UsageError
from capsa.platform.pipes import STDIN_PATH
from capsa.platform.processes import check_command

_AS_GIVEN: Final = (
    *("copies", "retain", "one_file_system", "caches", "download_cloud_files"),
    *("local_copy", "before", "after", "stdin_from"),
)
_EXCLUSIONS: Final = ("exclude", "exclude_file", "exclude_if_present")
_SERVICE: Final = ("endpoint", "region", "credentials")
_CONFLICTS: Final = {
    "stdin_from": (*_EXCLUSIONS, "exclude_larger_than", "watch", "dry_run"),
    "time": ("daily", "every", "watch", "retain", "local_copy", "before", "after", "adopt", "dry_run"),
}
"""The options that cannot be given beside another one."""
_log = logging.getLogger(__name__)


class BackupArguments(TypedDict, total=False):
    """How a folder is backed up. What is left out is as in its schedule, if it has one."""

    exclude: Sequence[str]
    """Patterns as `.gitignore` has them. These and the next two add to a schedule's, unless a schedule is given."""
    exclude_file: Sequence[str | os.PathLike[str]]
    """Files with patterns as restic has them."""
    exclude_if_present: Sequence[str]
    """Of a folder that has a file of this name, store only that file; with `NAME:TEXT`, it must begin with the text."""
    exclude_larger_than: int | str
    """Leave out larger files: bytes, or a size such as `2GB`."""
    reread: bool
    """Read all files, also those whose size and times are unchanged."""
    verbose: bool
    """Name the new, changed and gone files in the summary's `changes`."""
    stdin_from: str
    """Back up the output of this shell command, as a file with the name that is given in place of a folder."""
    time: str | datetime
    """Import the folder as it is as a snapshot of this earlier time. No current file changes."""
    copies: int
    retain: str
    """For how long nothing of it can be removed, such as `30d`."""
    one_file_system: bool
    caches: bool
    """Also store folders that have a `CACHEDIR.TAG`."""
    download_cloud_files: bool
    """Download and store the files that are only in the cloud, such as those of OneDrive or iCloud."""
    local_copy: Literal["auto", "yes", "no"]
    """Whether this computer's store keeps a copy; by default unless that takes over half of the free space."""
    before: str
    after: str
    """Commands for the shell; the second also runs if the first, or the backup, failed."""
    keep: KeepRules
    """Which snapshots of the folder to keep."""
    daily: str
    """Have the node back it up each day at this time, such as `03:00`."""
    every: str
    """Have the node back it up this often, such as `12h`."""
    watch: bool
    """Have the node back it up after every change."""
    acknowledge: bool
    """Allow an empty folder, a mass change, or a disk that is no longer mounted inside the folder."""
    meant: bool
    """The name of `acknowledge` in earlier releases."""
    adopt: bool
    """It takes the place of the folder that has its key."""
    dry_run: bool
    to: str | os.PathLike[str]
    """A target that must get the backup: its name, or a place as for `add_target`. A new one is remembered."""
    endpoint: str
    region: str
    credentials: str | os.PathLike[str]
    """These three are for a target in a bucket, as in `BucketArguments`."""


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
    _check_conflicts(options)
    root, dry_run, began = connection.home.root, options.get("dry_run", False), connection.clock.now()
    path, key, kept = _find(root, os.fspath(folder), key)
    is_scheduled = any(options.get(name) for name in ("daily", "every", "watch"))
    rule = _revised(None if "time" in options else kept, path, key, options, began, is_scheduled=is_scheduled)
    flags: dict[str, Any] = {name: options.get(name, False) for name in ("dry_run", "reread", "verbose")}
    flags["acknowledged"] = options.get("acknowledge", False) or options.get("meant", False)
    flags["exclude_files"] = exclude_files or ExcludeFiles()
    order = BackupRequest(rule, report=report, progress=progress, begin=begin, on_copying=on_copying, **flags)
    if "time" in options:
        async with named_lock(root, lock_of(key)):  # a put of the same keys would take its claims for stale
            time = _past_time(options["time"], began)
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
        await _change(connection, key, {**place, "movable": True})
    if rule.forget is None and kept:
        rule = replace(rule, forget=read_settings(root).forget)
    if is_taken(root, lock_of(key)) and not dry_run:
        on_busy(key)
    if options.get("local_copy") == "auto" and not dry_run:
        note_choice(root, key, "auto")
    done = await run_with_hooks(connection, replace(order, rule=rule))
    done.warnings += (*warnings, *target_warnings, *_warn_if_named(path, options))
    if dropped := [one for name in _EXCLUSIONS for one in getattr(kept, name, ()) if one not in getattr(rule, name)]:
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
        await _tell_others_and_targets(connection)  # as each scheduled run does: the stored settings may be lost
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


def _check_conflicts(options: BackupArguments) -> None:
    if (command := options.get("stdin_from")) is not None and not command.strip():
        raise UsageError(
            "The command of --stdin-from is empty.", "If it comes from a variable, check that this is set."
        )
    if "time" in options and options.get("keep"):
        raise UsageError(
            "--time cannot be combined with keep rules, because an import forgets no snapshots.",
            at_terminal("Import without the rules, and give them to `capsa forget --prefix FOLDER` afterwards."),
        )
    for name, others in _CONFLICTS.items():
        for other in filter(options.get, others if name in options else ()):
            raise UsageError(f"--{name} cannot be combined with --{other}.".replace("_", "-"), "Leave out one of them.")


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


def _past_time(time: str | datetime, now: float) -> int:
    """Return the Unix time at which a given day, minute or second begins; `UsageError` unless it has passed."""
    try:
        seconds = time.timestamp() if isinstance(time, datetime) else parse_instant(time, now)
    except (ValueError, OverflowError, OSError):  # the system cannot convert a local time that is so far away
        seconds = -1
    if not 0 <= seconds <= now:
        raise UsageError(f"--time {time} is not between 1970 and now.", "Give the time of the state that you import.")
    return int(seconds)


def read_schedules(root: Path) -> tuple[BackupSettings, ...]:
    """Return the folders that have a schedule on this computer, also those that are stopped."""
    return read_settings(root).keep or ()


async def stop_backup(connection: CommandContext, folder: str | os.PathLike[str]) -> str:
    """Stop the schedule of a folder, given by its path or key; return its key. Its snapshots stay."""
    _, key, kept = _find(connection.home.root, os.fspath(folder), None)
    if kept is None:
        raise NotFoundError(
            f"{folder} has no schedule on this computer.", at_terminal("`capsa backup --list` shows them.")
        )
    await _change(connection, key, {"stopped": True})
    return key


async def continue_backup(connection: CommandContext, folder: str | os.PathLike[str]) -> Resumption:
    """Have the node back up a folder again that was stopped here, or that is paused as for `resume_backup`."""
    path, key, kept = _find(connection.home.root, os.fspath(folder), None)
    if kept is None:
        return await resume_backup(connection, key, path if is_folder(os.fspath(folder)) else None)
    await check_unattended(connection)
    await _change(connection, key, {"stopped": None})
    return Resumption(key, kept.folder, describe_schedule(FolderRecord.of(kept)), ())


async def schedule_local_copy(connection: CommandContext, key: str, choice: Literal["auto", "yes", "no"]) -> None:
    """Set `local_copy` in the schedule of a key, and leave its other settings as they are."""
    await _change(connection, key, {"local_copy": choice})


async def choose_local_copy(connection: CommandContext, key: str, choice: Literal["auto", "yes", "no"]) -> None:
    """Have all later backups of a key follow the owner's choice of a local copy, whether scheduled or not."""
    note_choice(connection.home.root, key, choice)
    # A schedule with `auto` follows the note.
    if any(
        rule.key == key and rule.local_copy not in (choice, "auto") for rule in read_schedules(connection.home.root)
    ):
        await schedule_local_copy(connection, key, choice)


def _find(root: Path, text: str, key: str | None) -> tuple[Path, str, BackupSettings | None]:
    """Return the folder that a path, or the key of a kept one, means; its key; and the schedule of that key."""
    if not text:  # to the file system it would be the folder that we are in
        raise UsageError("A path is empty.", "Write . for the current folder.")
    rules, path = read_schedules(root), entered(text)
    named = next((rule for rule in rules if rule.key == text.rstrip("/")), None)
    path = Path(named.folder) if named and not os.path.lexists(path) else path
    key = None if key is None else typed_new_path(key, folder=True)
    for rule in rules:
        if key in (None, rule.key) and without_links(Path(rule.folder)) == without_links(path):
            return Path(rule.folder), rule.key, rule
    noted = find_place(root, path)
    key = key or (noted[1] if noted and noted[0] == path else own_part(path))
    if not key:
        raise UsageError(f"{path} has no name to be stored under.", at_terminal("Give it one with --as."))
    return path, key, next((rule for rule in rules if rule.key == key), None)


def new_rule(path: Path, key: str) -> BackupSettings:
    """Return the settings of a folder that is backed up for the first time."""
    return BackupSettings(str(path), key, named=True, mirror=ALL_MAY_GO, caches=False, local_copy="auto")


def _revised(
    kept: BackupSettings | None, path: Path, key: str, options: BackupArguments, now: float, *, is_scheduled: bool
) -> BackupSettings:
    """Return the settings of a folder with those that were given; `UsageError` if one cannot be used."""
    given: dict[str, Any] = {name: value for name, value in options.items() if name in _AS_GIVEN}
    rule = kept or new_rule(path, key)
    given = {"stdin_from": rule.stdin_from if rule.folder == str(path) else ""} | given
    for name, values in _exclusions(path, options).items():
        given[name] = (*(one for one in getattr(rule, name) if not is_scheduled and one not in values), *values)
    if "exclude_larger_than" in options:
        given["exclude_larger_than"] = parse_size(size) if (size := str(options["exclude_larger_than"])) else None
    rule = replace(rule, folder=str(path), forget=options.get("keep") or rule.forget, **given)
    make_put_options(now, {"retain": rule.retain or None, "copies": rule.copies or 0})
    for command in (rule.before, rule.after, rule.stdin_from):
        check_command(command)
    if rule.local_copy not in LOCAL_COPY:
        raise UsageError(f"{rule.local_copy!r} does not say whether to keep a local copy.", "Give auto, yes or no.")
    if not is_scheduled:
        return rule
    if "daily" in options and "every" in options:
        raise UsageError("--daily and --every cannot be combined.", "Leave out one of them.")
    if options.get("watch") and (rule.stdin_from or path.is_file()):
        raise UsageError("--watch is for folders.", at_terminal("Give --every for a single file."))
    _check_exclusions(rule)
    if rule.retain:
        parse_duration(rule.retain)  # a day would pass
    at = parse_time_of_day(options["daily"]) if "daily" in options else None
    every = parse_every(options["every"]) if "every" in options else DAY
    has_default_rules = not options.get("keep") and (kept is None or kept.forget == USUAL_RULES)
    forget = default_rules(every) if has_default_rules else rule.forget
    return replace(rule, at=at, every=every, watch=options.get("watch", False), forget=forget, stopped=False)


def _exclusions(path: Path, options: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the given exclusions so that they mean the same to the node, which runs in another folder."""
    found = {name: _as_list(value) for name, value in options.items() if name in _EXCLUSIONS}
    if "exclude" in found:
        found["exclude"] = _anchored(found["exclude"], path.parent if os.path.isfile(path) else path)  # noqa: PTH113
    if "exclude_file" in found:
        found["exclude_file"] = [*map(_exclude_file_path, found["exclude_file"])]
    for tag in filterfalse(is_tag, found.get("exclude_if_present", ())):
        raise UsageError(f"--exclude-if-present {tag!r} is not a file within a folder.", "Write it like .nobackup.")
    return found


def _exclude_file_path(typed: str) -> str:
    """Return the path of an exclude file, independent of the working directory. `-` means stdin, unless it exists."""
    if typed != "-" or os.path.lexists(typed):
        return abbreviated(str(local(typed)))
    if STDIN_PATH is None:
        raise UsageError("An exclude file cannot be read from stdin on Windows.", "Save the patterns in a file.")
    return STDIN_PATH


def _as_list(value: str | os.PathLike[str] | Sequence[str | os.PathLike[str]]) -> list[str]:
    """Return the values of an option that can be repeated, without empty ones."""
    return [os.fsdecode(one) for one in ([value] if isinstance(value, str | os.PathLike) else value) if one]


def _anchored(patterns: Sequence[str], folder: Path) -> list[str]:
    """Return patterns in which paths begin at a folder, instead of at the working directory."""
    spellings = (folder, without_links(folder.parent) / folder.name)  # the working directory is known without links
    typed = next((os.path.relpath(one) for one in spellings if one.is_relative_to(Path.cwd())), str(folder))
    return Exclusions(patterns, [typed]).resolved_patterns(typed)


def _warn_if_named(path: Path, options: BackupArguments) -> list[str]:
    """Return a warning if `exclude` matches the source folder itself, as when the shell has expanded `*` to it."""
    patterns = [one for one in _as_list(options.get("exclude", ())) if one.strip("/*")]
    if patterns and matches_source(_anchored(patterns, path.parent), path):
        return [f"--exclude matches {path} itself, which is backed up all the same because it was named."]
    return []


def _check_exclusions(rule: BackupSettings) -> None:
    """Raise `CapsaError` if the exclusions of a new schedule would keep it from running."""
    paths = [str(local(one)) for one in rule.exclude_file]
    for path in filter(is_transient, paths):
        raise UsageError(f"The exclude file {path} is not a regular file.", "A schedule reads it again for each run.")
    if not rule.before:  # that command may create the files
        check_not_excluded(rule)
        ExcludeFiles().patterns_for(paths, rule.folder, lambda warning: None, for_node=True)


async def save_schedule(connection: CommandContext, rule: BackupSettings, *, is_new: bool) -> None:
    """Have the node back up a folder by these settings; `NoWayError` if it would find the keys locked."""
    await check_unattended(connection)
    record = FolderRecord.of(rule, abbreviated(rule.folder))
    more = {"before": rule.before, "after": rule.after, "stdin_from": rule.stdin_from, "movable": True}
    if not is_new:
        await _change(connection, rule.key, dict.fromkeys(TABLE_NAMES) | folder_table(record, more))
        return
    async with named_lock(connection.home.root, RESUME_LOCK):
        add_folder(connection.home.root, record, KeepRules(), more)
        with suppress(NotFoundError, RefusedError):  # it takes the place of one that is paused
            await dismiss_backup(connection, rule.key)
    await _tell_others(connection)


async def _change(connection: CommandContext, key: str, changes: dict[str, object]) -> None:
    async with named_lock(connection.home.root, RESUME_LOCK):
        change_folder(connection.home.root, key, changes)
    await _tell_others(connection)


async def _tell_others_and_targets(connection: CommandContext) -> None:
    """Store changed settings after a backup, and copy them to the targets that the backup has just updated."""
    with suppress(CapsaError):  # the next backup tries again
        current = await find_current_targets(connection)
        await store_settings(connection)
        if behind := set(current).difference(await find_current_targets(connection)):
            await copy_settings(connection, sorted(behind))


async def _tell_others(connection: CommandContext) -> None:
    with suppress(CapsaError):  # the node tries again
        await store_settings(connection)
