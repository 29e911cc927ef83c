"""`capsa restore`: restore a folder or a file from a snapshot.

Exit statuses:

- 1: A file could not be restored, or the backup has only an older or possibly inconsistent version of it, or no
  version.
- 6: The restore needs [holders that are offline](backups.md#when-holders-are-offline), and you did not give `--wait`.
- 7: You did not confirm that files may be overwritten or deleted.

`--dry-run` reports each file that would fail because of what is in its place, and exits with the status that follows
from that. Files in a folder that it cannot open count as failures. It fetches no content and writes nothing, so it does
not foresee lost blocks, a full disk, or missing rights to create a file or a device.

JSON: a line for each file, as for `get -r`, and a line with `waiting_for[]` when the command begins to wait for
computers. The last line is `restore{…}`, with these fields:

- `key`, `path`, `snapshot`: The stored path, the destination, and the snapshot (null if the files do not come from a
  single snapshot).
- `files`, `size`: The number and size of all files.
- `restored`, `unchanged`, `deleted`: The numbers of files that were written, were already on the disk, and were
  deleted.
- `renamed`: The number of files whose names had to be escaped on Windows.
- `different[]`, `extra[]`: Files that differ on the disk, and local files that the backup does not have.
- `failed`, `failure`: The number of files that failed, and the reason for the first one.
- `saved`: The stored path under which overwritten and deleted files were saved.
- `lacking`: Maps each attribute that could not be restored to a number of files.
- `unread[]`, `changing[]`: Files that the backup could not read, and files that changed while it read them.
- `covered[]`: If only some subfolders have a snapshot of that time, those subfolders.
- `pinned[]`: Other snapshots that were pinned before a mass change.
- `newer`: A newer snapshot that was not used, because it lacks the path or cannot be read.
- `diverged[]`: Other computers' backups of the same folder that may have newer files, such as a [late
  backup](recovery.md#late-backups).
- `readable`: The newest snapshot that can be read completely, if the chosen one cannot.
- `continued`: Whether this run continued an interrupted restore.
- `unasked[]`: Members that this computer has never reached, and that may have a later backup.
- `later`: The number of files of a watched folder that were stored after the snapshot, and are restored too.
- `warnings[]`: A warning for each target with [corrected sectors](targets.md#corrected-sectors) that are not
  acknowledged.
- `would_restore`: With `--dry-run`, the number of files that would be written.
- `keeps_destination`, `more_open[]`: Whether the destination existed and keeps its permissions, and the existing
  folders that admit more users than in the backup.
- `unmatched[]`: Patterns that matched nothing.
- `left_out[]`, `left_out_count`: The first paths and the number of newer versions in a watched folder that no finished
  run stored. They are not restored.
"""

from __future__ import annotations

import sys
import time
from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path
from typing import Final

from msgspec.structs import asdict

from capsa.api.files.get import FetchedDetails
from capsa.api.home.connection import CommandContext
from capsa.api.restore.choice import (
    describe_diverged,
    describe_flaws,
    describe_left_out,
    describe_readable,
    describe_unasked,
)
from capsa.api.restore.plan import ArchiveArguments, RestoreArguments, RestoreSummary
from capsa.api.restore.run import dismiss_restore, restore_folder
from capsa.api.restore.saved_files import SAVED
from capsa.api.restore.tar import restore_as_tar
from capsa.api.results import FailedFile
from capsa.core.files.names import SEPARATOR
from capsa.core.ids import format_id
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join, show_size
from capsa.errors import RefusedError, UsageError
from capsa.frontends.cli.commands.get import FolderReport, add_attribute_options
from capsa.frontends.cli.commands.snapshots import names_of_devices, snapshot_as_json
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.keys.prompts import ask_whether, can_prompt
from capsa.frontends.cli.options import add_passphrase_options, expanded
from capsa.frontends.cli.outlets import DASH, open_stdout
from capsa.frontends.cli.output import Screen, and_more, is_terminal, path_as_text, safe_line
from capsa.frontends.cli.point_in_time import add_at, name_snapshot, note_covered
from capsa.frontends.cli.start import connect_command, wait_out_outages

EXPLANATION: Final = (
    "The command restores the newest snapshot, or the one that --at selects, with links, times, permissions, owners "
    "and extended attributes. With -o DIR the folder is restored to DIR/NAME, and with --into DIR its contents are "
    "restored directly into DIR. -o - writes a tar stream to stdout. The exit status is 1 if a file cannot be "
    "restored, or if the backup could not read a file properly. Each such file is listed.\n\n"
    "When restoring into an existing folder, capsa fetches only the files that differ. If the command is interrupted, "
    "run it again to continue with the same snapshot. Until the restore is finished or dismissed, backups do not "
    "treat the missing files as deleted. The computers that hold the copies do not have to be online at the same "
    "time: each run fetches all reachable data, and --wait continues whenever another computer comes online.\n\n"
    "Files that differ are replaced only with --overwrite. Extra files are listed, and are deleted only with "
    "--delete, which never deletes files that the backup excluded or could not read. Before it overwrites or deletes, "
    f"capsa shows the number of files, asks for confirmation, and stores the old files under {SAVED}/. --include and "
    "--exclude take patterns as in .gitignore, and they also limit --delete. An existing DIR keeps "
    "its own owner and permissions.\n\n"
    "Metadata that cannot be restored, such as the owner when you are not root, is counted and reported. Such a file "
    "never gets wider permissions than it had."
)
EXAMPLES: Final = (
    ("capsa restore Documents -o back", "restore a folder, to back/Documents"),
    (
        "capsa restore Documents/tax.pdf --in-place --at yesterday",
        "restore yesterday's version of one file to its original location",
    ),
    ("capsa restore ~/Documents --in-place --overwrite --delete", "make the folder identical to its newest snapshot"),
    ("capsa restore Documents --into papers --include '*.pdf'", "restore only the PDF files, into papers/"),
    ("capsa restore Documents -o - | gzip > Documents.tar.gz", "write the folder to a compressed tar archive"),
    ("capsa restore etc -o /mnt --privileged --numeric-ids", "restore system files for another system, as root"),
)
_NAMED_MAX: Final = 10
_NOT_FOR_TAR: Final = ("json", "overwrite", "delete", "dry_run", "wait", "numeric_ids")


def add_options(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("stored", metavar="STORED_PATH", help="a backed-up folder or file, by its stored name or its local path")
    add("--output", "-o", type=expanded, metavar="DIR", help="restore to DIR/NAME; '-' writes a tar stream to stdout")
    add("--into", type=expanded, metavar="DIR", help="restore the folder's contents directly into DIR")
    add("--in-place", action="store_true", help="restore to the original location")
    add_at(parser)
    add("--include", action="append", metavar="PATTERN", help="restore only matching files and folders")
    add("--exclude", action="append", metavar="PATTERN", help="exclude matching files and folders")
    add("--overwrite", action="store_true", help="overwrite files that differ from the snapshot")
    add("--overwrite-all", action="store_true", help="overwrite even with older or inconsistent versions")
    add("--delete", action="store_true", help="delete local files that are not in the snapshot")
    add("--dry-run", action="store_true", help="show what would be done, without changing anything")
    add("--wait", action="store_true", help="wait for offline computers, and continue when they come online")
    add("--yes", action="store_true", help="overwrite and delete without asking for confirmation")
    add("--allow-unmatched", action="store_true", help="with --yes, delete even if a pattern matches nothing")
    add("--no-backup", action="store_true", help="do not store files before overwriting or deleting them")
    add("--dismiss", action="store_true", help="abandon an unfinished restore instead of restoring")
    add_attribute_options(parser)
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Restore a folder or a file."""
    options.overwrite |= options.overwrite_all
    if options.dismiss and (options.in_place or options.output or options.into):
        raise UsageError("--dismiss restores nothing, so it takes no destination.", "Leave out one of them.")
    if options.dismiss:
        return await _dismiss(options, screen)
    if options.in_place + bool(options.output) + bool(options.into) != 1:
        raise UsageError("Say where to restore it.", "Give one of -o DIR, --into DIR and --in-place.")
    what = ArchiveArguments(
        at=options.at, include=options.include or (), exclude=options.exclude or (), privileged=options.privileged
    )
    if options.output == DASH:
        return await _write_tar(what, options, screen)
    how = RestoreArguments(
        **what,
        into=options.into or None,
        overwrite=options.overwrite,
        overwrite_all=options.overwrite_all,
        delete=options.delete,
        # Without --yes, the confirmation prompt mentions unmatched patterns instead.
        allow_unmatched=options.allow_unmatched or not options.yes,
        backup=not options.no_backup,
        dry_run=options.dry_run,
        wait=options.wait,
        numeric_ids=options.numeric_ids,
    )
    began = time.monotonic()
    async with connect_command(options, keys=True, members=True) as connection:
        with Progress(screen, "restore") as progress:
            files = FolderReport(screen, each=False)

            async def confirm(plan: RestoreSummary) -> None:
                _show(plan, await _describe_origin(connection, plan), options, screen)
                await _ask(connection, plan, options)
                progress.begin(plan.key)
                progress.set(0, plan.size, 0)

            def report(file: FetchedDetails | FailedFile) -> None:
                progress.end()
                files.add(file)

            wait_out_outages(connection, screen)
            visits = OfflineHolderReport(connection, screen)
            done = await restore_folder(
                connection,
                options.stored,
                options.output or None,
                how,
                confirm=confirm,
                report=report,
                progress=progress,
                on_wait=visits.waiting,
                on_prefetch=visits.prefetching,
            )
    snapshots: dict[str, object] = {
        name: [*map(snapshot_as_json, getattr(done, name))] for name in ("pinned", "diverged")
    }
    snapshots |= {
        name: (one := getattr(done, name)) and snapshot_as_json(one) for name in ("snapshot", "newer", "readable")
    }
    paths: dict[str, object] = {name: [*map(path_as_text, getattr(done, name))] for name in ("extra", "more_open")}
    paths["path"] = path_as_text(done.path)
    screen.document({"restore": asdict(done) | snapshots | paths})
    if options.dry_run:
        screen.say(safe_line(f"{path_as_text(done.path)}: {_describe_prediction(done, deletes=options.delete)}"))
    else:
        files.warn_of_unrestored()
        counts = {
            "restored": done.restored,
            "unchanged": done.unchanged,
            "deleted": done.deleted,
            "failed": done.failed,
        }
        listed = ", ".join(f"{number:,} {what}" for what, number in counts.items() if number or what == "restored")
        screen.say(safe_line(f"{path_as_text(done.path)}: {listed} in {time.monotonic() - began:.1f} s"))
    if done.saved:
        screen.note(safe_line(f"The old files are stored as {done.saved}, until you remove them with 'capsa rm -r'."))
    return _conclude(done, screen)


def _describe_prediction(plan: RestoreSummary, *, deletes: bool) -> str:
    deleted = f", {len(plan.extra):,} deleted" if deletes and plan.extra else ""
    failed = f", {plan.failed:,} would fail" if plan.failed else ""
    return f"{plan.would_restore:,} would be restored, {plan.unchanged:,} unchanged{deleted}{failed}"


async def _dismiss(options: Namespace, screen: Screen) -> Exit:
    if options.dry_run:
        raise UsageError("--dismiss has no dry run.", "'capsa status' names the unfinished restores.")
    async with connect_command(options, keys=True) as connection:
        for path in map(path_as_text, await dismiss_restore(connection, options.stored)):
            screen.document({"path": path, "dismissed": True})
            screen.say(
                safe_line(f"The restore to {path} is abandoned. The files that it has already written are kept.")
            )
    return Exit.DONE


async def _write_tar(what: ArchiveArguments, options: Namespace, screen: Screen) -> Exit:
    for name in (one for one in _NOT_FOR_TAR if getattr(options, one, False)):
        raise UsageError(f"--{name.replace('_', '-')} cannot be combined with a tar stream.", "Leave it out.")
    if is_terminal(sys.stdout):
        raise UsageError("A tar stream is not written to a terminal.", "Redirect it to a file, or use a pipe.")
    async with connect_command(options, keys=True, members=True) as connection:
        with Progress(screen, "restore") as progress, closing(open_stdout()) as out:
            files = FolderReport(screen, each=False)

            async def begin(plan: RestoreSummary) -> None:
                _show(plan, await _describe_origin(connection, plan), options, screen)
                progress.set(0, plan.size, 0)

            done = await restore_as_tar(
                connection, options.stored, out, what, begin=begin, report=files.add, progress=progress
            )
    files.warn_of_unrestored()
    return _conclude(done, screen)


def _conclude(done: RestoreSummary, screen: Screen) -> Exit:
    for warning in done.warnings:
        screen.warn(warning)
    if done.readable:
        screen.warn(describe_readable(done.key, done.readable).text)
    return Exit.DONE if done.complete else Exit.FAILED


class OfflineHolderReport:
    """Prints notices while a restore prefetches blocks or waits, because computers with needed data are offline."""

    def __init__(self, connection: CommandContext, screen: Screen) -> None:
        self._gaps = connection.link.gaps
        self._screen = screen
        self._named: Sequence[str] = ()
        self._explained = set[bool]()

    def prefetching(self, folder: Path, everything: bool) -> None:
        """Explain once why blocks are downloaded while no file is written."""
        if everything not in self._explained:
            self._explained.add(everything)
            why = "A part of the catalog is" if everything else "Some blocks are"
            what = "all your reachable data" if everything else "the other blocks"
            self._screen.note(safe_line(f"{why} offline. Fetching {what} into {path_as_text(str(folder))}."))

    def waiting(self, names: Sequence[str]) -> None:
        """Print the names of the offline computers that the restore is waiting for, whenever that list changes."""
        if not names:
            # Only the data that is still unreadable after this wait decides the exit status.
            self._gaps.forget()
        elif names != self._named:
            self._named = names
            self._screen.document({"waiting_for": names})
            self._screen.note(safe_line(f"Waiting for {join(names)}. Ctrl-C stops, and keeps the progress."))


async def _describe_origin(connection: CommandContext, plan: RestoreSummary) -> str:
    """Return a phrase that names the computer which made the snapshot; empty if this computer made it.

    The name matters because both computers may have a folder at the same path.
    """
    if plan.snapshot is None or (device := plan.snapshot.device) == format_id(connection.home.node):
        return ""
    return f", made on another computer, {(await names_of_devices(connection)).get(device) or device[:ID_SHOWN]}"


def _show(plan: RestoreSummary, maker: str, options: Namespace, screen: Screen) -> None:
    """Print a restore plan: the chosen snapshot, any warnings, and the local files to be overwritten or deleted."""
    source = (
        f"the snapshot{name_snapshot(plan.snapshot)}{maker}"
        if plan.snapshot
        else "then"
        if options.at
        else "what is stored now"
    )
    screen.note(safe_line(f"{plan.key}: {count_of(plan.files, 'file')}, {show_size(plan.size)}, as of {source}."))
    notes = []
    if plan.newer and plan.continued:
        screen.warn(
            "This continues an unfinished restore, and ignores the backups that were made since. To restore the "
            f"snapshot{name_snapshot(plan.newer)} instead, add --at {plan.newer.id[:ID_SHOWN]}"
        )
    elif plan.newer:
        why = "cannot be read" if plan.newer.unreadable else "does not have it"
        screen.warn(f"{plan.key} is from an earlier backup: the newer snapshot{name_snapshot(plan.newer)} {why}.")
    for one in plan.diverged:
        screen.warn(describe_diverged(plan.key, one).text)
    if plan.left_out:
        screen.warn(describe_left_out(plan.left_out, plan.left_out_count))
    if plan.later:
        notes.append(f"This includes {count_of(plan.later, 'file')} that the watched folder stored since.")
    if plan.keeps_destination and options.output and not options.include:
        notes.append(f"{path_as_text(plan.path)} exists already, and keeps its own owner and permissions.")
    if plan.unasked:
        notes.append(describe_unasked(plan.unasked))
    for one in plan.pinned[-_NAMED_MAX:]:
        pinned = f"The snapshot{name_snapshot(one)} is pinned, because many files were removed or changed after it."
        notes.append(f"{pinned} To restore that one, add --at {one.id[:ID_SHOWN]}")
    for note in notes:
        screen.note(safe_line(note))
    note_covered(plan.key, plan.covered, screen)
    for flaw in describe_flaws(plan.unread, plan.changing):
        screen.warn(flaw)
    for pattern in plan.unmatched:
        screen.warn(f"The pattern {pattern!r} matches nothing: check how it is written.")
    most = None if options.dry_run else _NAMED_MAX
    for path in map(path_as_text, plan.more_open[:most]):
        screen.warn(f"The existing folder {path} keeps its permissions, which admit more users than the backup's.")
    # Without --overwrite, each differing file is reported later, as a failure.
    if options.overwrite:
        _list_files([_local_path(plan, one) for one in plan.different], "to overwrite", most, screen.note)
    what, say = ("to delete", screen.note) if options.delete else ("extra (--delete removes)", screen.warn)
    _list_files([*map(path_as_text, plan.extra)], what, most, say)


def _local_path(plan: RestoreSummary, stored_path: str) -> str:
    """Return where a stored file is restored to, as text."""
    relative = stored_path.removeprefix(plan.key).removeprefix(SEPARATOR)
    return path_as_text(str(Path(plan.path, relative)))


def _list_files(names: Sequence[str], what: str, most: int | None, say: Callable[[str], None]) -> None:
    if names:
        say(f"{count_of(len(names), 'file')} {what}:")
        for place, name in enumerate(named := names[:most], start=1):
            say(f"  {safe_line(name)}{and_more(len(names) - place) if place == len(named) else ''}")


async def _ask(connection: CommandContext, plan: RestoreSummary, options: Namespace) -> None:
    replaced, deleted = len(plan.different) * options.overwrite, len(plan.extra) * options.delete
    if options.yes or options.dry_run or not (replaced or deleted):
        return
    fate = "They are lost then" if options.no_backup else "They are backed up first"
    doubt = ", although a pattern matches nothing" if deleted and plan.unmatched else ""
    question = f"Overwrite {count_of(replaced, 'file')} and delete {deleted:,}{doubt}? {fate}. [y/N] "
    if not can_prompt() or not await ask_whether(question, connection.workers, instead="Give --yes."):
        raise RefusedError("Nothing was restored, overwritten or deleted.", "Answer y at a terminal, or give --yes.")
