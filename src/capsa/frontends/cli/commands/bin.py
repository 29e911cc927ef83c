"""`capsa bin`: list, restore or permanently delete the removed files in the bin (trash).

**`bin list`** also shows the files that programs have deleted through S3 or WebDAV.

JSON: a line for each version, with `key, version, id, kind, size, media_type, removed, until` (null if unknown),
`state` and `blocks{all, here, elsewhere}`. `state` is `whole`, `partly` or `gone`. It is `unknown` if blocks were not
found and a computer did not answer.

**`bin restore`** exits with status 3 if no bin has the file, 5 if blocks are lost, 6 if blocks cannot be reached, and 7
if the stored path now has different content. The status is 1 if a different file is in the way on your disk.

JSON: the same fields as `put`

**`bin restore --at`** changes no files on your disk, and prints the `restore` command that does. The exit status is 3
if no computer's bin reaches back that far, or if the state of that time was
[thinned out or never copied](recovery.md#restoring-an-earlier-state-from-the-bins). The error then names the nearest
times that work.

`--remove-added` needs a `PREFIX` that names a folder which overlaps no backup. Without a terminal and without `--yes`,
it exits with status 7. It removes nothing if a file could not be restored or a catalog cannot be read. It reports each
added file that it keeps as a failure.

JSON: a line for each version, as for `put`, and a line with `snapshot{…}` for each snapshot, as for
[`snapshot`](#snapshot). If files were added since, a line with their number in `added` follows, and then a line with
`key, binned` (a number of versions) for each file that is removed.

**`bin empty`** makes interrupted `put` commands start from the beginning. It invalidates no stored file's cap. If a
shared cap [still reads a removed file](files.md#removing-a-shared-file) afterwards, it names the file and the reason,
and exits with status 7. It exits with status 9 if it needs the keys for that check, and they stay locked.

JSON: `blocks, bytes, unfinished, freed, left` (the blocks that remain), `members`, and `loss`, which describes the
removed files in the form of [`what-if`](#what-if), or is null

**`bin empty --target`** needs your keys, and never deletes retained data or the data of your other computers. If the
target's update still does not fit, it also gives up the files that `target sync --drop-removed` would. The exit status
is 7 if you did not confirm or if deleting is not safe, 3 if the target is absent, and 1 if it is still too full.

JSON:

- `name`, `bytes`: The target, and the size of the deleted data.
- `files`, `names`: The number of removed files that can no longer be restored from the target, and some of their paths.
- `only_there`: How many of those files are not in this computer's bin either.
- `dropped`, `dropped_names`: The number of those files that were current at the target's last update, and some of their
  paths.
- `retained`: The bytes that stay because they were retained.
- `reserve`: If the target is still too full, about how many bytes it needs as a reserve besides your backups.
- `full`: Whether the target is still too full for its update.
"""

from __future__ import annotations

from argparse import SUPPRESS, ArgumentParser, Namespace
from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec.structs import asdict

from capsa.advice import advise
from capsa.api.backup.target_bins import EmptiedTargetBin, empty_target_bin
from capsa.api.copies.outlook import ask_outlook
from capsa.api.files.bin import BinDetails, EmptiedBin, empty_bin, list_bin, restore, restore_at, without_asking
from capsa.api.home.connection import CommandContext, Unlock
from capsa.api.restore.removed_files import BackupFolders, write_to_disk
from capsa.api.results import FailedFile, RemovedFile, SkippedFile
from capsa.api.snapshots.listing import Snapshot
from capsa.api.targets.listing import ask_targets
from capsa.core.files.caps import looks_like_cap
from capsa.core.files.names import Spellings, overlap, prefix_spellings, spellings, typed_new_path, usual
from capsa.core.files.restore_paths import Selection
from capsa.core.health.space import HOW_DATES_ARE_CONFIRMED, SEE_USAGE, describe_shortfall
from capsa.core.text.quantities import count_of, join, show_seconds, show_size
from capsa.core.text.times import (
    SECOND_WIDTH,
    rfc3339,
    show_moment,
)
from capsa.errors import RefusedError, UsageError
from capsa.frontends.cli.commands.snapshots import snapshot_as_json
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.keys.passphrases import CommandUnlocker
from capsa.frontends.cli.keys.prompts import ask_whether, can_prompt, confirm
from capsa.frontends.cli.line_buffer import buffered_output
from capsa.frontends.cli.losses import loss_as_json, paragraphs, warnings_of
from capsa.frontends.cli.options import add_common, add_passphrase_options
from capsa.frontends.cli.output import Json, Screen, one_line, safe_line
from capsa.frontends.cli.reports import PutReport
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.versions import ID_SHOWN

_UNKNOWN: Final = "-"
_NAMED_MAX: Final = 10
"""The maximum number of files that the confirmation prompt of `--remove-added` lists."""
_QUESTION: Final = (
    "This deletes everything in this computer's bin, also files of other members.",
    "It cannot be undone. Empty the bin? [y/N]",
)

EXPLANATION: Final = (
    "The bin is capsa's trash. Each computer that holds copies of a removed file keeps them for the number of days in "
    "its setting 'bin_days' (30 by default), and then deletes them. Until then, they count against your quota on that "
    "computer.\n\n"
    "'bin list' shows whether each removed version is complete, incomplete or gone, on this computer and on the other "
    "nodes; its state is unknown if a node that may have it did not answer. "
    "A version is not listed if the same content has been stored again under the same path.\n\n"
    "'bin restore' puts removed files back among your stored files. A file that belongs to a folder which this "
    "computer backs up is also written into that folder, but never over a different file; use 'capsa get' to write "
    "other files to a disk. The command "
    "verifies the local blocks, fetches the missing ones, and makes copies as 'capsa put' does. It exits with status "
    "4 while some copies are missing. A file with a lost block is not restored. If the path now has different "
    "content, use --as to restore under another path, or with -r under another prefix. Retention periods stay in "
    "force. With -r, files are restored with all their versions.\n\n"
    "'bin restore --at' restores every version and snapshot that you had at that time, even after a ransomware attack "
    "and 'capsa recover'. Later versions are kept as older versions. The other computers report when each version "
    "arrived, according to their own clocks. Files that were added after that time are counted and kept. With "
    "--remove-added and a folder, they are moved to the bin after you confirm, except for files that may be older or "
    "that were moved into the folder.\n\n"
    "'bin empty' permanently deletes the contents of the bin on this computer, including other members' removed files "
    "and the remains of interrupted uploads. It lists the removed files that no other computer has, and at a terminal "
    "it asks for confirmation unless you give --yes. Other computers keep their copies, so you may still be able to "
    "restore from them. Stored and retained files, and running uploads, are not touched.\n\n"
    "'bin empty --target' frees space on a target now, without waiting for the period of its bin. It permanently "
    "deletes this computer's removed files, earlier versions and forgotten snapshots from the target, and updates the "
    "target. It says what would be lost, and needs a yes at a terminal or --yes. It deletes nothing during a mass "
    "change that you have not acknowledged, or while this computer lacks some of its data."
)
EXAMPLES: Final = (
    ("capsa bin list", "list removed files, and until when each can be restored"),
    ("capsa bin restore sea.jpg", "restore the newest removed version of a file"),
    ("capsa bin restore report.txt --version 2 --as old.txt", "restore a specific version under another name"),
    ("capsa bin restore -r photos", "restore a folder"),
    ("capsa bin restore --at yesterday", "restore all files and snapshots as they were yesterday"),
    (
        "capsa bin restore --at yesterday lake --remove-added",
        "restore one folder, and move the files that were added since to the bin",
    ),
    ("capsa bin empty", "permanently delete the bin's contents on this computer"),
    ("capsa bin empty --target USB-1", "permanently delete removed data from a full backup disk"),
)


def add_options(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", metavar="ACTION", required=True, help="list, restore or empty")
    for name, summary, arguments in (
        ("list", "list removed files, and until when they can be restored", _add_list),
        ("restore", "restore removed files", _add_restore),
        ("empty", "permanently delete the bin's contents on this computer or on a target", _add_empty),
    ):
        action = actions.add_parser(
            name, help=summary, description=f"{summary[0].upper()}{summary[1:]}.", allow_abbrev=False
        )
        arguments(action)
        add_common(action, home=SUPPRESS, json=SUPPRESS, quiet=SUPPRESS)


def _add_list(parser: ArgumentParser) -> None:
    parser.add_argument("prefix", nargs="?", default="", metavar="PREFIX", help="list only paths with this prefix")
    add_passphrase_options(parser)


def _add_restore(parser: ArgumentParser) -> None:
    parser.add_argument("keys", nargs="*", metavar="STORED_PATH", help="removed files; with -r or --at, a prefix")
    parser.add_argument("--at", metavar="WHEN", help="restore all versions and snapshots as of this day or time")
    parser.add_argument("--holder", metavar="NAME", help="with --at: trust only this computer's record of that time")
    parser.add_argument(
        "--remove-added", action="store_true", help="with --at: move files that were added later to the bin"
    )
    parser.add_argument("--yes", action="store_true", help="with --remove-added: do not ask for confirmation")
    parser.add_argument(
        "--as", dest="key", metavar="NEW_PATH", help="restore one file under this path; with -r, under this prefix"
    )
    parser.add_argument("--recursive", "-r", action="store_true", help="restore everything under a prefix")
    add_passphrase_options(parser)


def _add_empty(parser: ArgumentParser) -> None:
    parser.add_argument("--target", metavar="NAME", help="empty the bin of this target instead of this computer's bin")
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit | None:
    """List, restore or permanently delete the removed files in the bin."""
    match options.action:
        case "restore" if options.at is not None:
            return await _restore_at(options, screen)
        case "restore":
            return await _restore(options, screen)
        case "list":
            await _list(options, screen)
        case _ if options.target is not None:
            async with connect_command(options, keys=True, members=True) as connection:
                return await empty_target(connection, options.target, screen, yes=options.yes)
        case _:
            async with connect_command(options, keys=bool(options.passphrase_file), members=True) as connection:
                await empty_local_bin(connection, screen, yes=options.yes, unlock=CommandUnlocker(options))
    return None


async def _list(options: Namespace, screen: Screen) -> None:
    asked = prefix_spellings(options.prefix)
    silent, found = set[str](), False
    async with connect_command(options, keys=True, members=True) as connection, buffered_output(screen):
        async for entry in list_bin(connection, asked, on_silent=silent.update):
            screen.document(_as_json(entry))
            screen.result(_as_text(entry))
            found = True
    if usual(asked) and not found and not silent:
        screen.note(f"No removed file was under {usual(asked)}. 'capsa bin list' lists all.")
    if silent:
        screen.note(f"{one_line(join(sorted(silent)))} did not answer, and may have more.")


def _as_json(entry: BinDetails) -> Json:
    return {
        "key": entry.key,
        "version": entry.number,
        "id": entry.id,
        "kind": entry.kind,
        "size": entry.size,
        "media_type": entry.media_type,
        "removed": None if entry.removed is None else rfc3339(entry.removed.timestamp()),
        "until": None if entry.until is None else rfc3339(entry.until.timestamp()),
        "state": entry.state,
        "blocks": {"all": entry.blocks, "here": entry.here, "elsewhere": entry.elsewhere},
        "silent": entry.silent,
    }


def _as_text(entry: BinDetails) -> str:
    size = show_size(entry.size) if entry.kind == "file" else entry.kind
    removed = _UNKNOWN if entry.removed is None else show_moment(entry.removed.timestamp(), with_seconds=True)
    version = f"{entry.number:2}  {entry.id[:ID_SHOWN]}"
    return f"{size:>9}  {removed:>{SECOND_WIDTH}}  {version}  {_time_left(entry):13}  {entry.key}"


def _time_left(entry: BinDetails) -> str:
    """Return a short label for how long a removed file stays in the bin, or its state if it is incomplete."""
    if entry.state != "whole":
        return entry.state
    if entry.hidden:
        return "hidden, and kept"
    return "on other nodes" if entry.seconds_left is None else f"{show_seconds(entry.seconds_left)} left"


async def _restore(options: Namespace, screen: Screen) -> Exit:
    to = None if options.key is None else typed_new_path(options.key, folder=options.recursive)
    asked, skipped, restored = _paths_to_restore(options), 0, list[str]()
    async with connect_command(options, keys=True, members=True) as connection, buffered_output(screen):
        with Progress(screen, "restore") as progress:
            report = PutReport(screen, await ask_outlook(connection), many=options.recursive)
            async with progress.watching(connection):
                async for result in restore(
                    connection,
                    asked,
                    recursive=options.recursive,
                    version=options.version,
                    to=to,
                    progress=progress,
                    begin=progress.begin,
                ):
                    if isinstance(result, SkippedFile):
                        skipped += 1
                    else:
                        progress.end()
                        report.add(result)
                        restored += [] if isinstance(result, FailedFile) else [result.key]
            named = [path for some in asked for path in some] if to is None else [to]
            async for written in write_to_disk(connection, named if options.recursive else (), restored):
                progress.clear()
                if isinstance(written, FailedFile):
                    report.add(written)
                else:
                    screen.note(f"Restored to {one_line(str(written))}")
            report.print_summary()
    if skipped:
        screen.note(
            f"{count_of(skipped, 'removed file')} not restored, because no node that answers has the data: "
            "see 'capsa bin list'."
        )
    return report.exit


async def _restore_at(options: Namespace, screen: Screen) -> Exit:
    if len(options.keys) > 1 or options.key is not None or options.version is not None:
        raise UsageError("--at takes one prefix at most, and neither --as nor --version.", "Leave out the rest.")
    for path in options.keys:
        Selection.check_named(path)
    versions = snapshots = lacking = added = removed = 0

    def note_added(count: int) -> None:
        nonlocal added
        if added := count:
            screen.document({"added": count})

    async def ask(paths: Sequence[str]) -> None:
        progress.clear()
        names = [f"  {one_line(path)}" for path in paths[:_NAMED_MAX]] + ["  ..."] * (len(paths) > _NAMED_MAX)
        files = count_of(len(paths), "added file")
        refusal = RefusedError(
            f"The folder is restored, but still has {files}.", "Answer y at a terminal, or give --yes."
        )
        await confirm(
            "\n".join([*names, f"Move {files} to the bin?"]), connection.workers, unasked=refusal, declined=refusal
        )

    confirm_removal = (without_asking if options.yes else ask) if options.remove_added else None
    async with connect_command(options, keys=True, members=True) as connection, buffered_output(screen):
        with Progress(screen, "restore") as progress:
            report = PutReport(screen, await ask_outlook(connection), many=True)
            async for one in restore_at(
                connection,
                options.at,
                *options.keys,
                holder=options.holder,
                progress=progress,
                on_added=note_added,
                confirm_removal=confirm_removal,
            ):
                if isinstance(one, Snapshot):
                    screen.document({"snapshot": snapshot_as_json(one)})
                    snapshots, lacking = snapshots + 1, lacking + (not one.complete)
                elif isinstance(one, RemovedFile):
                    screen.document({"key": one.key, "binned": one.versions})
                    screen.say(f"{one_line(one.key)}: moved to the bin")
                    removed += 1
                else:
                    versions += not isinstance(one, FailedFile)
                    report.add(one)
            report.print_summary()
        folder = Selection.of(next(iter(options.keys), ".")).path
        backups = [one for one in (await BackupFolders.find(connection)).paths if not folder or overlap(one, folder)]
    screen.note(f"Restored {count_of(versions, 'version')} and {count_of(snapshots, 'snapshot')}.")
    for path in sorted(max(one, folder, key=len) for one in backups):
        command = advise("`capsa restore {path} --in-place --at={time}`", path=path, time=options.at).text
        screen.note(f"The files of {one_line(path)} on the disk were not changed. To restore them: {one_line(command)}")
    if added:
        kept = "None was removed: --remove-added moves those of a named folder to the bin."
        fate = f"Moved {removed:,} to the bin." if options.remove_added else kept
        screen.note(f"{count_of(added, 'file was', 'files were')} added since. {fate}")
    if lacking:
        screen.note(f"Files of {count_of(lacking, 'snapshot')} lack copies: see 'capsa status'.")
    return report.exit or (Exit.FEWER_COPIES if lacking else report.exit)


def _paths_to_restore(options: Namespace) -> list[Spellings]:
    """Return the stored paths to restore, or the single prefix of `-r`; raise `UsageError` for conflicting options."""
    typed = options.keys
    if not typed or options.holder is not None or options.remove_added:
        raise UsageError(
            "Name the files to restore, or give --at; --holder and --remove-added go with --at.",
            "See 'capsa bin list'.",
        )
    for path in typed:
        Selection.check_named(path)
    # A cap is a secret, so the message must not repeat it.
    if any(looks_like_cap(path) for path in typed):
        raise UsageError("This is a cap, but the path of a stored file is needed.", "'capsa bin list' shows the paths.")
    if len(set(typed)) > 1 and (options.key is not None or options.version is not None or options.recursive):
        raise UsageError("--as, --version and -r are for one file or prefix.", "Restore them one at a time.")
    if not options.recursive:
        return list(dict.fromkeys(spellings(path) for path in typed))
    if options.version is not None:
        raise UsageError("--version is for one file, and -r for a prefix.", "Leave out one of them.")
    return [Selection.spellings(typed[0])]


async def empty_target(connection: CommandContext, target: str, screen: Screen, *, yes: bool) -> Exit | None:
    """Empty the bin of a backup target. Without `yes`, first show what would be deleted and ask for confirmation."""
    if not yes:
        planned = await empty_target_bin(connection, target, preview=True)
        losses, name = paragraphs(_target_losses(planned)), safe_line(planned.name)
        if not can_prompt():
            screen.note(losses)
        refusal = RefusedError(f"The bin of {name} was not emptied.", "Answer y at a terminal, or give --yes.")
        question = f"{losses}\nIt cannot be undone. Empty the bin of {name}?"
        later = advise(
            "To see whether your files fit without that, run `capsa target sync {target}`. "
            "To empty the bin later, run: `capsa bin empty --target={target}`",
            target=target,
        )
        await confirm(question, connection.workers, unasked=refusal, declined=RefusedError(refusal.message, later))
    with Progress(screen, "target") as progress:
        emptied = await empty_target_bin(connection, target, progress=progress)
    screen.document(asdict(emptied))
    name = safe_line(emptied.name)
    if yes and (sentences := _name_target_files(emptied, is_done=True)):
        screen.note(paragraphs(sentences))
    if emptied.bytes:
        screen.say(f"Deleted {show_size(emptied.bytes)} from {name}.")
    else:
        screen.say(f"Nothing could be deleted from {name}." if emptied.full else f"The bin of {name} was empty.")
    if emptied.retained:
        screen.note(
            f"{show_size(emptied.retained)} of retained files stay until other members' clocks confirm that the "
            "retention has ended."
        )
    if emptied.full:
        screen.note(f"{describe_shortfall(name, emptied.reserve)} {SEE_USAGE}")
    return Exit.FAILED if emptied.full else None


def _target_losses(planned: EmptiedTargetBin) -> list[str]:
    name = safe_line(planned.name)
    return [
        f"This permanently deletes up to {show_size(planned.bytes)} from {name}: this computer's removed files, "
        "earlier versions and forgotten snapshots. 'capsa bin restore' cannot get them back from there.",
        *_name_target_files(planned, is_done=False),
    ]


def _name_target_files(emptied: EmptiedTargetBin, *, is_done: bool) -> list[str]:
    """Return sentences that list the files which emptying a target's bin will delete, or has deleted."""
    name, sentences = safe_line(emptied.name), []
    if emptied.files:
        files, among = count_of(emptied.files, "removed file"), _name_some(emptied.names, emptied.files)
        sentences.append(f"{'Deleted' if is_done else 'It deletes'} {files} from {name}: {among}.")
    if emptied.only_there:
        sentences.append(f"This computer's bin does not have {emptied.only_there:,} of these files.")
    if emptied.dropped and (emptied.full or not is_done):
        sentences.append(
            f"That includes {count_of(emptied.dropped, 'file')} of the last backup on {name} that you have since "
            f"removed, or renamed and changed: {_name_some(emptied.dropped_names, emptied.dropped)}. "
            f"A renamed file has no copy on {name} until an update has finished."
        )
    return sentences


def _name_some(paths: Sequence[str], count: int) -> str:
    return join([*map(safe_line, paths), *["others"] * (count > len(paths))])


async def empty_local_bin(
    connection: CommandContext, screen: Screen, *, yes: bool, unlock: Unlock | None = None
) -> None:
    """Empty this computer's bin. At a terminal, first say what that deletes and ask, unless `yes` is given."""
    targets = [line.name for line in await ask_targets(connection) if line.updated]
    if ask := not yes and can_prompt():
        question = paragraphs([*_losses(await empty_bin(connection, preview=True), targets), *_QUESTION])
        if not await ask_whether(f"{question} ", connection.workers, instead="Give --yes."):
            raise RefusedError("The bin was not emptied.", "Answer y to empty it, or give --yes.")
    await empty_bin(connection, on_emptied=partial(_report_emptied, screen, targets, was_asked=ask), unlock=unlock)


def _report_emptied(screen: Screen, targets: list[str], emptied: EmptiedBin, *, was_asked: bool) -> None:
    screen.document(asdict(emptied) | {"loss": emptied.loss and loss_as_json(emptied.loss)})
    if not was_asked and emptied.blocks and (losses := _losses(emptied, targets)):
        screen.note(paragraphs(losses))
    screen.say(_sum_up(emptied))
    if emptied.unfinished:
        screen.note(
            f"Also deleted {show_size(emptied.unfinished)} left by unfinished puts. If repeated, they start again."
        )
    if emptied.retained:
        screen.note(
            f"{show_size(emptied.retained)} of removed files were retained, and stay until the end of their retention "
            f"is confirmed. {HOW_DATES_ARE_CONFIRMED}"
        )
    elif emptied.left:
        screen.note(
            f"{count_of(emptied.left, 'block')} still in the bin: the node continues to delete them, unless a running "
            "upload relies on them."
        )
    screen.note(f"Other computers{' and targets' if targets else ''} keep removed files in their own bins.")


def _losses(emptied: EmptiedBin, targets: list[str]) -> list[str]:
    others = ", ".join(map(safe_line, emptied.members))
    ends = [f"This also purges the removed files of these members from this computer: {others}."] if others else []
    if emptied.loss is None:
        return [
            *ends,
            "Your removed files could not be checked for other copies. If the keys are locked, give --passphrase-file.",
        ]
    warnings = warnings_of(emptied.loss, what="removed file")
    if warnings and targets:
        warnings.append(f"Targets are not counted: the bin on {safe_line(', '.join(targets))} may still have them.")
    return [*ends, *warnings]


def _sum_up(emptied: EmptiedBin) -> str:
    if not emptied.blocks and not emptied.freed:
        return "Nothing in the bin could be deleted yet." if emptied.left or emptied.retained else "The bin was empty."
    what = f"Deleted {count_of(emptied.blocks, 'block')}, {show_size(emptied.bytes)}"
    if not emptied.freed:
        return f"{what}; the disk space is freed later, when more data is deleted."
    return f"{what}; {show_size(emptied.freed)} of disk space freed."
