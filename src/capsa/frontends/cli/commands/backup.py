"""`capsa backup`: back up folders, now or on a schedule.

If a folder has a schedule, the options of that schedule apply unless you give others. See also [Backup and
restore](backups.md).

Exit statuses:

- 0: Everything is stored, with all its copies.
- 4: Everything is stored, but some copies are still missing.
- 1: The snapshot is partial, because a file could not be read.
- 1: A [cloud placeholder](systems.md#cloud-placeholders) is not backed up, and you have not acknowledged that.
- 1: An [attribute](folders.md#attributes) is too large or unreadable, and you have not acknowledged that.
- 1: One of several folders failed, or the target of `--to` could not be updated.
- 7: The folder was [refused](backups.md#what-a-backup-guards-against), for example because it has become empty.
- 9: You asked for a schedule, but the node would find the keys locked.

JSON: first a line for each file that was skipped or failed, [as for `put -r`](folders.md#output-and-exit-codes). Then,
for each folder, `snapshot{…}` with the fields of [`snapshot`](#snapshot), and `backup{…}` with these fields:

- `key`, `folder`: The stored path and the local path.
- `new`, `changed`, `gone`: The numbers of files that were added, changed and deleted since the previous snapshot.
- `changes`: With `--verbose`: maps each of those stored paths to `new`, `changed` or `gone`.
- `files`, `stored`: The number of all files, and of the files that got a new version.
- `size`: The bytes of all files, before compression and deduplication.
- `sent`, `remote`: The bytes that this run stored, and the bytes that are only on other computers.
- `placeholders`, `not_backed_up`, `unacknowledged`: The number of [cloud placeholders](systems.md#cloud-placeholders),
  the stored paths of those that are not backed up, and how many of those paths you have not acknowledged.
- `failed`, `failure`: The number of files that failed, and the reason for the first one.
- `dropped_attributes`: Maps each stored path to the names of its attributes that were not stored, unless you have
  acknowledged them.
- `busy`, `changing[]`: The number and the paths of the files that changed while they were read.
- `copies`, `holders[]`: The copies of the file that has the fewest, and the computers that hold them.
- `full[]`: The computers that have no space for the missing copies.
- `away[]`: Disks inside the folder that are not mounted.
- `unmatched[]`: Exclude patterns that matched nothing.
- `pinned`: The previous snapshot, if it was pinned because of a mass change.
- `forgotten`: The number of snapshots that the keep rules forgot.
- `would_forget[]`: With `--dry-run`, the ids of the snapshots that the keep rules would forget. The backup forgets
  fewer if its snapshot lacks copies, or if it pins the previous one.
- `local_copy`, `local_copy_waits`: Whether the backup is meant to keep a local copy; whether an unwanted one stays
  until the other copies are verified.
- `left_undone`: Why deleted files are still listed, or what else failed at the end of the backup.
- `schedule`: The schedule, if you asked for one.
- `repaired`: Whether the run repaired earlier snapshots or renewed claims.
- `late`: A [late backup](recovery.md#late-backups) of the computer that this computer replaces.
- `targets[]`, `target`: The result for each target, in the form of `update` of [`target`](#target); the id of the
  target of `--to`.
- `alone`: Whether the network has no other node.
- `reread[]`: A stored path on each file system whose files were all read, because it has no change times.
- `warnings[]`: Warnings, as text.

JSON of `--list`: `key, folder, schedule, stopped, keep, last, due, problem`
"""

from __future__ import annotations

import time
from argparse import REMAINDER, SUPPRESS, ArgumentParser, Namespace
from collections.abc import Collection, Sequence
from contextlib import nullcontext
from typing import Any, Final, cast

from msgspec.structs import asdict, replace

from capsa.advice import Advice, advise, at_terminal
from capsa.api.backup.arguments import BackupArguments
from capsa.api.backup.command import backup
from capsa.api.backup.jobs.editing import continue_backup, read_schedules, stop_backup
from capsa.api.backup.jobs.listing import list_backups
from capsa.api.backup.jobs.retention import RetentionPreview
from capsa.api.backup.jobs.status import kept_folders
from capsa.api.backup.request import BackupSummary
from capsa.api.backup.sources import ExcludedFileError, ExcludeFiles
from capsa.api.copies.outlook import CopyOutlook, ask_outlook
from capsa.api.files.put_run import PlannedFile, PutResult, StoredDetails
from capsa.api.home.connection import CommandContext
from capsa.api.results import Copies, FailedFile, StoredFile
from capsa.api.snapshots.file_warnings import DOWNLOAD_REMEDY
from capsa.api.targets.tasks import AddedTarget
from capsa.core.backup.records import FolderRecord, describe_schedule
from capsa.core.backup.settings import LOCAL_COPY
from capsa.core.files.names import last_part
from capsa.core.snapshots.rules import describe_rules
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.target_kinds import FORMS
from capsa.core.text.quantities import count_of, join, show_size
from capsa.core.text.times import show_deadline, show_moment
from capsa.errors import CapsaError, NoSpaceError, UsageError
from capsa.frontends.cli.commands.forget import add_rules, rules_of
from capsa.frontends.cli.commands.resume import show_resumption
from capsa.frontends.cli.commands.snapshots import snapshot_as_json
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.inputs import whole_number
from capsa.frontends.cli.options import TakesCommand, add_passphrase_options
from capsa.frontends.cli.output import Screen, and_more, describe, path_as_text, safe_line
from capsa.frontends.cli.point_in_time import name_snapshot
from capsa.frontends.cli.reports import PutReport, warn_if_lowered
from capsa.frontends.cli.schedule.dialogue import ScheduleDialogue, scheduling
from capsa.frontends.cli.space import show_shortages, show_space_of_backup
from capsa.frontends.cli.start import wait_out_outages
from capsa.frontends.cli.targets import add_bucket_options, show_added, show_updates
from capsa.frontends.cli.versions import show_copies
from capsa.platform.limits import share_one_heap
from capsa.platform.processes import shell_command

EXPLANATION: Final = (
    "Backups are incremental: capsa stores only new and changed files, with their owners, permissions and extended "
    "attributes, and creates one snapshot of the whole folder. Without FOLDER, all scheduled backups run now. The "
    "exit status is 0 if everything is stored with all its copies, 4 if some copies are still missing, and 1 if a "
    "file could not be read, in which case the snapshot is marked as partial. The status is also 1 if an extended "
    "attribute is too large or unreadable, until you run 'capsa acknowledge --attributes'. A file that keeps changing "
    "is stored as it was read, and is reported.\n\n"
    "--to names a target: a disk, a network share or an S3 bucket that receives a complete copy of all files of this "
    "computer (see 'capsa help target'). The backup fails if that target is not available. As long as the network has "
    "no other node, an up-to-date target is enough for exit status 0, unless it shares a disk with your files.\n\n"
    "capsa refuses to back up a folder that has become empty or nearly empty, because its disk may not be mounted, "
    "and a single file that has become empty. If "
    "more than a tenth of the files, and more than twenty, were removed or changed, the previous snapshot is pinned: "
    "no keep rule forgets it until you run 'capsa acknowledge'. --acknowledge turns both safeguards off for one "
    "run.\n\n"
    "--daily, --every and --watch also create a schedule, so that the node repeats the backup with the same options. "
    "A new schedule keeps 30 daily, 12 monthly and all yearly snapshots, and 24 hourly ones if --every is less than a "
    "day, unless you give --keep options. At a terminal, capsa asks before these rules forget existing snapshots, and "
    "offers to let the node unlock your keys and to install it as a service.\n\n"
    "--before and --after are shell commands that run for each folder. If the --before command fails, nothing is "
    "stored. The --after command runs whether or not the backup has succeeded, "
    "with CAPSA_EXIT (0, 4 or 1) and CAPSA_SNAPSHOT in its environment. A "
    "pipeline fails if any of its commands fails.\n\n"
    "--stdin-from backs up the output of a command as the file that --as names. It must be the last option. A single "
    "argument is run by the shell; several arguments are run as a program and its arguments. If the command fails or "
    "prints nothing, nothing is stored.\n\n"
    "--time imports the folder as an older snapshot of the backup that --as names. The import changes no current file "
    "and forgets no snapshot. Keep rules later treat the snapshot according to the given date."
)
EXAMPLES: Final = (
    ("capsa backup ~/Documents", "back up a folder now"),
    ("capsa backup ~/Documents --to /media/usb", "back up a folder, and copy this and all later backups to a disk"),
    (
        "capsa backup ~/Documents --daily 03:00 --exclude '*.tmp'",
        "back up a folder now and every night, without temporary files",
    ),
    (
        "capsa backup /srv/shop --every 6h --before 'pg_dump shop -f /srv/shop/db.sql'",
        "back up every six hours, and dump a database before each backup",
    ),
    (
        "capsa backup --as shop.sql --daily 03:00 --stdin-from pg_dump shop",
        "back up a database dump every night without writing it to a file",
    ),
    ("capsa backup --list", "list the scheduled backups"),
    ("capsa backup --stop Documents", "stop a scheduled backup; its snapshots are kept"),
)
_NAMED_MAX: Final = 10


def add_options(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("paths", nargs="*", metavar="FOLDER", help="folders or files to back up (default: all scheduled backups)")
    add("--as", dest="key", metavar="STORED_PATH", help="store the folder under this name")
    add("--to", metavar="TARGET", help=f"also copy all backups to {FORMS}")
    add(
        "--exclude", action="append", metavar="PATTERN", help="exclude matching files; the syntax is that of .gitignore"
    )
    add(
        "--exclude-file",
        action="append",
        metavar="FILE",
        help="exclude files that match the restic patterns in this file",
    )
    add("--exclude-if-present", action="append", metavar="NAME", help="exclude folders that contain this file")
    add("--exclude-larger-than", metavar="SIZE", help="exclude files larger than this, such as 2GB or 500MiB")
    add("--reread", action="store_true", help="read all files, even those that look unchanged")
    add(
        "--reread-weekly",
        action="store_true",
        help="without change times, as on FAT or sshfs, read files that look unchanged only weekly; can miss changes",
    )
    add("--verbose", action="store_true", help="list each new, changed or deleted file")
    add("--time", metavar="TIME", help="import the folder as a snapshot of this time, such as '2024-03-01 22:08'")
    add("--stdin-from", action=TakesCommand, nargs=REMAINDER, metavar="CMD", help="back up the output of a command")
    add("--one-file-system", action="store_true", help="do not descend into other file systems")
    add("--caches", action="store_true", help="include folders that contain a CACHEDIR.TAG")
    add("--download-cloud-files", action="store_true", help="download and back up files that are only in the cloud")
    # This option of restic is accepted only so that an error can explain why capsa lacks it.
    add("--use-fs-snapshot", action="store_true", help=SUPPRESS)
    add("--copies", metavar="N", help="number of copies on other nodes (default: see 'capsa copies')")
    add("--retain", metavar="TIME", help="prevent removal of the backed-up files for this long")
    add(
        "--local-copy",
        choices=LOCAL_COPY,
        help="whether to keep a local copy from now on; auto keeps one unless it would take half of the free space",
    )
    add("--dry-run", action="store_true", help="show what would be stored, without storing anything")
    add("--acknowledge", action="store_true", help="allow an empty folder or a mass change")
    add("--adopt", action="store_true", help="continue the existing backup of this name from this folder")
    add("--daily", metavar="HH:MM", help="schedule the backup every day at this time")
    add("--every", metavar="TIME", help="schedule the backup at this interval, such as 12h")
    add("--watch", action="store_true", help="schedule a backup after every change in the folder")
    add("--before", metavar="CMD", help="run this command before the backup, such as a database dump")
    add("--after", metavar="CMD", help="run this command after the backup, even if it failed")
    add_rules(parser)
    add_bucket_options(parser)
    instead = parser.add_mutually_exclusive_group().add_argument
    instead("--list", action="store_true", help="list the scheduled backups instead of backing up")
    instead("--stop", action="store_true", help="stop the scheduled backup of a folder")
    instead("--resume", action="store_true", help="resume a stopped or paused schedule")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit | None:
    """Back up folders, or list, stop or resume their schedules."""
    # Blocks are allocated on one thread and freed on another, so a heap for each thread would waste memory.
    share_one_heap()
    how = _arguments(options)
    async with scheduling(options, screen) as dialogue:
        connection = dialogue.connection
        if options.list:
            await _list(connection, screen)
            return None
        if options.stop or options.resume:
            await _stop_or_resume(dialogue, options, screen)
            return None
        jobs = read_schedules(connection.home.root)
        folders = [(path, options.key) for path in options.paths]
        if not (folders := folders or [(job.folder, job.key) for job in jobs if not job.stopped]):
            raise UsageError("No folder was given, and none has a schedule.", "Run 'capsa backup FOLDER'.")
        if (options.daily or options.every or options.watch) and not options.dry_run:
            # This is checked first, so that a refusal is not repeated for each folder.
            await dialogue.require_keys()
        return await _back_up_all(dialogue, folders, how, screen)


async def _back_up_all(
    dialogue: ScheduleDialogue,
    sources: Sequence[tuple[str, str | None]],
    how: BackupArguments,
    screen: Screen,
) -> Exit:
    """Back up several sources one after another, and return the worst exit status.

    Each source is a local path and an optional stored path. One of several sources that this command's own options
    exclude is skipped, and does not count as a failure.
    """
    codes, exclude_files = [], ExcludeFiles()
    for path, stored_path in sources:
        try:
            codes.append(await _back_up(dialogue, path, stored_path, how, exclude_files, screen))
        except CapsaError as error:
            if isinstance(error, NoSpaceError) and how.get("local_copy") == "yes":
                error.advice = at_terminal("Free some space, or back up to a target with --local-copy no.")
            elif isinstance(error, NoSpaceError):
                await show_shortages(dialogue.connection, screen, is_disk_full=True)
            if len(sources) == 1:
                raise
            if isinstance(error, ExcludedFileError) and any(name.startswith("exclude") for name in how):
                screen.warn(f"Skipped: {error.message}")
                screen.document({"folder": path_as_text(path), "skipped": "excluded"})
                continue
            screen.complain(error)
            screen.document({"folder": path_as_text(path), "error": describe(error)})
            codes.append(Exit.FAILED)
    if not codes:
        raise CapsaError("Nothing was backed up, because all sources are excluded.", "Check the exclusions.")
    return Exit.FAILED if Exit.FAILED in codes else max(codes)


def _arguments(options: Namespace) -> BackupArguments:
    """Return the options that were given; `UsageError` if they make no sense together."""
    if options.use_fs_snapshot:
        raise UsageError(
            "capsa does not use shadow copies (VSS).", "Close the programs that lock files, with --before."
        )
    # An option becomes the argument of the same name. argparse reports a missing option as None or False.
    given = {name: getattr(options, name, None) for name in BackupArguments.__annotations__ if name != "stdin_from"}
    how: dict[str, Any] = {name: value for name, value in given.items() if value is not None and value is not False}
    if options.copies is not None:
        how["copies"] = whole_number(options.copies, "--copies")
    if keep := rules_of(options):
        how["keep"] = keep
    if words := options.stdin_from:
        how["stdin_from"] = _command_of(words)
        if options.key is None:
            raise UsageError("The output of a command needs a name.", "Give it with --as, before --stdin-from.")
        options.paths = [f"./{last_part(options.key.rstrip('/'))}"]
    if (options.list or options.stop or options.resume) and (how or options.key or options.list == bool(options.paths)):
        raise UsageError("--stop and --resume take folders, --list takes none, and neither takes other options.")
    if options.key is not None and len(options.paths) != 1:
        raise UsageError("--as is for one folder.", "Back them up one at a time.")
    if not options.paths and how.keys() - {"dry_run", "reread", "verbose", "to", "endpoint", "region", "credentials"}:
        raise UsageError("These options need a folder.", "Name one, or leave them out to back up all as scheduled.")
    return cast(BackupArguments, how)


def _command_of(words: list[str]) -> str:
    """Join the arguments that follow `--stdin-from` into one shell command."""
    for word in words[1:]:
        if word.partition("=")[0] in ("--as", "--daily", "--every", "--dry-run") or word.startswith("--keep-"):
            hint = "Write --stdin-from last. If the option is the command's own, quote the whole command as one word."
            raise UsageError(f"{word} would be passed to the command of --stdin-from.", hint)
    return words[0] if len(words) == 1 else shell_command(words)


async def _back_up(
    dialogue: ScheduleDialogue,
    path: str,
    stored_path: str | None,
    how: BackupArguments,
    exclude_files: ExcludeFiles,
    screen: Screen,
) -> Exit:
    connection = dialogue.connection
    began, dry_run, copied = time.monotonic(), how.get("dry_run", False), 0
    has_new_target, shown_warnings = False, set[str]()
    retained, retained_until = 0, 0.0
    warn_if_lowered(how.get("copies"), connection.facts.copy_rule, screen)
    with Progress(screen, "backup") as progress:
        files = PutReport(screen, await ask_outlook(connection), many=True, dry_run=dry_run)

        def report(result: PutResult) -> None:
            nonlocal retained, retained_until
            if isinstance(result, StoredFile) and result.retain_until and not result.unchanged:
                retained += 1
                retained_until = max(retained_until, result.retain_until.timestamp())
            if isinstance(result, StoredFile | FailedFile):
                progress.end()
            if isinstance(result, StoredDetails) and result.redated:
                screen.warn(f"{result.key}: its time cannot be stored; the nearest possible time is used.")
            if not isinstance(result, StoredFile) and not (
                isinstance(result, PlannedFile) and result.what == "unchanged"
            ):
                files.add(result)

        def copy(size: int) -> None:
            nonlocal copied
            progress.begin(f"{show_size(copied := copied + size)} copied to targets")
            progress(0)

        def add_target(added: AddedTarget) -> None:
            nonlocal has_new_target
            has_new_target = added.new
            show_added(added, screen)
            shown_warnings.update(added.warnings)

        def explain(notice: Advice) -> None:
            if notice.text not in shown_warnings:
                shown_warnings.add(notice.text)
                with progress.hidden():
                    screen.warn(notice.text)

        def wait(name: str) -> None:
            screen.note(safe_line(f"Waiting for the running backup or restore of {name}."))

        async def prepare(preview: RetentionPreview) -> bool | None:
            nonlocal began
            with progress.hidden():
                may_forget = await dialogue.prepare(preview)
            if may_forget is not None:
                shown_warnings.add(preview.warning)
            # The time that the user took to answer does not count towards the backup's duration.
            began = time.monotonic()
            return may_forget

        wanted = how.get("copies", connection.facts.copies) + 1
        wait_out_outages(connection, screen)
        async with nullcontext() if dry_run else progress.watching(connection, wanted=wanted):
            done = await backup(
                connection,
                path,
                stored_path,
                how,
                report=report,
                progress=progress,
                begin=progress.begin,
                on_busy=wait,
                on_target=add_target,
                on_copying=copy,
                on_notice=explain,
                exclude_files=exclude_files,
                before_scheduling=prepare,
            )
    for name, what in done.changes.items():
        screen.result(safe_line(f"{name}: {what}"))
    for name in done.changing:
        screen.warn(f"{name} changed while it was read. It is stored as it was read, which may be inconsistent.")
    _show_not_backed_up(done, screen, verbose=how.get("verbose", False))
    for warning in done.warnings:
        if warning not in shown_warnings:
            screen.warn(warning)
    for note in _notes(connection, done, how.get("exclude", ())):
        screen.note(safe_line(note))
    for line in _summary(connection, done, await ask_outlook(connection), time.monotonic() - began, dry_run=dry_run):
        screen.say(safe_line(line))
    if retained:
        versions = count_of(retained, "new version is", "new versions are")
        screen.say(f"{versions} retained until {show_deadline(retained_until)}.")
    show_updates(done.targets, [done.target], screen)
    await show_space_of_backup(connection, done, screen, has_new_target=has_new_target)
    made, pinned, late = (one and snapshot_as_json(one) for one in (done.snapshot, done.pinned, done.late))
    left_out = ("snapshot", "remote_copies", "has_enough_targets", "has_leftovers")
    facts = {name: value for name, value in asdict(done).items() if name not in left_out}
    screen.document({"backup": facts | {"folder": path_as_text(done.folder), "pinned": pinned, "late": late}})
    if made:
        screen.document({"snapshot": made})
    return Exit(done.exit_code)


def _show_not_backed_up(done: BackupSummary, screen: Screen, *, verbose: bool) -> None:
    named = done.not_backed_up if verbose else done.not_backed_up[:_NAMED_MAX]
    for name in named:
        screen.warn(f"{name} is only in the cloud, and its present content is not backed up.")
    if more := len(done.not_backed_up) - len(named):
        screen.warn(f"The same is true of {more:,} more; --verbose lists them all.")


def _summary(
    connection: CommandContext, done: BackupSummary, outlook: CopyOutlook, seconds: float, *, dry_run: bool
) -> list[str]:
    counts = f"{done.new:,} new, {done.changed:,} changed, {done.gone:,} gone" + f", {done.failed:,} failed" * bool(
        done.failed
    )
    counts += f", {len(done.not_backed_up):,} not backed up" * bool(done.not_backed_up)
    counts += f", {len(done.dropped_attributes):,} without some attributes" * bool(done.dropped_attributes)
    if dry_run or done.snapshot is None:
        return [f"{done.key}: {counts}; up to {show_size(done.sent)} would be stored"]
    made = done.snapshot
    kind = "Partial snapshot" if made.partial else "Imported snapshot" if made.imported else "Snapshot"
    copies = done.remote_copies
    verb = "sent" if outlook.others and copies and copies.durable > copies.offline else "stored"
    lines = [
        f"{done.key}: {counts}; {show_size(done.sent)} {verb} in {seconds:.1f} s",
        f"{kind} {made.id[:ID_SHOWN]}: "
        f"{count_of(made.files, 'file')}, {show_size(made.size)}"
        + (f"; {count_of(done.forgotten, 'older one')} forgotten" if done.forgotten else ""),
    ]
    if not (outlook.others or done.targets):
        lines.append("Stored on this computer only. Add a destination with '--to DISK' or 'capsa invite'.")
    elif outlook.has_only_same_disk and not outlook.others and done.exit_code == Exit.FEWER_COPIES:
        lines.append(outlook.advise_without_members().text)
    elif copies and outlook.others:
        explain = outlook.explain_for_snapshot if copies.complete else outlook.explain
        rest = f"; {explain(copies.wanted)}" if done.exit_code == Exit.FEWER_COPIES else ""
        rest = f"; no space for more at {join(done.full)}, see 'capsa status'" if done.full else rest
        lines.append(f"{_show_places(copies, done.holders, here=not done.remote)}{rest}")
    if done.remote:
        where = "other computers" if outlook.others else "targets"
        lines.append(f"No local copy: {show_size(done.remote)} are only in the folder and on {where}.")
        if done.sent and not outlook.others and not any(one.state == "current" for one in done.targets):
            lines.append("Until a target's update has finished, only this computer can restore the newest files.")
    if done.schedule:
        [job] = [job for job in read_schedules(connection.home.root) if job.key == done.key]
        keeps = f", and keeps {describe_rules(job.forget)}" if job.forget else ""
        subject = "The node backs it up" if connection.facts.serving else "The backup is scheduled"
        lines.append(f"{subject} {done.schedule}{keeps}.")
        if job.stdin_from:
            lines.append("The node does not have the variables of this shell: set those that it needs in the command.")
    return lines


def _show_places(copies: Copies, holders: Sequence[str], *, here: bool) -> str:
    """Return the summary line that says how many remote copies a backup has, and on which computers.

    `holders` names all computers that hold any of the owner's files. `here` says whether there is a local copy.
    """
    shown = show_copies(replace(copies, offline=0), local=False)
    if copies.durable and holders:
        shown += f" {'on' if copies.durable >= len(holders) else 'among'} {join(holders)}"
    shown += f" ({copies.offline} offline)" if copies.offline else ""
    return f"On this computer{'' if copies.durable else ' only'}, with {shown}" if here else shown


def _notes(connection: CommandContext, done: BackupSummary, typed: Collection[str]) -> list[str]:
    notes = [
        f"--exclude {one!r} matched nothing in {done.key}: check how it is written." for one in done.unmatched if typed
    ]
    notes += [
        f"No disk is mounted at {stored_path}, so its files are kept. If it is permanently gone, add --acknowledge."
        for stored_path in done.away
    ]
    if kept := done.placeholders - len(done.not_backed_up):
        notes.append(f"{count_of(kept, 'file is', 'files are')} only in the cloud now; the stored content is kept.")
    notes += [f"{DOWNLOAD_REMEDY}."] * bool(done.not_backed_up)
    if done.unacknowledged:
        kept_back = advise(
            "A file in the cloud may be a missing file under a new name, so deleted files stay in the backup until you "
            "do that or run: `capsa acknowledge {path}`",
            path=done.key,
        )
        notes.append(kept_back.text)
    if ids := done.would_forget:
        named = ", ".join(ids[:_NAMED_MAX]) + and_more(len(ids[_NAMED_MAX:]))
        notes.append(f"The keep rules would forget up to {count_of(len(ids), 'older snapshot')}: {named}.")
    if done.pinned:
        changed, pinned = count_of(done.changed + done.gone, "file"), name_snapshot(done.pinned)
        remedy = advise("If that was intended, run: `capsa acknowledge {path}`", path=done.key)
        notes.append(f"{changed} were removed or changed, so the snapshot{pinned} is pinned. {remedy}")
    if done.late:
        remedy = advise(
            "Get its files with `capsa restore {path} --at={id} -o DIR`, then run `capsa acknowledge {path}`.",
            path=done.key,
            id=done.late.id[:ID_SHOWN],
        )
        notes.append(
            f"The replaced computer's snapshot{name_snapshot(done.late)} is later than the backup that was restored. "
            + remedy.text
        )
    notes += [done.failure] if done.snapshot and done.snapshot.damaged else []
    notes += ["Earlier backups were repaired. 'capsa snapshots' marks any that are still damaged."] * done.repaired
    notes += [done.left_undone] if done.left_undone and done.left_undone not in done.warnings else []
    return notes


async def _list(connection: CommandContext, screen: Screen) -> None:
    states = {one.key: one for one in kept_folders(connection.home.root, connection.clock.now())}
    jobs = read_schedules(connection.home.root)
    for job in jobs:
        state, when = states.get(job.key), describe_schedule(FolderRecord.of(job))
        last = state and state.last
        facts = {"key": job.key, "folder": path_as_text(job.folder), "schedule": when, "stopped": job.stopped}
        screen.document(facts | (asdict(state) if state else {}) | {"keep": job.forget})
        more = "stopped" if state is None else f"last {show_moment(last.timestamp())}" if last else "not yet backed up"
        problem = f": {state.problem}" if state and state.problem else ""
        source = "(the output of a command)" if job.stdin_from else path_as_text(job.folder)
        screen.report(safe_line(f"{job.key}  {source}  {when}; {more}{problem}"))
    others = [one for one in (await list_backups(connection)).folders if one.state != "here"]
    for other in others:
        screen.document(other)
        screen.report(safe_line(other.sentence))
    if not jobs and not others:
        screen.note("No folder has a schedule. 'capsa backup FOLDER --daily 03:00' makes one.")


async def _stop_or_resume(dialogue: ScheduleDialogue, options: Namespace, screen: Screen) -> None:
    connection = dialogue.connection
    for path in options.paths:
        if options.stop:
            screen.document({"key": (stored_path := await stop_backup(connection, path)), "stopped": True})
            screen.say(safe_line(f"{stored_path} is no longer backed up by the node. Its snapshots stay."))
        else:
            await dialogue.prepare()
            show_resumption(connection, await continue_backup(connection, path), screen)
