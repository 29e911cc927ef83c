"""`capsa repair`: make the missing copies of stored files now.

With `--release-unneeded`, the exit status is 6 unless all computers answer.

JSON: the same fields as [`verify`](#verify)
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.core.text.quantities import count_of
from capsa.frontends.cli.commands.verify import check, finish
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen

EXPLANATION: Final = (
    "The command checks all copies as 'capsa verify' does, tells your node to make the missing ones, and waits for "
    "them. Your node also repairs automatically, so you need this command only to start a repair now. If you "
    "interrupt the command, the node finishes the repair. Connected targets are read completely, and damaged data on "
    "a target or on this computer is repaired from the other.\n\n"
    "Without STORED_PATH, the command also renews missing claims (the pins that make nodes keep your data), repairs "
    "snapshots whose lost content has been stored again, and releases data that is no longer needed. Data of unknown "
    "origin is released only after a week.\n\n"
    "The exit status is the one that 'capsa verify' would have after the repair."
)
EXAMPLES: Final = (
    ("capsa repair", "make all missing copies"),
    ("capsa repair photos", "repair only one file, one folder, or all paths with this prefix"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("key", nargs="?", default="", metavar="STORED_PATH", help="a file or folder (default: all)")
    parser.add_argument(
        "--release-unneeded",
        action="store_true",
        help="release data of unknown origin now, including that of revoked computers",
    )
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Make the missing copies of stored files, and report which blocks could not be repaired and why."""
    report = await check(options, screen, repair=True)
    if (left := report.left - report.lost) and not report.unchecked:
        others = count_of(report.takers, "other node takes", "other nodes take")
        why = f"{others} blocks now, and {report.wanted - 1} are needed. Invite members, or have them free some space"
        if report.takers >= report.wanted - 1:
            why = (
                "a node did not take them ('capsa status' names those without space for you), or the computer that "
                "stored them is offline, paused or still sending. Try again later, or fetch offloaded files back "
                "with 'capsa offload --undo'"
            )
        screen.note(f"{count_of(left, 'block still lacks', 'blocks still lack')} copies: {why}.")
    if report.renewed:
        screen.note(f"Renewed {count_of(report.renewed, 'claim')} on data that files or snapshots need.")
    if report.released:
        screen.note(f"Released {count_of(report.released, 'claim')} on unneeded data, which goes to the bin.")
    elif options.release_unneeded and not report.unexplained:
        screen.note("There is no unneeded data to release.")
    if report.unexplained:
        when = (
            "once the needed data has its copies"
            if options.release_unneeded
            else "after a week, or by --release-unneeded"
        )
        screen.note(f"Found {count_of(report.unexplained, 'claim')} on data that nothing needs; it is released {when}.")
    return finish(report, screen)
