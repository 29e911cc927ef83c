"""`capsa resume`: restore a lost computer's folders, and take over their backups if this computer replaces it.

`STORED_PATH --restore` also restores a folder of a computer that this one has not replaced. That resumes no schedule,
so a script must give `--yes`, or else the exit status is 7.

The exit status is 7 if files are missing from the local folder. If the node has no way to unlock the keys for scheduled
backups, `resume` still takes over the schedule, but sets `locked` to true and exits with status 9 (or with status 1 if
the restore was incomplete). Keys that are unlocked for less than a week count as locked here.

JSON:

- The list: `folders[{key, computer, device, folder, schedule, state, last, files, size, target, refusal, problem,
  sentence, warning, doubt, restored}]`, `on_problem`, which maps each computer to the words of its command, and
  `targets[{id, name, location, computer, state, sentence, advice}]`, which has the targets that only your other
  computers use or used. `state` is `here`, `elsewhere`, `paused` or `stopped`.
- With `--restore`, first: `key, folder, made, files, size, files_total, size_total, failed, notes[], unread[],
  changing[], outdated, unfinished`.
- With `STORED_PATH`, last: `key, folder, schedule, notes[], locked`. `schedule` is empty if the backup had no schedule.
- With `--restore` alone: Those two lines for each folder that is restored or resumed, and `key, error` for each that
  fails.
- With `--dismiss`: `key, dismissed`.
"""

from __future__ import annotations

import json
from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import asdict

from capsa.advice import Advice, advise
from capsa.api.backup.jobs.listing import FoundBackup, list_backups
from capsa.api.backup.jobs.restore_plan import FolderPlan, find_file_outside_backups, plan_all_folders
from capsa.api.backup.jobs.resume import (
    dismiss_backup,
    find_named_backup,
    refuse_place,
    restore_backup,
    resume_backup,
)
from capsa.api.home.connection import CommandContext
from capsa.api.keystore.unattended import UNATTENDED_ADVICE, can_open_unattended
from capsa.api.results import Backup, Backups, Restoration, Resumption
from capsa.api.targets.listing import warn_of_bad_sectors
from capsa.core.backup.records import advise_restore, describe_pinned
from capsa.core.text.quantities import count_of, show_size
from capsa.core.text.times import show_moment
from capsa.errors import CapsaError, LostConnectionError, RefusedError, UsageError
from capsa.frontends.cli.commands.restore import OfflineHolderReport
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit, exit_of
from capsa.frontends.cli.keys.prompts import ask_whether, is_interactive
from capsa.frontends.cli.options import add_passphrase_options, expanded
from capsa.frontends.cli.output import Json, Screen, about, describe, safe_line
from capsa.frontends.cli.schedule.dialogue import ScheduleDialogue, scheduling
from capsa.frontends.cli.start import wait_out_outages

EXPLANATION: Final = (
    "--restore restores the last complete backup of STORED_PATH, or of all folders of a lost computer, to where they "
    "were. It overwrites no file; if it is interrupted, run it again to continue. At a terminal, it shows the "
    "locations and asks first. A hidden or system folder is restored only to a location that you give with "
    "--folder.\n\n"
    "Schedules are resumed only after 'capsa recover --replaces', which pauses the lost computer's backups. A backup "
    "is not resumed while files are missing from its folder. Without STORED_PATH and --restore, this command lists "
    "the backups of all your computers.\n\n"
    "At a terminal, 'capsa recover' offers to do the same as 'capsa resume --restore'. You need this command in a "
    "script, to choose another location, or to continue a restore that you have declined or interrupted."
)
EXAMPLES: Final = (
    ("capsa resume --restore", "restore all folders of a lost computer"),
    ("capsa resume", "list the backups, and show which are paused"),
    ("capsa resume documents --restore", "restore a folder to its original location, and resume its backup"),
    (
        "capsa resume documents --restore --folder ~/Papers",
        "restore the folder to another location, and back it up from there",
    ),
    ("capsa resume music --dismiss", "do not resume this backup; its files stay stored"),
)
_LOCKED: Final = f"Scheduled backups will not run, since the node would find the keys locked. {UNATTENDED_ADVICE}"


class _FolderOptions(Struct, frozen=True):
    """The options that say how a folder is restored and resumed."""

    folder: str | None = None
    """The local folder; None for the folder's original location."""
    wait: bool = False
    """Whether the restore waits for offline computers."""
    anyway: bool = False
    """Whether the backup is resumed even if files are missing from the folder."""


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("key", nargs="?", metavar="STORED_PATH", help="a backed-up folder (default: all)")
    parser.add_argument("--restore", action="store_true", help="first restore the folder's last complete backup")
    parser.add_argument("--wait", action="store_true", help="with --restore: wait for offline computers")
    parser.add_argument(
        "--folder", type=expanded, metavar="PATH", help="the local folder (default: its original location)"
    )
    parser.add_argument("--anyway", action="store_true", help="resume even if files are missing from the folder")
    parser.add_argument("--dismiss", action="store_true", help="do not resume the backup, and stop listing it")
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """List the backups of the owner's computers, restore all lost folders, or restore, resume or dismiss one backup."""
    resumes = options.restore or options.anyway or options.folder is not None
    if options.key is None and (options.anyway or options.folder is not None or options.dismiss):
        raise UsageError("No backup was named.", advise("`capsa resume` lists them."))
    if options.wait and not options.restore:
        raise UsageError("--wait applies only to a restore.", "Add --restore.")
    if options.dismiss and resumes:
        raise UsageError("--dismiss neither restores nor resumes.", "Leave out the other options.")
    async with scheduling(options, screen) as dialogue:
        connection = dialogue.connection
        if options.key is None and options.restore:
            return await _restore_all(dialogue, options, screen)
        if options.key is None:
            screen.document(backups := await list_backups(connection))
            screen.report("\n".join(backup_lines(backups)) or "None of your computers has scheduled backups.")
            if any(one.state == "here" for one in backups.folders) and not await can_open_unattended(connection):
                screen.warn(_LOCKED)
        elif options.dismiss:
            await dismiss_backup(connection, options.key)
            screen.document({"key": options.key, "dismissed": True})
            screen.say(safe_line(f"{options.key} is not backed up here. Its files and snapshots stay."))
        else:
            return await _resume_named(dialogue, options, screen)
    return Exit.DONE


async def _resume_named(dialogue: ScheduleDialogue, options: Namespace, screen: Screen) -> Exit:
    connection = dialogue.connection
    # A script would take success to mean that the schedule runs again, so a restore alone requires --yes.
    any_computer = options.restore and (options.yes or is_interactive(screen))
    backup = await find_named_backup(connection, options.key, any_computer=any_computer)
    if options.folder is None:
        if refusal := refuse_place(backup.shown, connection.home.root):
            raise refusal
        await _confirm_places(connection, [backup], options, screen)
    await _prepare_schedules(dialogue, [backup], may_ask=not options.yes)
    chosen = _FolderOptions(options.folder, wait=options.wait, anyway=options.anyway)
    status = await _restore_and_resume(connection, backup, chosen, screen, restores=options.restore)
    _show_unreplaced([backup], screen)
    return status


async def _restore_all(dialogue: ScheduleDialogue, options: Namespace, screen: Screen) -> Exit:
    plan = await plan_all_folders(dialogue.connection)
    if plan.chosen:
        await _confirm_places(dialogue.connection, plan.chosen, options, screen)
    elif not plan.refused:
        screen.say("No folder of a lost computer is left to restore.")
    return await restore_planned(dialogue, plan, screen, wait=options.wait, may_ask=not options.yes)


async def restore_planned(
    dialogue: ScheduleDialogue, plan: FolderPlan, screen: Screen, *, wait: bool = False, may_ask: bool = True
) -> Exit:
    """Restore each folder of a confirmed plan, and resume its backup. A failed folder does not stop the others.

    `wait` says whether to wait for offline computers, and `may_ask` whether the service may be offered. The exit status
    is that of an incomplete restore, or else of the first error. Locked keys determine it only if nothing else failed.
    """
    connection = dialogue.connection
    options = _FolderOptions(wait=wait)
    await _prepare_schedules(dialogue, plan.chosen, may_ask=may_ask)
    statuses, errors = list[Exit](), dict[str, CapsaError]()
    for backup in plan.chosen:
        try:
            statuses.append(
                await _restore_and_resume(connection, backup, options, screen, restores=not backup.shown.restored)
            )
        except LostConnectionError:
            raise
        except CapsaError as error:
            errors[backup.shown.key] = error
    _show_unreplaced(plan.chosen, screen)
    await _show_not_restored(connection, plan, screen)
    # Failures are printed last, so that they are not overlooked.
    for path, failure in (errors | plan.refused).items():
        screen.complain(failure, f"{path} is not restored:" if path in plan.refused else about(path, failure))
        screen.document({"key": path, "error": describe(failure)})
        statuses.append(exit_of(failure))
    # Status 9 (locked keys) implies that all files were restored, so any other failure takes precedence.
    return min(statuses, key=lambda one: (one is Exit.DONE, one is Exit.LOCKED), default=Exit.DONE)


async def _confirm_places(
    connection: CommandContext, backups: Sequence[FoundBackup], options: Namespace, screen: Screen
) -> None:
    """Ask the user to confirm the local folders to restore to or back up from; raise `RefusedError` if declined.

    The paths come from the lost computer's stored records, not from the user.
    """
    if options.yes or not is_interactive(screen):
        return
    is_all_restored = options.key is None and all(one.shown.restored for one in backups)
    restores = options.restore and not is_all_restored
    if not restores and not any(one.shown.state == "paused" for one in backups):
        return
    if not await ask_about_places(connection, backups, screen, restores=restores, default=True):
        hint = advise_restore(backups[0].shown.key, "PATH") if options.restore else "add --folder PATH."
        raise RefusedError("Nothing was changed.", Advice.of("To choose another location:") + hint)


async def ask_about_places(
    connection: CommandContext, backups: Sequence[FoundBackup], screen: Screen, *, restores: bool, default: bool
) -> bool:
    """Show the local folder of each backup, and return whether the user agrees to these locations.

    If `restores` is false, the question is only about backing up from them. `default` is the answer that Enter gives.
    """
    lines = []
    for backup in sorted(backups, key=lambda one: one.shown.key):
        shown = backup.shown
        size = "restored already" if shown.restored else f"{count_of(shown.files, 'file')}, {show_size(shown.size)}"
        lines.append(f"{shown.key} of {shown.computer} ({size}) -> {shown.target}")
        if restores and backup.pinned:
            lines.append(f"  {backup.warning or describe_pinned(shown.key, backup.pinned)}")
    places = "these locations" if backups[1:] else "this location"
    question = f"Restore to {places}? No file is overwritten." if restores else f"Back up from {places}?"
    screen.flush()
    prompt = "\n".join((*map(safe_line, lines), f"{question} {'[Y/n]' if default else '[y/N]'} "))
    return await ask_whether(prompt, connection.workers, instead="Give --yes.", default=default)


async def _prepare_schedules(dialogue: ScheduleDialogue, backups: Sequence[FoundBackup], *, may_ask: bool) -> None:
    """Offer unattended unlocking and a background service, if a backup schedule is going to be resumed.

    These questions come before the restore, which may take many hours.
    """
    if any(one.shown.state == "paused" and not one.is_unscheduled for one in backups):
        await dialogue.offer_keys()
        await dialogue.offer_service(may_ask=may_ask)


async def _restore_and_resume(
    connection: CommandContext, backup: FoundBackup, options: _FolderOptions, screen: Screen, *, restores: bool
) -> Exit:
    """Optionally restore one folder of a lost computer, and then resume the folder's backup if it is paused."""
    shown, status = backup.shown, Exit.DONE
    if restores:
        status = Exit.DONE if (await _restore(connection, shown, options, screen)).complete else Exit.FAILED
    elif shown.state != "paused":
        screen.say(safe_line(f"{shown.target}: restored earlier. To repeat that: {advise_restore(shown.key)}"))
    if shown.state != "paused":
        return status
    done = await resume_backup(connection, shown.key, options.folder, anyway=options.anyway)
    show_resumption(connection, done, screen)
    return Exit.LOCKED if done.locked and status is Exit.DONE else status


def _show_unreplaced(backups: Sequence[FoundBackup], screen: Screen) -> None:
    """Warn that restored folders are not backed up here, if this computer has not replaced their original computer."""
    for computer in sorted({one.shown.computer for one in backups if one.shown.state != "paused"}):
        advice = advise(
            "This computer has not taken over the backups of {computer}, so it does not back up the restored files. "
            "If {computer} is lost for good, run: `capsa recover --replaces={computer}`",
            computer=computer,
        )
        screen.warn(advice.text)


async def _show_not_restored(connection: CommandContext, plan: FolderPlan, screen: Screen) -> None:
    """Name the stored folders and files that a restore of all folders leaves out."""
    for other in (one.shown for one in plan.others):
        reason = f"{other.key} is not restored, because {other.computer} does not seem to be lost."
        screen.note(safe_line(f"{reason} To restore it: {advise_restore(other.key)}"))
    if path := await find_file_outside_backups(connection, plan):
        advice = advise("`capsa ls` lists them, and `capsa get {path}` fetches that one.", path=path)
        screen.note(safe_line(f"Files outside the backed-up folders are not restored, such as {path}. {advice}"))


def backup_lines(backups: Backups) -> list[str]:
    """Return a line for each backed-up folder, and for each `on_problem` hook that another computer had configured."""
    lines = [backup.sentence for backup in backups.folders]
    for computer, words in backups.on_problem.items():
        lines.append(
            f"{computer} has on_problem = {json.dumps(words)}. Copy it to capsa.toml only if you recognise and trust "
            "that command."
        )
    return [safe_line(line) for line in lines]


async def _restore(connection: CommandContext, backup: Backup, options: _FolderOptions, screen: Screen) -> Restoration:
    with Progress(screen, "restore") as progress:

        def show(state: Restoration) -> None:
            progress.set(state.size, state.size_total, state.files)

        progress.begin(backup.key)
        wait_out_outages(connection, screen)
        async with progress.watching(connection):
            report = OfflineHolderReport(connection, screen)
            done = await restore_backup(
                connection,
                backup.key,
                options.folder,
                show,
                device=backup.device,
                wait=options.wait,
                on_wait=report.waiting,
                on_prefetch=report.prefetching,
            )
    screen.document(_as_json(done))
    made = f", as of {show_moment(done.made.timestamp())}" if done.made else ""
    files = f"{done.files:,} of {count_of(done.files_total, 'file')}"
    screen.say(safe_line(f"{done.folder}: restored {files}, {show_size(done.size)}{made}"))
    for note in done.notes:
        screen.warn(note)
    for warning in await warn_of_bad_sectors(connection):
        screen.warn(warning)
    return done


def _as_json(done: Restoration | Resumption) -> Json:
    return {name: value for name, value in asdict(done).items() if name != "advice"}


def show_resumption(connection: CommandContext, done: Resumption, screen: Screen) -> None:
    """Print that a folder's backup was resumed, and warn if locked keys would stop its scheduled runs."""
    screen.document(_as_json(done))
    if not done.schedule:
        name = None if Path(done.folder).name == done.key else done.key
        command = advise("`capsa backup {folder} --as={name}`", folder=done.folder, name=name)
        screen.say(safe_line(f"{done.key} had no schedule, so none was added. To back it up again: {command}"))
        for note in done.notes:
            screen.warn(note)
        return
    state = "is scheduled to be backed up" if done.locked or not connection.facts.serving else "is backed up"
    screen.say(safe_line(f"{done.key} {state} {done.schedule} from {done.folder}."))
    for note in done.notes:
        screen.warn(note)
    if done.locked:
        screen.warn(_LOCKED)
