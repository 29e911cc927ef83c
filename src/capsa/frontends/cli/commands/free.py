"""`capsa free`: free the space of a folder's excluded files, deleted files, older versions or local copy.

Retained and shared files stay, and so do the files of the newest snapshot, of named and pinned snapshots, and of other
computers' snapshots. Nothing is removed during a mass change that you have not acknowledged. A snapshot stays while no
newer one has as many intact copies; the exit status is then 1.

JSON: `key, versions, size, snapshots, removed`, with `keys[]` in a dry run, and then the result of `bin empty`. For
`local-copy`: `key`, and the bytes that are `staying`.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.advice import at_terminal
from capsa.api.copies.compaction import compact
from capsa.api.files.bin import keeps_removed_files
from capsa.api.home.connection import CommandContext
from capsa.api.space.reclamation import Reclamation, find_droppable, free_local_copy, plan_reclamation, reclaim
from capsa.api.targets.listing import ask_targets, named_target
from capsa.core.health.space import SEE_USAGE, Use
from capsa.core.text.quantities import count_of, show_size
from capsa.errors import CapsaError, RefusedError, UsageError
from capsa.frontends.cli.commands.bin import empty_local_bin, empty_target
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.keys.prompts import can_prompt, confirm
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, safe_line
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "'capsa du' lists what takes space, and this command frees one of those things. It shows what it would delete, and "
    "needs a yes at a terminal or --yes. It never changes your original files, or the newest snapshot of a folder.\n\n"
    "'excluded' removes the stored files that the folder's backup now excludes, also from earlier snapshots. 'deleted' "
    "removes the files that only earlier snapshots have, and the objects that delete markers hide. 'older' removes the "
    "earlier versions of files and of S3 objects, and forgets the snapshots that have them. While another member has "
    "no space for you, all three forget those snapshots. Named and pinned snapshots keep their files, and versions "
    "that are retained, shared or in conflict stay.\n\n"
    "After a second question, the command then empties the whole bin of this computer, or of the target that you "
    "name, as 'capsa bin empty' does. Everywhere else, the space returns when the bin there expires.\n\n"
    "'local-copy' deletes the backup's copy in the data directory, once its other copies are verified. Later backups "
    "keep none either, until you back up with --local-copy yes."
)
EXAMPLES: Final = (
    ("capsa free excluded Documents", "delete the stored files that the backup now excludes"),
    ("capsa free deleted Documents --target USB-1", "make room on a full backup disk"),
    ("capsa free older Documents --dry-run", "list the earlier versions that would be deleted"),
    ("capsa free local-copy Documents", "keep the backup only on targets or other computers"),
)
_NOUNS: Final = {Use.EXCLUDED: "excluded files", Use.DELETED: "deleted files", Use.OLDER: "earlier versions"}
_NAMED_MAX: Final = 10


def add_options(parser: ArgumentParser) -> None:
    choices = [use.value for use in (*_NOUNS, Use.LOCAL_COPY)]
    parser.add_argument("what", choices=choices, metavar="WHAT", help="excluded, deleted, older or local-copy")
    parser.add_argument("prefix", metavar="PREFIX", help="a backup or a top-level folder, as 'capsa du' names it")
    bins = parser.add_mutually_exclusive_group().add_argument
    bins("--target", metavar="NAME", help="empty the bin of this target instead of this computer's bin")
    bins("--keep-bin", action="store_true", help="only move the data to the bin, and do not empty it")
    parser.add_argument("--dry-run", action="store_true", help="list what would be deleted, without deleting anything")
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit | None:
    """Free the space of a folder's excluded files, deleted files, earlier versions or local copy."""
    use = Use(options.what)
    if use is Use.LOCAL_COPY and options.target is not None:
        raise UsageError("The local copy is not on a target.", at_terminal("Leave out --target."))
    async with connect_command(options, keys=True, members=True) as connection:
        if use is Use.LOCAL_COPY:
            return await _free_local_copy(connection, options.prefix, options, screen)
        if options.target is not None:
            # The target's name is checked first, so that a typo is reported before any file is removed.
            named_target(await ask_targets(connection), options.target)
        plan = await plan_reclamation(connection, use, options.prefix)
        return await _free_files(connection, plan, options, screen)


async def _free_files(connection: CommandContext, plan: Reclamation, options: Namespace, screen: Screen) -> Exit | None:
    facts = {"key": plan.path, "versions": len(plan.versions), "size": plan.size, "snapshots": len(plan.snapshots)}
    if not plan.versions:
        screen.document(facts | {"removed": 0})
        screen.say(safe_line(f"{plan.path} has no {_NOUNS[plan.use]} that can be freed. {SEE_USAGE}"))
        return None
    if options.dry_run:
        screen.document(facts | {"removed": 0, "keys": list(dict.fromkeys(one.key for one in plan.versions))})
        screen.result(_describe(plan, len(plan.versions)))
        if not options.keep_bin:
            screen.note("The command would then offer to empty the whole bin. --yes agrees to that too.")
        return None
    has_bin = keeps_removed_files(connection)
    question = "Move them to the bin?" if has_bin else "This computer keeps no bin for them. Delete them?"
    await _confirm(connection, _describe(plan, _NAMED_MAX), question, options, screen)
    staying = await reclaim(connection, plan)
    removed = len(plan.versions) - staying
    screen.document(facts | {"removed": removed})
    versions = count_of(removed, "version")
    screen.say(f"Moved {versions} to the bin." if has_bin else f"Deleted {versions}.")
    if staying:
        stay = count_of(staying, "version stays", "versions stay")
        screen.warn(
            f"{stay}, because no newer backup has as many intact copies yet. Connect all targets or switch on the "
            "other computers, and back up. If that backup does not fit, exclude its new files for now."
        )
    code = await _reclaim_disk_space(connection, options, screen) if removed else None
    return Exit.FAILED if staying else code


async def _reclaim_disk_space(connection: CommandContext, options: Namespace, screen: Screen) -> Exit | None:
    """Reclaim the disk space of the files just removed, by emptying this computer's bin or the bin of `--target`.

    Packs are compacted only before the local bin is emptied, because a full target or holder has no space for the new
    packs. With `--keep-bin`, nothing is done.
    """
    if options.target is not None:
        return await empty_target(connection, options.target, screen, yes=options.yes)
    if options.keep_bin:
        return None
    try:
        with Progress(screen, "compact") as progress:
            await compact(connection, progress=progress)
    except CapsaError as error:
        # The command continues, because emptying the bin may free the disk space that compaction needs.
        screen.note(safe_line(f"The packs were not compacted: {error.message}"))
    await empty_local_bin(connection, screen, yes=options.yes)
    return None


def _describe(plan: Reclamation, named_max: int) -> str:
    lines = [safe_line(f"This deletes these stored versions from {plan.path}, and frees up to {show_size(plan.size)}:")]
    lines += [f"{show_size(one.size):>10}  {safe_line(one.key)}" for one in plan.versions[:named_max]]
    if (more := len(plan.versions) - named_max) > 0:
        lines.append(f"  and {more:,} more, which --dry-run lists")
    if plan.snapshots:
        snapshots = count_of(len(plan.snapshots), "earlier snapshot")
        if plan.forgets:
            lines.append(f"It forgets {snapshots}.")
        else:
            lines.append(
                f"They are removed from {snapshots}. The folder's snapshots get new ids, but keep their times."
            )
    if plan.not_on_disk:
        lines.append(f"The folder on your disk no longer has {plan.not_on_disk:,} of these files, so no copy remains.")
    if plan.use is Use.EXCLUDED:
        lines.append("The files on your disk are not touched, but will have no backup.")
    return "\n".join(lines)


async def _free_local_copy(connection: CommandContext, typed: str, options: Namespace, screen: Screen) -> Exit | None:
    path = await find_droppable(connection, typed)
    effect = safe_line(
        f"This deletes the local copy of {path} once its other copies are verified, and later backups keep none. "
        "Restoring then needs a target or another computer. Your original files are not touched."
    )
    if options.dry_run:
        screen.document({"key": path, "staying": None})
        screen.report(effect)
        return None
    await _confirm(connection, effect, "Delete the local copy?", options, screen)
    staying, warnings = await free_local_copy(connection, path)
    for warning in warnings:
        screen.warn(warning)
    screen.document({"key": path, "staying": staying})
    if staying:
        screen.warn(
            f"Up to {show_size(staying)} of {path} stay on this computer until the other copies are verified. "
            "Connect all targets or switch on the other computers, and back up."
        )
        return Exit.FAILED
    screen.say(safe_line(f"{path} has no local copy any more. To get it back, back up with --local-copy yes."))
    return None


async def _confirm(connection: CommandContext, effect: str, question: str, options: Namespace, screen: Screen) -> None:
    if options.yes or not can_prompt():
        screen.note(effect)
    if not options.yes:
        refusal = RefusedError("Nothing was deleted.", at_terminal("Answer y at a terminal, or give --yes."))
        await confirm(f"{effect}\n{question}", connection.workers, unasked=refusal, declined=refusal)
