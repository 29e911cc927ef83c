"""Take over a paused backup from a computer that this one replaces: restore its folder and resume it, or dismiss it."""

from __future__ import annotations

import os
import stat
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import aclosing, nullcontext
from dataclasses import replace as with_fields
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import astuple, replace

from capsa.advice import Advice, Hint, advise, at_terminal
from capsa.api.backup.jobs.listing import (
    RESUME_LOCK,
    FoundBackup,
    advise_naming_place,
    find_backups,
    list_backups,
    store_settings,
)
from capsa.api.backup.jobs.restored import note_restored
from capsa.api.backup.jobs.retention import keeping_all
from capsa.api.backup.jobs.status import job_histories, read_records, write_records
from capsa.api.backup.overlaps import find_overlaps
from capsa.api.backup.targets import store_targets
from capsa.api.files.get import get_folder
from capsa.api.home.backup_settings import forget_table
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import explain_unsafe_path, local, without_links
from capsa.api.home.settings import add_folder
from capsa.api.keystore.unattended import can_open_unattended
from capsa.api.restore.choice import (
    NAMED_MAX,
    LaterChanges,
    describe_diverged,
    describe_flaws,
    describe_readable,
    describe_unasked,
    describe_unreadable,
    find_diverged,
    find_last_complete,
    find_later_changes,
    find_readable,
    find_unasked,
    is_after,
    rank_backups,
    with_later_files,
)
from capsa.api.restore.tally import UNREADABLE
from capsa.api.restore.visits import Choice, HolderVisits, OnPrefetch, OnWait, ignore_prefetch, ignore_waiting
from capsa.api.results import Backup, FailedFile, Restoration, Resumption, moment_if
from capsa.api.snapshots.count import count_needed
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.late import note_continued_from
from capsa.api.snapshots.listing import Snapshot, find_snapshots, find_unreadable
from capsa.api.snapshots.notes import named_lock
from capsa.api.snapshots.restores import (
    UnfinishedRestore,
    note_begun,
    note_finished,
    read_unfinished,
)
from capsa.api.targets.listing import ask_targets
from capsa.api.targets.tasks import update_targets
from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogView
from capsa.client.files.blocks import unless_unreadable
from capsa.client.files.disk_paths import is_unfinished, status_of
from capsa.client.gets.order import RestoreOptions, selected
from capsa.client.listings.snapshots import StoredSnapshot, open_snapshot
from capsa.client.scan.exclude_files import MISSING_HINT
from capsa.core.backup.records import FolderRecord, describe_pinned, describe_schedule, mark_of, restored_mark_of
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.gaps import Gap, incomplete
from capsa.core.catalog.notes import read_attributes
from capsa.core.control.catalog import SyncWithMembers
from capsa.core.files.names import SEPARATOR, spellings
from capsa.core.files.pages import Kind
from capsa.core.files.restore_paths import UNFINISHED, Selection
from capsa.core.files.windows_names import describe_renamed
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.rules import KEEP_EVERYTHING, KeepRules, are_default_rules
from capsa.core.snapshots.selector import ID_SHOWN, OUTSIDE_BACKUP
from capsa.core.text.quantities import count_of, join
from capsa.core.text.times import show_moment
from capsa.core.text.unrestored import describe_unrestored, is_missing_itself
from capsa.errors import CapsaError, NotFoundError, RefusedError, UsageError
from capsa.platform.machine.paths import is_share
from capsa.platform.status import read_status
from capsa.runtime import Lane
from capsa.suppression import suppress_and_log

_TIME_RESOLUTION_NS: Final = 2 * 10**9
"""The tolerance for comparing file times. Some file systems have a resolution of only two seconds."""


class _WholeBackup(Struct, frozen=True):
    """The newest fully readable backup of a replaced computer's folder, chosen for restoring it on this computer."""

    snapshot: StoredSnapshot | None
    """The snapshot to restore; None if the folder's last stored state is restored instead."""
    contents: CatalogView
    later: LaterChanges
    """The changes that were stored after the chosen snapshot or checkpoint."""
    is_outdated: bool = False
    """Whether a newer finished backup exists, which was passed over because it cannot be read in full."""


async def restore_backup(
    connection: CommandContext,
    stored_path: str,
    folder: str | os.PathLike[str] | None = None,
    progress: Callable[[Restoration], None] = lambda restoration: None,
    *,
    device: str = "",
    wait: bool = False,
    on_wait: OnWait = ignore_waiting,
    on_prefetch: OnPrefetch = ignore_prefetch,
) -> Restoration:
    """Restore a replaced computer's folder from its last complete backup, by default to its original location.

    Calling the function again resumes an interrupted restore.

    Nothing that is there is overwritten, and a file that fails does not stop the rest. Holders that are offline
    are handled as in `HolderVisits`. With the id of a `device`, that computer's folder is restored, even if this
    computer has not replaced it.
    """
    visits = HolderVisits(connection, stored_path, wait=wait, on_wait=on_wait, on_prefetch=on_prefetch)
    await (visits.spool_beside(Path(folder)) if folder else visits.spool_in(connection.home.root))
    backup, record, contents, done = await visits.plan(partial(_plan_restore, connection, stored_path, folder, device))
    stored_path, place = done.key, Path(done.folder)

    def count(size: int, files: int = 0) -> None:
        nonlocal done
        progress(done := replace(done, size=min(done.size + size, done.size_total), files=done.files + files))

    count(0)
    if not done.files_total:
        return done
    real, shown = without_links(place), with_fields(connection, view=contents)
    unreadable, lacking = list[str](), defaultdict[str, list[str]](list)
    renamed = 0

    async def write_round() -> None:
        nonlocal done, renamed
        results = get_folder(
            shown,
            (stored_path,),
            real.parent,
            name=real.name,
            overwrite=False,
            all_links=True,
            prefetcher=visits.blocks,
            progress=count,
        )
        async with aclosing(results):
            async for result in results:
                if isinstance(result, FailedFile):
                    unreadable.extend([result.key] if isinstance(result.error, UNREADABLE) else ())
                    named = (
                        (f"{result.key} is not restored: {result.error.message}",) if done.failed < NAMED_MAX else ()
                    )
                    done = _with_notes(replace(done, failed=done.failed + 1), named)
                    count(0)
                    continue
                for what in result.lacking:
                    lacking[what].append(result.key or "")
                done = replace(done, failed=done.failed + any(map(is_missing_itself, result.lacking)))
                renamed += result.renamed and result.is_counted
                count(0, result.is_counted)

    await visits.spool_beside(real)
    with suppress_and_log(
        CapsaError, reason="No backup reads this folder before it is complete, so the restore needs no record."
    ):
        note_begun(connection.home.root, record)
    await visits.write(contents, stored_path, write_round)
    # The record can be removed even if files failed, because the backup stays paused while files are missing.
    note_finished(connection.home.root, record)
    used = next((one for one in backup.snapshots if one.id == record.snapshot), None)
    if continued := used or next(iter(backup.snapshots), None):
        with suppress_and_log(CapsaError, reason="Resuming the backup records the snapshot again."):
            await note_continued_from(connection, continued, is_restored=not done.failed)
    if done.complete and backup.shown.state != "paused":
        note_restored(connection.home.root, backup.record, stored_path, backup.snapshots[0].id, place)
    affected = {what: _listed(paths, len(paths)) for what, paths in lacking.items()}
    notes: list[Hint] = [*describe_unrestored(affected)]
    notes += [describe_renamed(renamed)] if renamed else []
    if unreadable and (readable := await find_readable(connection, stored_path, backup.snapshots, unreadable)):
        notes.append(describe_readable(stored_path, Snapshot.of(readable)))
    return _with_notes(done, notes)


async def _would_forget_own_snapshots(connection: CommandContext, job: FolderRecord) -> bool:
    """Whether a lost computer's schedule has default keep rules, and this computer has snapshots from before it.

    The lost computer's own snapshots do not count, because that schedule has applied its rules to them all along.
    """
    if not are_default_rules(KeepRules(*job.forget or ())):
        return False
    here = connection.home.node
    return any((one.prefix, one.maker, one.name) == (job.key, here, "") for one in await find_snapshots(connection))


def _with_notes[Result: (Restoration, Resumption)](result: Result, notes: Sequence[Hint]) -> Result:
    """Return a result with further notes, both as text and as advice."""
    advice = (*result.advice, *map(Advice.of, notes))
    return replace(result, notes=tuple(one.text for one in advice), advice=advice)


async def _plan_restore(
    connection: CommandContext, stored_path: str, folder: str | os.PathLike[str] | None, device: str
) -> tuple[tuple[FoundBackup, UnfinishedRestore, CatalogView, Restoration], Choice]:
    """Plan the restore of a folder that another computer backed up, by default a computer that this one replaces.

    Returns the plan, and the reason why its snapshot was chosen. The plan consists of the backup, the record for
    resuming an interrupted restore, the files to restore, and a progress report with their totals.
    """
    states = ("paused", "stopped", "elsewhere") if device else ("paused",)
    backup = (await _find(connection, stored_path, *states, device=device))[0]
    stored_path, place = backup.shown.key, _place(backup, folder, connection.home.root)
    whole = await _choose(connection, backup)
    snapshot, contents = whole.snapshot, whole.contents
    record = UnfinishedRestore(
        stored_path, os.fsencode(without_links(place)), snapshot.id if snapshot else "", in_place=True
    )
    done = Restoration(stored_path, str(place), moment_if(snapshot.created if snapshot else 0))
    files = size = 0
    async for version in selected(contents, Selection(stored_path)):
        files, size = files + (not version.is_folder_metadata), size + version.size
    notes: list[Hint] = [describe_pinned(stored_path, backup.pinned)] if backup.pinned else []
    notes += _choice_notes(backup, whole)
    if snapshot and (unasked := await find_unasked(connection, snapshot)):
        notes.append(describe_unasked(unasked))
    for other in await find_diverged(connection, snapshot or backup.snapshots[0]) if backup.snapshots else ():
        if other.maker != connection.home.node:  # the files of its own backups are on this computer already
            notes.append(describe_diverged(stored_path, Snapshot.of(other)))
    passed = [
        one for one in await find_unreadable(connection) if backup.snapshots and is_after(one, backup.snapshots[0])
    ]
    notes += map(describe_unreadable, passed[-1:])
    done = _with_notes(replace(done, files_total=files, size_total=size), notes)
    done = replace(done, outdated=whole.is_outdated or bool(passed), unfinished=not backup.snapshots)
    if backup.snapshots and (run := (snapshot or backup.snapshots[0]).run):
        done = replace(done, unread=run.unread, changing=run.changing)
    is_fallback = snapshot is not None and snapshot is not backup.snapshots[0]
    return (backup, record, contents, done), Choice.FALLBACK if is_fallback else Choice.NEWEST


async def resume_backup(
    connection: CommandContext, stored_path: str, folder: str | os.PathLike[str] | None = None, *, anyway: bool = False
) -> Resumption:
    """Take over a replaced computer's paused backup, by default from the folder's original location.

    A folder that had no schedule gets none, and only ceases to be paused.

    Unless `anyway` is true, two checks come before any change. `RefusedError` is raised while the folder lacks files of
    its last complete backup, and `IncompleteError` while its schedule or a later backup may be on offline computers.
    """
    mark = connection.link.gaps.mark
    found = await _find(connection, stored_path, "paused")
    backup, root = found[0], connection.home.root
    stored_path, place = backup.shown.key, _place(backup, folder, root)
    whole = await _choose(connection, backup)
    snapshot, later = whole.snapshot, whole.later
    if backup.folder.is_output:
        raise RefusedError(f"{backup.shown.sentence}.", "Commands are not stored in the network.")
    if not anyway:
        awaited = [gap for gap in connection.link.gaps.since(mark) if gap.revoked]
        if not awaited and (device := NodeId(backup.record.device)) in (await connection.contents()).awaited:
            # Readers silently skip that computer's newest catalog while it is unavailable, so no gap was logged.
            awaited = [Gap(device, backup.shown.computer, revoked=True)]
        if awaited:
            raise incomplete(awaited, f"{stored_path} is not resumed")
        await _check_restored(connection, whole.contents, backup, place, () if snapshot else later.lost)
    # The lines of an exclude file are stored with each snapshot, and a thief may have named a file with secrets.
    dropped = [one for one in backup.folder.exclude_file if not _may_read(local(one), place, root)]
    files = tuple(one for one in backup.folder.exclude_file if one not in dropped)
    job, rules = replace(backup.folder, folder=str(place), exclude_file=files), KeepRules(*backup.record.forget)
    keeps_all = not backup.is_unscheduled and await _would_forget_own_snapshots(connection, job)
    if keeps_all:
        job = replace(job, forget=astuple(KEEP_EVERYTHING))
    if not backup.is_unscheduled:
        add_folder(root, job, rules, dry_run=True)
    notes = await _drop_lost(connection, later)
    if keeps_all:
        notes.append(keeping_all(stored_path))
    for path in dropped:
        notes.append(
            f"The exclude file {path} is not used." + at_terminal("Give it to `capsa backup` with the schedule again.")
        )
    for missing in (one for one in map(local, files) if not status_of(one)):
        notes.append(Advice.of(f"The exclude file {missing} is missing, so backups fail.") + MISSING_HINT)
    if later.readable and (snapshot or anyway or backup.has_watch_runs):
        await make_snapshot(connection, stored_path, OUTSIDE_BACKUP)
        notes.append(
            f"The snapshot '{OUTSIDE_BACKUP}' keeps {count_of(later.readable, 'file')} stored after the last complete"
            " backup, or left out of it."
            " The next backup makes what is in the folder current instead."
            + advise(
                "To get those files: `capsa get -r {path} --at={name} -o FOLDER`",
                web="Those files are under Earlier days.",
                path=stored_path,
                name=OUTSIDE_BACKUP,
            )
        )
    current_targets = await find_current_targets(connection)
    async with named_lock(root, RESUME_LOCK):
        used = (
            None
            if backup.is_unscheduled
            else add_folder(root, job, rules, {"movable": job.is_certainly_of_backup}).forget
        )
        await _mark_handled(connection, found, is_taken_over=backup.is_unscheduled)
    # The restore is over: either the folder is complete, or the owner has accepted that files are missing.
    for begun in read_unfinished(root):
        if begun.affects(stored_path, str(place)):
            note_finished(root, begun)
    if continued := snapshot or next(iter(backup.snapshots), None):
        await note_continued_from(connection, continued, is_restored=False)
        if not (anyway or backup.is_unscheduled):
            _note_inherited_backup(root, stored_path, continued.created, connection.clock.now())
    if rules and not backup.is_unscheduled:
        table = ", ".join(f"{name} = {value}" for name, value in forget_table(rules).items())
        fate = (
            "apply here too" if rules == used else "are not used, since this computer has rules or folders of its own"
        )
        notes.append(f"The [forget] rules of {backup.shown.computer} {fate}: {table}.")
    if backup.folder.commands:
        notes.append(
            f"{backup.shown.computer} ran commands before or after this backup, which are not run here."
            + at_terminal("Give --before and --after to `capsa backup` again.")
        )
    notes += [one.message for one in await find_overlaps(connection, [stored_path])]
    await copy_settings(connection, current_targets)
    if backup.is_unscheduled:
        return _with_notes(Resumption(stored_path, str(place), "", ()), notes)
    is_locked = not await can_open_unattended(connection)
    return _with_notes(
        Resumption(stored_path, str(place), describe_schedule(backup.folder), (), locked=is_locked), notes
    )


def _note_inherited_backup(root: Path, stored_path: str, made: float, now: float) -> None:
    """Record the time of a resumed folder's last backup, so that the status does not report it as never backed up."""
    for job, history in job_histories(root, now):
        if job.key == stored_path and not history.kept:
            records = read_records(root)
            write_records(
                root, replace(records, folders={**records.folders, stored_path: replace(history, inherited=made)})
            )


async def find_current_targets(connection: CommandContext) -> list[str]:
    """Return the ids of the backup targets that are up to date."""
    return [line.id for line in await ask_targets(connection) if line.is_current]


async def copy_settings(connection: CommandContext, targets: Sequence[str]) -> None:
    """Copy changed backup settings to the given targets, so that the status does not report them as outdated.

    Nothing is deleted on them, and those that are unplugged are skipped.
    """
    with suppress_and_log(CapsaError, reason="The next backup copies the settings to the targets."):
        if targets:
            await store_targets(connection)
            await update_targets(connection, targets)
    with suppress_and_log(CapsaError, reason="The health status counts the files again when that is due."):
        if await ask_targets(connection):
            await count_needed(connection)


async def find_named_backup(connection: CommandContext, stored_path: str, *, any_computer: bool = False) -> FoundBackup:
    """Look up, by stored path, a replaced computer's backup that is paused until this computer takes it over.

    If `any_computer` is true, fall back to the newest backup by a computer that this computer has not replaced. Raises
    `NotFoundError` or `RefusedError` if there is no such backup.
    """
    named = await _list_named(connection, stored_path)
    if any_computer and named and not any(one.shown.state in ("here", "paused") for one in named):
        return max(named, key=lambda one: one.time)
    return (await _find(connection, stored_path, "paused"))[0]


async def dismiss_backup(connection: CommandContext, stored_path: str) -> None:
    """Stop offering a folder that a revoked computer backed up; its files and snapshots stay."""
    found, current_targets = (
        await _find(connection, stored_path, "paused", "stopped"),
        await find_current_targets(connection),
    )
    await _mark_handled(connection, found)
    await copy_settings(connection, current_targets)


async def _list_named(connection: CommandContext, stored_path: str) -> list[FoundBackup]:
    stored_paths = spellings(stored_path.removesuffix(SEPARATOR))
    return [one for one in (await find_backups(connection))[1] if one.shown.key in stored_paths]


async def _find(connection: CommandContext, stored_path: str, *states: str, device: str = "") -> list[FoundBackup]:
    """Return the backups with a stored path that are in the given states, the newest first; raise if there are none.

    `device` limits the search to one computer.
    """
    named = [one for one in await _list_named(connection, stored_path) if device in ("", one.shown.device)]
    if found := [one for one in named if one.shown.state in states]:
        return [replace(one, snapshots=await rank_backups(connection, one.snapshots)) for one in found]
    if not named:
        raise NotFoundError(f"No backup called {stored_path} is paused.", at_terminal("`capsa resume` lists them."))
    if any(one.shown.state == "here" for one in named):
        raise RefusedError(
            f"This computer backs up {stored_path} already.", at_terminal("`capsa status` shows when it did so last.")
        )
    computer = named[0].shown.computer
    hint = advise(
        "If that one is lost, run `capsa recover --replaces={computer}`.",
        web="If that one is lost, replace it first.",
        computer=computer,
    )
    heard = await connection.link.ask(SyncWithMembers())
    if heard.others and not heard.answered:
        hint += "That needs a member to be online, and none answers now."
        if targets := [line.name for line in await ask_targets(connection)]:
            hint += at_terminal(
                "You can already restore from {targets} with `capsa restore {path} -o DIR`.",
                targets=join(targets),
                path=stored_path,
            )
    hint += at_terminal("To restore all folders without replacing a computer, run: `capsa resume --restore`")
    raise RefusedError(f"{stored_path} is a backup of {computer}, which this computer has not replaced.", hint)


async def _mark_handled(
    connection: CommandContext, found: Sequence[FoundBackup], *, is_taken_over: bool = False
) -> None:
    """Record that a revoked computer's backup of a folder is dealt with, so that it is no longer offered.

    If `is_taken_over` is true, the folder is also recorded as belonging to this computer.
    """
    marks = [mark_of(one.record.device, one.shown.key) for one in found]
    if is_taken_over:
        marks.append(restored_mark_of(connection.home.node, found[0].shown.key))
    await store_settings(connection, marks)
    # Refresh the cached list of backups, which `capsa status` reads while the keys are locked.
    await list_backups(connection)


def _may_read(file: Path, folder: Path, root: Path) -> bool:
    # Resolving a network share's path would contact a host that only the untrusted record names.
    if is_share(file):
        return file.is_relative_to(folder) and ".." not in file.parts
    return without_links(file).is_relative_to(without_links(folder)) or not explain_unsafe_path(file, root)


def refuse_place(backup: Backup, root: Path) -> RefusedError | None:
    """Return an error if a backup's recorded path is unsafe to restore to without confirmation; otherwise None."""
    doubt = "" if backup.restored else explain_unsafe_path(Path(backup.target), root)
    return RefusedError(f"{doubt}.", advise_naming_place(backup.key)) if doubt else None


def _place(backup: FoundBackup, folder: str | os.PathLike[str] | None, root: Path) -> Path:
    if folder is None and (refusal := refuse_place(backup.shown, root)):
        raise refusal
    place = Path(os.path.abspath(backup.shown.target if folder is None else folder))  # noqa: PTH100 - keeps links
    if folder == "" or not place.name:
        raise UsageError(f"{backup.shown.key} needs a folder of its own.", at_terminal("Name one with --folder."))
    return place


async def _choose(connection: CommandContext, backup: FoundBackup) -> _WholeBackup:
    """Choose the newest backup of a replaced computer's folder that can be restored completely.

    Some backups, such as those of a watched folder, can finish without a snapshot. Their files are included if none of
    them is lost.
    """
    link, stored_path, catalog = connection.link, backup.shown.key, await connection.contents()
    begun = {one.snapshot for one in read_unfinished(connection.home.root) if one.in_place and one.key == stored_path}
    snapshot = next((one for one in backup.snapshots if one.id in begun), None)
    snapshot = snapshot or await find_last_complete(connection, backup.snapshots)
    if snapshot is None:
        return _WholeBackup(None, catalog, await find_later_changes(connection, stored_path, None, catalog))
    newest, before = backup.snapshots[0], open_snapshot(link, snapshot)
    is_outdated = snapshot is not newest
    if backup.has_watch_runs:
        # The newest snapshot may have been passed over because its listing cannot be read.
        with unless_unreadable() if is_outdated else nullcontext():
            finished = await with_later_files(connection, open_snapshot(link, newest), [newest])
            if finished.made and not (await find_later_changes(connection, stored_path, before, finished)).lost:
                return _WholeBackup(
                    None, finished, await find_later_changes(connection, stored_path, finished, catalog)
                )
            is_outdated |= bool(finished.made)
    later = await find_later_changes(connection, stored_path, before, catalog)
    if backup.may_lack_checkpoints and not later.lost and (later.readable or later.removed):
        return _WholeBackup(None, catalog, later)
    return _WholeBackup(snapshot, before, later, is_outdated)


def _choice_notes(backup: FoundBackup, whole: _WholeBackup) -> Iterator[Hint]:
    stored_path, computer, snapshot, later = backup.shown.key, backup.shown.computer, whole.snapshot, whole.later
    if not backup.snapshots:
        yield f"{computer} never finished a backup of {stored_path}: files may be missing."
        return
    newest = show_moment(backup.snapshots[0].created)
    if run := (snapshot or backup.snapshots[0]).run:
        yield from describe_flaws(run.unread, run.changing)
    if snapshot is None:
        yield (
            f"{stored_path} is restored as it was last stored, which is later than its snapshot of {newest}. "
            f"If {computer} ran capsa 0.3.0 or older, deleted files may reappear, and only some files may be from "
            "its last backup."
        )
        if not backup.has_watch_runs:
            return
    elif snapshot is not backup.snapshots[0]:
        passed, used = (f"{show_moment(one.created)} ({one.id[:ID_SHOWN]})" for one in (backup.snapshots[0], snapshot))
        yield f"The backup of {passed} could not be read in full when the restore began; that of {used} is used."
    elif whole.is_outdated:
        yield f"The files that were stored after the backup of {newest} cannot all be read, so none of them is used."
    if later.readable:
        files = f"{count_of(later.readable, 'file')} ({_listed(later.first, later.readable)})"
        yield (
            f"Not restored: {files}. Such files are stored, but are not in the last complete backup: they were "
            "stored after it, or left out of it, for example by a new exclude pattern."
        ) + at_terminal("`capsa get` downloads them, and `capsa rm PATH` removes them.")


def _listed(stored_paths: Sequence[str], count: int) -> str:
    return ", ".join(stored_paths[:NAMED_MAX]) + (", …" if count > NAMED_MAX else "")


async def _drop_lost(connection: CommandContext, later: LaterChanges) -> list[Hint]:
    """Remove the file versions that were lost with their computer, and return messages about them.

    Otherwise no later snapshot could be complete. Nothing is removed unless the loss is certain.
    """
    if not later.lost:
        return []
    stored_paths = list(later.lost)
    names = _listed(stored_paths, len(stored_paths))
    files = f"{count_of(len(stored_paths), 'file')} that the last run stored"
    if not later.certain:
        return [f"No computer that answers has {files} ({names})." + advise("When all answer, run `capsa verify`.")]
    async for _ in connection.files().remover.remove(stored_paths, later.lost):
        pass
    return [f"Lost with the computer: {files} ({names}). Earlier versions stay."]


async def _check_restored(
    connection: CommandContext, contents: CatalogView, backup: FoundBackup, place: Path, lost: Collection[str]
) -> None:
    """Raise `RefusedError` if a local folder lacks files of its backup, other than files known to be lost."""
    stored_path, real, count, first = backup.shown.key, without_links(place), 0, ""

    order = RestoreOptions(Selection(stored_path), real.parent, False, lambda _: None, name=real.name)

    def lacking(versions: Sequence[VersionEntry]) -> list[str]:
        return [one.key for one in versions if one.key not in lost and _needs_restore(order, one)]

    async for some in abatched(order.versions(contents), LIST_MAX):
        stored_paths = await connection.workers.run(Lane.SEAL, lacking, some)
        count, first = count + len(stored_paths), first or next(iter(stored_paths), "")
    if not count and any(one.path == real for one in read_unfinished(connection.home.root)):
        # An unfinished restore counts as incomplete, because its folders do not have their permissions yet.
        count, first = 1, stored_path
    if count:
        hint = advise(
            "Restore the missing files with `capsa resume {path} --restore --folder={folder}`, or do without them: "
            "`capsa resume {path} --anyway --folder={folder}`",
            web="Restore the folder again, or continue without the missing files.",
            path=stored_path,
            folder=place if backup.shown.refusal or str(place) != backup.shown.target else None,
        )
        if backup.warning:
            hint = backup.warning + "If the change was intended, you can use the newest backup." + hint
        raise RefusedError(f"{place} is missing {count_of(count, 'file')} of its backup, such as {first}.", hint)


def _needs_restore(order: RestoreOptions, version: VersionEntry) -> bool:
    """Whether a local file still needs restoring, because it is missing, emptied or older than the stored version."""
    with suppress_and_log(OSError, CapsaError, reason="A file that cannot be examined counts as missing."):
        found = read_status(path := order.target / str(order.place(version)), follow=False)
        if version.kind is Kind.FOLDER:
            stored = read_attributes(version)
            return is_unfinished(path, stat.S_IMODE(found.st_mode)) and (stored and stored.mode) != UNFINISHED
        is_older = found.st_mtime_ns < version.mtime_ns - _TIME_RESOLUTION_NS
        return version.kind is Kind.FILE and (is_older or found.st_size == 0 < version.size)
    # A missing folder is not counted, because each of its missing files is counted.
    return not version.is_folder_metadata
