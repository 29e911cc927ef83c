"""`capsa backup` as the owner asks for it: find a folder's settings, change its schedule, and back it up now."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, Literal, TypedDict

from msgspec.structs import replace

from capsa.api.backup.mass_changes import confirm_changes
from capsa.api.backup.ownership import find_clash, taken
from capsa.api.backup.run import BackupOrder, BackupSummary, back_up
from capsa.api.backup.settled import check_folder
from capsa.api.files.put import make_put_options
from capsa.api.files.put_run import PutResult
from capsa.api.files.sources import is_folder
from capsa.api.home.connection import HomeConnection
from capsa.api.home.places import absolute, find_place, portable, without_links
from capsa.api.home.schedule_settings import TABLE_NAMES, folder_table
from capsa.api.home.settings import add_folder, change_folder, read_settings
from capsa.api.keystore.unattended import check_unattended
from capsa.api.keywords import check_keywords
from capsa.api.results import Resumption
from capsa.api.schedule.backups import RESUME_LOCK, store_settings
from capsa.api.schedule.resume import dismiss_backup, resume_backup
from capsa.api.schedule.run import check_first_run, run_of
from capsa.api.schedule.status import read_records, write_records
from capsa.api.snapshots.notes import is_taken, lock_of, snapshots_turn
from capsa.client.files.disk_paths import part_of
from capsa.client.puts.exclusions import Exclusions
from capsa.client.puts.jobs import Progress, ignore_progress
from capsa.core.backups import FolderRecord, describe_schedule
from capsa.core.files.mirror import ALL_MAY_GO
from capsa.core.files.names import typed_new_key
from capsa.core.schedule import DAY, LOCAL_COPY, FolderRule, history_of, parse_every, parse_time_of_day
from capsa.core.snapshots.rules import KEEP_ALL, KeepRules
from capsa.core.text.quantities import parse_duration
from capsa.errors import CapsaError, NotFoundError, RefusedError, UsageError

USUAL_RULES: Final = KeepRules(daily=30, monthly=12, yearly=KEEP_ALL)
"""The snapshots that a new schedule keeps."""
_AS_GIVEN: Final = ("copies", "retain", "one_file_system", "caches", "local_copy", "before", "after")


class BackupArguments(TypedDict, total=False):
    """How a folder is backed up. What is left out is as in its schedule, if it has one."""

    exclude: Sequence[str]
    """Patterns as `.gitignore` has them."""
    copies: int
    retain: str
    """For how long nothing of it can be removed, such as `30d`."""
    one_file_system: bool
    caches: bool
    """Also store folders that have a `CACHEDIR.TAG`."""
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
    meant: bool
    """It is empty, has changed much or has lost a disk on purpose."""
    adopt: bool
    """It takes the place of the folder that has its key."""
    dry_run: bool


async def backup(
    connection: HomeConnection,
    folder: str | os.PathLike[str],
    key: str | None,
    options: BackupArguments,
    *,
    report: Callable[[PutResult], None] = lambda result: None,
    progress: Progress = ignore_progress,
    begin: Callable[[str], None] = lambda key: None,
    on_busy: Callable[[str], None] = lambda key: None,
) -> BackupSummary:
    """Back up a folder now, under a key, by default its name; and have the node do so from now on, if asked.

    Raises `RefusedError` if the key is another folder's or this one has become empty, and `LockedError` if the node
    would find the keys locked. A file that fails does not stop the rest. `on_busy` is told if another run of the folder
    is waited for.
    """
    check_keywords(options, BackupArguments.__annotations__)
    root, dry_run, began = connection.home.root, options.get("dry_run", False), connection.clock.now()
    path, key, kept = _find(root, os.fspath(folder), key)
    is_scheduled = any(options.get(name) for name in ("daily", "every", "watch"))
    rule = _revised(kept, path, key, options, began, is_scheduled=is_scheduled)
    if not rule.before and (is_scheduled or not rule.after):
        check_folder(rule.folder)
    is_moved = kept is not None and kept.folder != rule.folder
    if kept and not is_moved and not is_scheduled and not history_of(kept, read_records(root).folders, began).kept:
        await check_first_run(connection, kept)
    if (kept is None or is_moved) and not options.get("adopt"):
        if kept and is_folder(kept.folder):
            raise taken(key, f"the backup of {kept.folder}", path.parent.name)
        if clash := await find_clash(connection, rule.folder, key):
            raise clash
    if is_scheduled and not dry_run:
        await save_schedule(connection, rule, is_new=kept is None)
    elif kept and (is_moved or not kept.movable) and not dry_run:
        place = {"folder": os.fsdecode(portable(rule.folder)), "key": key} if is_moved else {}
        await _change(connection, key, {**place, "movable": True})
    if rule.forget is None and kept:
        rule = replace(rule, forget=read_settings(root).forget)
    order = BackupOrder(
        rule, meant=options.get("meant", False), dry_run=dry_run, report=report, progress=progress, begin=begin
    )
    if is_taken(root, lock_of(key)) and not dry_run:
        on_busy(key)
    done = await back_up(connection, order)
    if order.meant and not dry_run:
        await confirm_changes(connection, key, pins=False)  # an earlier change may not have been meant
    done.schedule = describe_schedule(FolderRecord.of(rule)) if is_scheduled else ""
    if (kept or is_scheduled) and not dry_run:  # the node need not do the same again
        records = read_records(root)
        history = run_of(done).after(history_of(rule, records.folders, began), began)
        write_records(root, replace(records, folders={**records.folders, key: history}))
    if not dry_run:
        await _tell_others(connection)  # as each scheduled run does: the stored settings may be lost
    return done


def kept_rules(root: Path) -> tuple[FolderRule, ...]:
    """Return the folders that have a schedule on this computer, also those that are stopped."""
    return read_settings(root).keep or ()


async def stop_backup(connection: HomeConnection, folder: str | os.PathLike[str]) -> str:
    """Stop the schedule of a folder, given by its path or key; return its key. Its snapshots stay."""
    _, key, kept = _find(connection.home.root, os.fspath(folder), None)
    if kept is None:
        raise NotFoundError(f"{folder} has no schedule on this computer.", "'capsa backup --list' shows them.")
    await _change(connection, key, {"stopped": True})
    return key


async def continue_backup(connection: HomeConnection, folder: str | os.PathLike[str]) -> Resumption:
    """Have the node back up a folder again that was stopped here, or that is paused as for `resume_backup`."""
    path, key, kept = _find(connection.home.root, os.fspath(folder), None)
    if kept is None:
        return await resume_backup(connection, key, path if is_folder(os.fspath(folder)) else None)
    await check_unattended(connection)
    await _change(connection, key, {"stopped": None})
    return Resumption(key, kept.folder, describe_schedule(FolderRecord.of(kept)), ())


def _find(root: Path, text: str, key: str | None) -> tuple[Path, str, FolderRule | None]:
    """Return the folder that a path, or the key of a kept one, means; its key; and the schedule of that key."""
    if not text:  # to the file system it would be the folder that we are in
        raise UsageError("A path is empty.", "Write . for the current folder.")
    rules, path = kept_rules(root), absolute(text)
    named = next((rule for rule in rules if rule.key == text.rstrip("/")), None)
    path = Path(named.folder) if named and not os.path.lexists(path) else path
    key = None if key is None else typed_new_key(key, folder=True)
    for rule in rules:
        if key in (None, rule.key) and without_links(Path(rule.folder)) == without_links(path):
            return Path(rule.folder), rule.key, rule
    noted = find_place(root, path)
    key = key or (noted[1] if noted and noted[0] == path else part_of(path.name))
    if not key:
        raise UsageError(f"{path} has no name to be stored under.", "Give it one with --as.")
    return path, key, next((rule for rule in rules if rule.key == key), None)


def new_rule(path: Path, key: str) -> FolderRule:
    """Return the settings of a folder that is backed up for the first time."""
    return FolderRule(str(path), key, named=True, mirror=ALL_MAY_GO, caches=False, local_copy="auto")


def _revised(
    kept: FolderRule | None, path: Path, key: str, options: BackupArguments, now: float, *, is_scheduled: bool
) -> FolderRule:
    """Return the settings of a folder with those that were given; `UsageError` if one cannot be used."""
    given: dict[str, Any] = {name: value for name, value in options.items() if name in _AS_GIVEN}
    rule = kept or new_rule(path, key)
    rule = replace(rule, folder=str(path), forget=options.get("keep") or rule.forget, **given)
    if "exclude" in options:  # paths are meant from here, and the node runs elsewhere
        patterns = [options["exclude"]] if isinstance(options["exclude"], str) else options["exclude"]
        folder = os.path.relpath(path) if path.is_relative_to(Path.cwd()) else str(path)
        rule = replace(rule, exclude=tuple(Exclusions(patterns, [folder]).as_meant(folder)))
    make_put_options(now, {"retain": rule.retain or None, "copies": rule.copies or 0})
    if rule.local_copy not in LOCAL_COPY:
        raise UsageError(f"{rule.local_copy!r} does not say whether to keep a local copy.", "Give auto, yes or no.")
    if not is_scheduled:
        return rule
    if "daily" in options and "every" in options:
        raise UsageError("--daily and --every both say when.", "Leave out one of them.")
    if rule.retain:
        parse_duration(rule.retain)  # a day would pass
    at = parse_time_of_day(options["daily"]) if "daily" in options else None
    every = parse_every(options["every"]) if "every" in options else DAY
    forget = rule.forget or (None if kept else USUAL_RULES)
    return replace(rule, at=at, every=every, watch=options.get("watch", False), forget=forget, stopped=False)


async def save_schedule(connection: HomeConnection, rule: FolderRule, *, is_new: bool) -> None:
    """Have the node back up a folder by these settings; `NoWayError` if it would find the keys locked."""
    await check_unattended(connection)
    record = FolderRecord.of(rule, os.fsdecode(portable(rule.folder)))
    more = {"before": rule.before, "after": rule.after, "movable": True}
    if not is_new:
        await _change(connection, rule.key, dict.fromkeys(TABLE_NAMES) | folder_table(record, more))
        return
    async with snapshots_turn(connection.home.root, RESUME_LOCK):
        add_folder(connection.home.root, record, KeepRules(), more)
        with suppress(NotFoundError, RefusedError):  # it takes the place of one that is paused
            await dismiss_backup(connection, rule.key)
    await _tell_others(connection)


async def _change(connection: HomeConnection, key: str, changes: dict[str, object]) -> None:
    async with snapshots_turn(connection.home.root, RESUME_LOCK):
        change_folder(connection.home.root, key, changes)
    await _tell_others(connection)


async def _tell_others(connection: HomeConnection) -> None:
    with suppress(CapsaError):  # the node tries again
        await store_settings(connection)
