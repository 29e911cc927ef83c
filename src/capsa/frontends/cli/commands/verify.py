"""`capsa verify`: check that all copies of stored files exist and are intact. `capsa repair` shares its output code.

Without `STORED_PATH`, the command also checks the metadata, which is reported with a null `key`. A damaged snapshot
causes exit status 5. Damaged blocks on a target are written again. Blocks that may exist only on a target that is not
connected count neither as lost nor as intact.

JSON: a line for each version that has missing or damaged copies, with `key, copies, blocks, missing, corrupt, lost`,
and `snapshot` if the version was found in a snapshot. The last line is a summary:

- `files`, `blocks`: The numbers of files and blocks that were checked.
- `missing`, `corrupt`: The number of blocks with too few copies, and the number of damaged copies.
- `repaired`, `lost`: The numbers of blocks that were repaired, and that no node has.
- `damaged_snapshots`: The ids of damaged snapshots.
- `renewed`, `released`, `unexplained`: The numbers of claims that `repair` renewed, released, and found without a file
  or snapshot that explains them.
- `unchecked`, `unchecked_targets[]`: The number of blocks that could not be checked, and the targets that were not
  connected or failed. Both are left out if there are none.
- `lost_catalogs[]`: The names of the revoked computers with an unacknowledged [lost
  catalog](recovery.md#lost-catalogs), if there are any. The exit status is then 5.
- `needs_target`: Present if the network has no other node and no target has everything. The exit status is then 4.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from msgspec.structs import asdict

from capsa.api.copies.reconciliation import repair_copies, verify_and_count
from capsa.api.copies.verification import CopyReport, VerifiedVersion
from capsa.api.home.connection import CommandContext
from capsa.api.results import Copies
from capsa.core.health.lost_catalogs import warn_of_lost_catalogs
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of, join
from capsa.core.text.times import show_moment
from capsa.errors import RefusedError, UsageError
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.keys.prompts import confirm
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.targets import show_checks, without_empty
from capsa.frontends.cli.versions import show_absent_holders, show_copies, show_unreadable

EXPLANATION: Final = (
    "The command asks the other nodes to prove that they hold every block of all versions and snapshots. Copies on "
    "offline nodes are counted as existing. With --deep, this computer and the other nodes read every byte from their "
    "disks, which can take hours. No file data is transferred.\n\n"
    "Connected targets are also checked and updated, and --deep reads them completely. As long as the network has no "
    "other node, an up-to-date target is enough.\n\n"
    "The exit status is 0 if all copies exist, and 4 if some are missing. Your node makes missing copies "
    "automatically, and 'capsa repair' makes them now. The exit status is 5 if no node has some of the blocks."
)
EXAMPLES: Final = (
    ("capsa verify", "check all files"),
    ("capsa verify photos", "check one file, one folder, or all paths with this prefix"),
    ("capsa verify --deep letters", "also detect damaged copies"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("key", nargs="?", default="", metavar="STORED_PATH", help="a file or folder (default: all)")
    parser.add_argument("--deep", action="store_true", help="read every byte of every copy")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Verify the copies of stored files, and print each file that lacks copies and a summary."""
    report = await check(options, screen, deep=options.deep)
    if report.left > report.lost and not _may_be_on_absent_targets(report):
        screen.note("Your node makes missing copies when it can; 'capsa repair' makes them now.")
    return finish(report, screen)


async def check(options: Namespace, screen: Screen, *, deep: bool = False, repair: bool = False) -> CopyReport:
    """Verify or repair the selected files, print each file with missing or damaged copies, and return the totals."""
    with Progress(screen, "repair" if repair else "verify") as progress:

        def show(found: VerifiedVersion) -> None:
            progress.end()
            if found.missing or found.damaged:
                _show_lacking(found, screen)

        def announce(missing: int) -> None:
            screen.note(
                f"Making missing copies of {count_of(missing, 'block')}. The node continues if you press Ctrl-C."
            )

        async with connect_command(options, keys=True, members=True) as context:
            if not repair:
                return await verify_and_count(context, options.key, deep=deep, on_version=show, progress=progress)
            if options.release_unneeded and not options.yes:
                await _confirm_release(context)
            return await repair_copies(
                context,
                options.key,
                release_unneeded=options.release_unneeded,
                on_version=show,
                on_repair=announce,
                progress=progress,
            )


async def _confirm_release(context: CommandContext) -> None:
    await confirm(
        "Data that no known file or snapshot needs goes to the bin, also that of revoked computers. "
        "If a lost computer turns up later, files that only it knew of may be gone. Release it?",
        context.workers,
        unasked=UsageError("Releasing unneeded data needs a confirmation.", "Add --yes."),
        declined=RefusedError("Nothing was released."),
    )


def finish(report: CopyReport, screen: Screen) -> Exit:
    """Print the summary of a verification or repair, and return the corresponding exit status."""
    sums = {name: count for name, count in asdict(report.verification).items() if name != "lacking"}
    sums["damaged_snapshots"] = [one.id[:ID_SHOWN] for one in report.damaged_snapshots]
    screen.document(without_empty(sums, "unchecked", "unchecked_targets", "needs_target", "lost_catalogs"))
    for one in report.damaged_snapshots:
        folder = "" if one.unreadable else f" of {one_line(one.prefix or 'everything')}"
        screen.say(f"Snapshot {one.id[:ID_SHOWN]}{folder} ({show_moment(one.created.timestamp())}) is damaged.")
    what = f"{count_of(report.files, 'file')}, {count_of(report.blocks, 'block')}: "
    found = [
        (report.missing, "with too few copies"),
        (report.corrupt, "damaged copies"),
        (report.repaired, "repaired"),
        (report.lost, "lost"),
        (report.unchecked, "could not be checked"),
        (len(report.damaged_snapshots), "damaged snapshot" + "s" * (len(report.damaged_snapshots) > 1)),
        (len(report.lost_catalogs), "lost catalog" + "s" * (len(report.lost_catalogs) > 1)),
    ]
    fine = "no target has all of them" if report.needs_target else "all copies exist"
    screen.say(what + (", ".join(f"{count:,} {name}" for count, name in found if count) or fine))
    show_checks(report.targets, screen)
    if report.loss_advice and (report.unchecked or report.unchecked_snapshots) and not report.absent_targets:
        if all(one.advice != report.loss_advice for one in report.targets):
            screen.note(one_line(report.loss_advice))
    elif _may_be_on_absent_targets(report):
        which = one_line(join(report.absent_targets)) or "the target that cannot be read now"
        verb = "plug in" if all(one.is_disk for one in report.targets if one.state != "current") else "connect to"
        screen.note(f"Some data may be only on a target, and could not be checked: {verb} {which}, and try again.")
    if report.needs_target and not report.lost:
        screen.note("Some changes are only on this computer. Run 'capsa target sync' while a target is connected.")
    if report.away:
        screen.note(show_absent_holders(report.away))
    if report.unchecked_snapshots:
        unchecked = count_of(report.unchecked_snapshots, "snapshot")
        screen.note(f"{unchecked} could not be checked: no computer that answers has the catalog.")
    if report.lost:
        screen.note("No node has the lost blocks. If you have these files elsewhere, store them again.")
    if report.loss_advice and (report.lost or report.damaged_snapshots):
        screen.note(one_line(report.loss_advice))
    elif report.damaged_snapshots:
        screen.note(
            "A backup repairs snapshots with the files that are still on the disk. If one stays damaged, its other "
            "files can still be restored; 'capsa forget ID' removes it."
        )
    for warning in warn_of_lost_catalogs(report.lost_catalogs):
        screen.note(one_line(warning))
    if report.lost or report.damaged_snapshots or report.lost_catalogs:
        return Exit.INTEGRITY
    return Exit.FEWER_COPIES if report.left or report.needs_target else Exit.DONE


def _may_be_on_absent_targets(report: CopyReport) -> bool:
    return bool(report.unchecked or (report.unchecked_snapshots and report.absent_targets))


def _show_lacking(found: VerifiedVersion, screen: Screen) -> None:
    copies, snapshot = found.copies, found.snapshot[:ID_SHOWN]
    counts = {"blocks": found.blocks, "missing": found.missing, "corrupt": found.damaged, "lost": found.lost}
    durable = {"durable": copies.durable, "wanted": copies.wanted, "offline": copies.offline}
    screen.document(
        {"key": found.path or None, "copies": durable, **counts, **({"snapshot": snapshot} if snapshot else {})}
    )
    shown = show_copies(Copies(**durable), local=copies.at_home)
    shown += "" if found.lost or found.unchecked else show_unreadable(copies.durable)
    damaged = f", {count_of(found.damaged, 'damaged copy', 'damaged copies')}" if found.damaged else ""
    lost = f", {found.lost:,} of {count_of(found.blocks, 'block')} lost" if found.lost else ""
    lost += f", {count_of(found.unchecked, 'block')} could not be checked" if found.unchecked else ""
    where = f" in snapshot {snapshot}" if snapshot else ""
    screen.say(f"{one_line(found.path) or 'the catalog and the lists of snapshots'}{where}: {shown}{damaged}{lost}")
