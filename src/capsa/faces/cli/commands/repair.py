"""`repair`: make missing copies now."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.core.text.quantities import count_of
from capsa.faces.cli.commands.verify import check, finish
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Screen

EXPLANATION: Final = (
    "Checks all copies as 'capsa verify' does, has your node make the missing ones, and waits for them. Your node also "
    "repairs by itself; this is for when you do not want to wait. Interrupted, it leaves the rest to the node. "
    "Targets that are plugged in are read whole; they and this computer repair each other.\n\n"
    "Without KEY, it also renews missing claims, repairs snapshots whose lost content is stored again, and releases "
    "data that nothing needs. Data whose origin it cannot explain is released only after a week.\n\n"
    "Exit codes are those of 'capsa verify', after the repair."
)
EXAMPLES: Final = (
    ("capsa repair", "make all missing copies"),
    ("capsa repair photos", "only those of a folder, a file, or all keys that begin so"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("key", nargs="?", default="", metavar="KEY", help="a file or folder (default: everything)")
    parser.add_argument(
        "--release-unneeded", action="store_true", help="release unexplained data now, also of revoked computers"
    )
    parser.add_argument("--yes", action="store_true", help="do not ask first")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Repair, and say what could not be repaired, and why."""
    report = await check(options, screen, repair=True)
    if (left := report.left - report.lost) and not report.unchecked:
        others = count_of(report.takers, "other node takes", "other nodes take")
        why = f"{others} blocks now, and {report.wanted - 1} are needed. Invite members, or have them free some space"
        if report.takers >= report.wanted - 1:
            why = (
                "a node did not take them ('capsa status' names those without space for you), or another device stored "
                "them and makes them itself. Try again later, or fetch offloaded files back with 'capsa offload --undo'"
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
