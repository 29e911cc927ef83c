"""`capsa put`: store files, folders or the data from stdin.

A file whose content is already stored is reported as `unchanged`. If its modification time or permissions differ, it is
also reported as `metadata_changed`, and `--new-version` stores that change. The exit status is 7 if different content
is refused, or if `--snapshot` finds that a folder has become empty. It is 1 if the program of `--stdin-from` fails.
Reading stdin needs `--as`.

JSON: a line for each file, with `key, cap, size, blocks, new_bytes, unchanged, copies, retain_until` (or null) and
`seconds`. [Folders](folders.md#output-and-exit-codes) lists the other kinds of lines.
"""

from __future__ import annotations

import asyncio
from argparse import REMAINDER, ArgumentParser, Namespace
from collections.abc import Callable, Coroutine
from contextlib import nullcontext, suppress
from dataclasses import replace as with_keys
from functools import partial
from typing import Final

from msgspec.structs import replace

from capsa.api.backup.jobs.status import announce_watch
from capsa.api.backup.settled import SettledSources, check_folder
from capsa.api.copies.outlook import ask_outlook
from capsa.api.files.after_put import finish_put
from capsa.api.files.put import PutOptions, put_sources
from capsa.api.files.sources import InputStream, PutSources, is_folder, make_sources
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import find_source_folder, normalize_typed_path, record_source_folder
from capsa.api.keystore.unlock import ask_unlocked_seconds, must_borrow_keys, unlock_with
from capsa.api.pipes import CommandOutput, Stdin
from capsa.api.results import FailedFile, StoredFile
from capsa.api.runtime import SystemClock
from capsa.api.schedule.changes import follow
from capsa.core.backup.settings import BackupSettings
from capsa.core.copies.redundancy import Redundancy
from capsa.core.files.mirror import MirrorLimit, parse_mirror_limit
from capsa.core.files.names import typed_new_path
from capsa.core.members.statements import COPIES_MAX
from capsa.core.schedule import REREAD_S, describe_slower
from capsa.core.snapshots.moments import parse_retention
from capsa.core.text.quantities import means_minutes
from capsa.errors import CapsaError, UsageError
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.homes import home_from_environment, home_root
from capsa.frontends.cli.inputs import STDIN, whole_number
from capsa.frontends.cli.line_buffer import buffered_output
from capsa.frontends.cli.options import TakesCommand, add_passphrase_options
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.reports import PutReport, warn_if_lowered
from capsa.frontends.cli.start import connect_command, wait_out_outages
from capsa.platform.machine.paths import in_disk_case
from capsa.runtime import loop_time

EXPLANATION: Final = (
    "Use 'capsa backup' for backups with snapshots and schedules; this command stores individual files and folders. "
    "If the stored path already has the same content, only missing copies are sent. Different content is refused "
    "unless you give --new-version. If the command is interrupted, run it again, and it continues where it stopped. A "
    "higher --copies than before adds copies; a lower one changes nothing.\n\n"
    "The stored paths of a folder's files begin with the folder's name, unless the folder is given as '.'. Symbolic "
    "links are stored as links, and empty folders are kept. Sockets, devices and kernel file systems such as /proc "
    "are skipped and reported. Files that match --exclude or a pattern in .capsaignore (with the syntax of "
    ".gitignore) are excluded. A file whose size, times and inode are unchanged is read again only with --reread, "
    "or if its file system has no change times, as with FAT and sshfs. A "
    "file that fails does not stop the others.\n\n"
    "With -r and --new-version, a file that has become a folder, or a folder that has become a file, is stored in its "
    "new form. The old file or folder is moved to the bin, as with 'capsa rm'.\n\n"
    "Data from stdin is stored even if the command that wrote it failed. --stdin-from avoids this: capsa runs the "
    "command itself, and stores nothing unless it exits with status 0. Everything after the option is the command and "
    "its arguments, which run without a shell. To use a shell, write --stdin-from sh -c '…'.\n\n"
    "--retain takes a duration (12h, 30d or 10y, where a year has 365 days) or a day (2036-01-31). Until then, nobody "
    "can remove the file, not even you. Repeating the command can only extend the retention period, and an extension "
    "of less than 1% is ignored. An interrupted command can leave blocks behind that are retained until that day.\n\n"
    "--mirror also removes stored files that no longer exist in the local folders, as 'capsa rm' does. It removes "
    "only files that this computer stored from the same folder, and never files that are excluded, skipped, "
    "unreadable, or on a disk that is not mounted. A snapshot is created first. If more than five files and more than "
    "a tenth of a folder would be removed, nothing is removed, and the exit status is 7. --mirror implies "
    "--new-version.\n\n"
    "--watch implies -r and --new-version, and removes nothing. Each file is stored a few seconds after its last "
    "change. With 'capsa backup --watch', the node does this in the background.\n\n"
    "Exit status 4 means that the file is stored, but has fewer copies than requested. The node makes the missing "
    "copies, and 'capsa wait' waits for them. With --no-wait, the command exits before another node has a copy. If "
    "this computer is lost before then, the file is lost too."
)
EXAMPLES: Final = (
    ("capsa put sea.jpg", "store a file under its own name"),
    ("capsa put -r photos", "store a folder with all its files, such as photos/2024/sea.jpg"),
    (
        "capsa put --as backups/shop.sql --stdin-from pg_dump shop",
        "store the output of a command, if it succeeds",
    ),
    ("capsa put - --as notes.txt < draft.txt", "store the data from stdin under this name"),
    ("capsa put -r --exclude '*.tmp' --dry-run .", "show what would be stored from the current folder"),
    ("capsa put sea.jpg --new-version", "store a changed file, and keep the earlier version"),
    ("capsa put --watch photos", "store a folder, and keep storing its changes until you press Ctrl-C"),
    ("capsa put -r --mirror photos", "store a folder, and remove the stored files that were deleted from it"),
    ("capsa put -r --retain 10y ledgers", "store a folder that cannot be removed for ten years"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("paths", nargs="+", metavar="PATH", help="files, or folders with -r; '-' reads stdin")
    parser.add_argument(
        "--as",
        "--key",
        dest="key",
        metavar="STORED_PATH",
        help="store one file under this path; with -r, under this prefix",
    )
    parser.add_argument("--recursive", "-r", action="store_true", help="store folders with all their contents")
    parser.add_argument(
        "--stdin-from",
        action=TakesCommand,
        nargs=REMAINDER,
        metavar="PROGRAM",
        help="store the output of a program if it succeeds; give this option last, followed by the arguments",
    )
    parser.add_argument(
        "--exclude", action="append", metavar="PATTERN", help="exclude matching files; the syntax is that of .gitignore"
    )
    parser.add_argument("--one-file-system", action="store_true", help="do not descend into other file systems")
    parser.add_argument("--dry-run", action="store_true", help="show what would be stored, without storing anything")
    parser.add_argument("--copies", metavar="N", help="number of copies on other nodes (default: see 'capsa copies')")
    parser.add_argument(
        "--private", action="store_true", help="encrypt each file with a key of its own, which disables deduplication"
    )
    parser.add_argument(
        "--new-version", action="store_true", help="add a version if the stored file has different content"
    )
    parser.add_argument(
        "--no-wait", action="store_true", help="exit once the data is stored locally; the node makes the copies"
    )
    parser.add_argument("--reread", action="store_true", help="read all files, even those that look unchanged")
    parser.add_argument("--snapshot", action="store_true", help="create a snapshot of the stored folders")
    parser.add_argument("--mirror", action="store_true", help="remove stored files that no longer exist in the folders")
    parser.add_argument(
        "--mirror-max", metavar="N", help="let --mirror remove up to N files of a folder, or a share such as 30%%"
    )
    parser.add_argument(
        "--watch", action="store_true", help="keep storing changes in the folders until you press Ctrl-C"
    )
    parser.add_argument("--retain", metavar="TIME", help="prevent removal for this long, or until this day")
    add_passphrase_options(parser)


def main(options: Namespace, screen: Screen) -> Coroutine[None, None, Exit]:
    """Validate the options, and return a coroutine that stores the files. A failed file does not stop the others."""
    if options.watch:
        if options.dry_run or options.stdin_from or not all(map(is_folder, options.paths)):
            raise UsageError("--watch stores folders.", "Give folders, and neither --dry-run nor --stdin-from.")
        options.recursive = True
    mirror = _mirror_limit(options)
    copies = None if options.copies is None else whole_number(options.copies, "--copies")
    if copies is not None and copies > COPIES_MAX:
        raise UsageError(f"--copies takes at most {COPIES_MAX}.", "Give a smaller number.")
    until, slack = (0, 0) if options.retain is None else parse_retention(options.retain, SystemClock().now())
    if options.retain is not None and means_minutes(options.retain):
        screen.note(f"--retain {options.retain} means minutes: write mo for months.")
    how = PutOptions(
        copies,
        private=options.private or None,
        new_version=options.new_version or options.mirror,
        wait=not options.no_wait,
        reread=options.reread,
        retain_until=until,
        retain_slack=slack,
    )
    if STDIN in options.paths:
        # Imported lazily, because few puts need it.
        from capsa.frontends.cli.outlets import check_binary_pipe

        check_binary_pipe(0, "--stdin-from")
    if options.watch:
        return _watch(options, _sources(options), replace(how, new_version=True), screen)
    return _put(options, _sources(options), how, mirror, screen)


def _mirror_limit(options: Namespace) -> MirrorLimit | None:
    """Return the limit on how many stored files `--mirror` may remove, or None without `--mirror`."""
    if options.watch and (options.mirror or options.snapshot):
        raise UsageError("--watch only stores.", "'capsa backup --watch' makes snapshots, and follows deletions.")
    if options.mirror_max is not None and not options.mirror:
        raise UsageError("--mirror-max is for --mirror.", "Add --mirror.")
    if not options.mirror:
        return None
    return MirrorLimit() if options.mirror_max is None else parse_mirror_limit(options.mirror_max)


def _sources(options: Namespace) -> PutSources:
    """Return the local files and streams to store, with their stored paths; raise `UsageError` for invalid options."""
    paths, stored_path = options.paths, options.key
    # The file system would treat an empty path as the current folder.
    if "" in paths:
        raise UsageError("A path is empty.", "Write . for the current folder.")
    if stored_path is not None and len(paths) > 1:
        raise UsageError("--as is for one file or folder, but several were given.", "Put them one at a time.")
    if stored_path is None and (STDIN in paths or options.stdin_from):
        raise UsageError("Data from stdin or from a command needs a name.", "Give the name with --as.")
    if not options.recursive:
        for name in ("exclude", "one_file_system", "mirror", "snapshot"):
            if getattr(options, name):
                raise UsageError(f"--{name.replace('_', '-')} is for folders.", "Add -r.")
        for path in paths:
            if path != STDIN and is_folder(path):
                raise UsageError(f"{path} is a folder.", "Add -r to store it with everything in it.")
    streams: list[Callable[[], InputStream]] = (
        [partial(CommandOutput, options.stdin_from)] if options.stdin_from else []
    )
    return make_sources(
        [in_disk_case(path) for path in paths if path != STDIN],
        None if stored_path is None else typed_new_path(stored_path, folder=options.recursive),
        homes=[home_root(options), home_from_environment()],
        exclude=options.exclude or (),
        one_file_system=options.one_file_system,
        streams=[*streams, Stdin] if STDIN in paths else streams,
        snapshot=options.snapshot,
    )


async def _put(
    options: Namespace, sources: PutSources, how: PutOptions, mirror: MirrorLimit | None, screen: Screen
) -> Exit:
    async with connect_command(options, keys=True, members=True) as connection, buffered_output(screen):
        await _note_folders(connection, options, sources, screen)
        report = await _put_once(connection, options, sources, how, screen)
        try:
            async for result in finish_put(
                connection, sources, snapshot=options.snapshot, mirror=mirror, dry_run=options.dry_run
            ):
                report.add_afterwards(result)
        finally:
            report.print_summary()
        for warning in sources.exclusions.warnings:
            screen.warn(warning)
        for notice in sources.rereads.notices:
            screen.note(one_line(notice))
        for pattern in sources.exclusions.idle:
            screen.note(f"--exclude {pattern!r} matched nothing: check how it is written.")
    return report.exit


async def _note_folders(connection: CommandContext, options: Namespace, sources: PutSources, screen: Screen) -> None:
    """Record under which name each local folder is stored, so that later commands accept the local path.

    Also warns if storing a folder may change files that were stored from a different folder under the same name.
    """
    for path, stored_path in zip(sources.paths, sources.stored_paths, strict=True):
        if not stored_path or not is_folder(path):
            continue
        if options.new_version or options.mirror or options.snapshot:
            # Imported lazily, because few puts need it.
            from capsa.api.backup.ownership import find_clash

            if clash := await find_clash(connection, path, stored_path):
                screen.note(one_line(f"{clash.message} This put mixes the two; --as NAME keeps them apart."))
        if (
            options.key is None
            and not options.dry_run
            and find_source_folder(connection.home.root, normalize_typed_path(path)) is None
        ):
            record_source_folder(connection.home.root, path, stored_path)


async def _put_once(
    connection: CommandContext, options: Namespace, sources: PutSources, how: PutOptions, screen: Screen
) -> PutReport:
    facts, dry_run = connection.facts, options.dry_run
    warn_if_lowered(how.copies, facts.copy_rule, screen)
    wanted = Redundancy(facts.copies if how.copies is None else how.copies).wanted
    with Progress(screen, "put", sources.size) as progress:
        report = PutReport(
            screen,
            await ask_outlook(connection),
            many=options.recursive,
            dry_run=dry_run,
            wait=how.wait,
            retain_until=how.retain_until,
        )
        wait_out_outages(connection, screen)
        async with nullcontext() if dry_run else progress.watching(connection, wanted=wanted):
            async for result in put_sources(
                connection, sources, how, dry_run=dry_run, progress=progress, begin=progress.begin
            ):
                if isinstance(result, StoredFile | FailedFile):
                    progress.end()
                report.add(result)
    return report


async def _watch(options: Namespace, sources: PutSources, how: PutOptions, screen: Screen) -> Exit:
    """Store the folders again whenever they change, until Ctrl-C."""
    away: set[str] = set()

    def is_there(folder: str) -> bool:
        """Whether a watched folder is readable. An unreadable folder is reported once, and does not stop the others."""
        try:
            check_folder(folder)
        except CapsaError as error:
            if folder not in away:
                screen.complain(error)
            away.add(folder)
            note(folder, problem=error.message)
            return False
        away.discard(folder)
        return True

    def slow(folder: str, reason: str) -> None:
        note(folder, reason)
        screen.note(one_line(f"{folder}: {describe_slower(reason) if reason else 'changes are stored at once again'}."))

    def fail(error: CapsaError) -> None:
        for folder in set(sources.paths) - away:
            note(folder, problem=error.message)
        screen.complain(error)

    reread_at = 0.0

    async def put(quiet_s: float) -> bool:
        nonlocal reread_at
        there = [folder for folder in sources.paths if is_there(folder)]
        if not there:
            return False
        settled = SettledSources.of(
            replace(sources, paths=there), clock=connection.clock, quiet_s=quiet_s, rereads=loop_time() >= reread_at
        )
        opened = await unlock_with(None)(connection.home, connection.link) if lent else connection.opened
        report = await _put_once(with_keys(connection, opened=opened), options, settled, how, screen)
        if settled.rereads.systems:
            for notice in () if reread_at else settled.rereads.notices:
                screen.note(one_line(notice))
            reread_at = loop_time() + REREAD_S
        for folder in there:
            note(folder, problem="")
        if report.has_news:
            report.print_summary()
            screen.flush()
        return bool(settled.busy)

    rules = [
        BackupSettings(
            path, "", exclude=tuple(sources.exclusions.resolved_patterns(path)), one_file_system=sources.one_file_system
        )
        for path in sources.paths
    ]
    with suppress(asyncio.CancelledError):
        async with connect_command(options, keys=True, members=True) as connection:
            # Keys that are unlocked in the node are requested again for each run, so that 'capsa lock' takes effect.
            lent = (
                must_borrow_keys(connection.home, options.passphrase_file)
                and await ask_unlocked_seconds(connection.link) > 0
            )
            screen.note(f"Storing what changes in {', '.join(map(one_line, sources.paths))}, until Ctrl-C.")
            with announce_watch(connection.home.root, sources.paths) as note:
                await follow(rules, connection.home.root, put, fail, slow)
    return Exit.DONE
