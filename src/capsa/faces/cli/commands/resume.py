"""`resume`: take over the backups of a computer that this one replaces."""

from __future__ import annotations

import json
from argparse import ArgumentParser, Namespace
from pathlib import Path
from typing import Final

from capsa.api.home.builds import this_build
from capsa.api.home.connection import HomeConnection
from capsa.api.keystore.unattended import WAYS, can_open_unattended
from capsa.api.results import Backups, Restoration, Resumption
from capsa.api.schedule.backups import list_backups
from capsa.api.schedule.resume import dismiss_backup, has_schedule, restore_backup, resume_backup
from capsa.core.snapshots.moments import show_moment
from capsa.core.text.quantities import count_of, show_size
from capsa.errors import UsageError
from capsa.faces.cli.commands.restore import VisitReport
from capsa.faces.cli.drawing.progress import Progress
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.keys.prompts import somebody_is_there
from capsa.faces.cli.keys.unattended import offer_passphrase_file
from capsa.faces.cli.options import add_keys, expanded
from capsa.faces.cli.output import Screen, safe_line
from capsa.faces.cli.start import at_home
from capsa.shell import quote

EXPLANATION: Final = (
    "After 'capsa recover --replaces', the scheduled backups of the lost computer are paused. Without STORED_PATH, "
    "this command lists the scheduled backups of all your computers. --restore first restores the last complete "
    "backup, without overwriting any file; if it is interrupted, run it again to continue. A backup is not resumed "
    "while files are missing from its folder."
)
EXAMPLES: Final = (
    ("capsa resume", "list the scheduled backups, and show which are paused"),
    ("capsa resume documents --restore", "restore a folder to its original location, and resume its backup"),
    (
        "capsa resume documents --restore --folder ~/Papers",
        "restore the folder to another location, and back it up from there",
    ),
    ("capsa resume music --dismiss", "do not resume this backup; its files stay stored"),
)
_LOCKED: Final = f"Scheduled backups will not run, since the node would find the keys locked. {WAYS}"


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("key", nargs="?", metavar="STORED_PATH", help="a paused backup (default: list all)")
    parser.add_argument("--restore", action="store_true", help="first restore the folder's last complete backup")
    parser.add_argument("--wait", action="store_true", help="with --restore: wait for offline computers")
    parser.add_argument(
        "--folder", type=expanded, metavar="PATH", help="the local folder (default: its original location)"
    )
    parser.add_argument("--anyway", action="store_true", help="resume even if files are missing from the folder")
    parser.add_argument("--dismiss", action="store_true", help="do not resume the backup, and stop listing it")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """List the backups, or restore, resume or dismiss one."""
    resumes = options.restore or options.anyway or options.folder is not None
    if options.key is None and (resumes or options.dismiss):
        raise UsageError("No backup was named.", "'capsa resume' lists them.")
    if options.wait and not options.restore:
        raise UsageError("--wait applies only to a restore.", "Add --restore.")
    if options.dismiss and resumes:
        raise UsageError("--dismiss neither restores nor resumes.", "Leave out the other options.")
    async with at_home(options, keys=True, members=True) as connection:
        if options.key is None:
            screen.document(backups := await list_backups(connection))
            screen.result("\n".join(backup_lines(backups)) or "None of your computers has scheduled backups.")
            if any(one.state == "here" for one in backups.folders) and not await can_open_unattended(connection):
                screen.warn(_LOCKED)
        elif options.dismiss:
            await dismiss_backup(connection, options.key)
            screen.document({"key": options.key, "dismissed": True})
            screen.say(safe_line(f"{options.key} is not backed up here. Its files and snapshots stay."))
        else:
            if somebody_is_there() and await has_schedule(connection, options.key):
                await offer_passphrase_file(connection, screen)  # now, since a restore may take all night
            restored = await _restore(connection, options, screen) if options.restore else None
            done = await resume_backup(connection, options.key, options.folder, anyway=options.anyway)
            show_resumption(connection, done, screen)
            if restored and not restored.complete:
                return Exit.FAILED
            if done.locked:
                return Exit.LOCKED
    return Exit.DONE


def backup_lines(backups: Backups) -> list[str]:
    """Name each kept folder, and each command that another computer ran on a problem."""
    lines = [backup.sentence for backup in backups.folders]
    for computer, words in backups.on_problem.items():
        lines.append(
            f"{computer} has on_problem = {json.dumps(words)}. Copy it to capsa.toml only if you recognise and trust "
            "that command."
        )
    return [safe_line(line) for line in lines]


async def _restore(connection: HomeConnection, options: Namespace, screen: Screen) -> Restoration:
    with Progress(screen, "restore") as progress:

        def show(state: Restoration) -> None:
            progress.set(state.size, state.size_total, state.files)

        progress.begin(options.key)
        async with progress.watching(connection):
            report = VisitReport(connection, screen)
            done = await restore_backup(
                connection,
                options.key,
                options.folder,
                show,
                wait=options.wait,
                on_wait=report.waiting,
                on_prefetch=report.prefetching,
            )
    screen.document(done)
    made = f", as of {show_moment(done.made.timestamp())}" if done.made else ""
    files = f"{done.files:,} of {count_of(done.files_total, 'file')}"
    screen.say(safe_line(f"{done.folder}: restored {files}, {show_size(done.size)}{made}"))
    for note in done.notes:
        screen.warn(note)
    return done


def show_resumption(connection: HomeConnection, done: Resumption, screen: Screen) -> None:
    """Say that a folder is backed up again, and what keeps the node from doing so."""
    screen.document(done)
    if not done.schedule:
        command = f"capsa backup {quote(done.folder)}"
        command += "" if Path(done.folder).name == done.key else f" --as {quote(done.key)}"
        screen.say(safe_line(f"{done.key} had no schedule, so none was added. To back it up again: {command}"))
        for note in done.notes:
            screen.warn(note)
        return
    state = "is scheduled to be backed up" if done.locked else "is backed up"
    screen.say(safe_line(f"{done.key} {state} {done.schedule} from {done.folder}."))
    for note in (*done.notes, *node_notes(connection)):
        screen.warn(note)
    if done.locked:
        screen.warn(_LOCKED)


def node_notes(connection: HomeConnection) -> list[str]:
    """Say what keeps the node from following a schedule."""
    if not connection.facts.serving:
        return ["Backups need a running node: start it with 'capsa up'."]
    is_other = connection.facts.version != str(this_build())
    return ["Another version of capsa runs the node: run 'capsa restart'."] if is_other else []
