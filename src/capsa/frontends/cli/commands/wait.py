"""`capsa wait`: wait until stored files have all their copies.

While it waits for a target, the command updates the targets that you plug in, and repeats a failed update each minute.

JSON: a line for each file, with `key, copies`, and then a line with `short` (the number of files that still lack
copies). When the command waits for a target, it prints only the last line.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from typing import Final

from capsa.api.copies.wait import list_under_replicated, wait_for_copies
from capsa.api.results import VersionCopies, copies_of
from capsa.core.files.names import spellings
from capsa.core.text.consistency import describe_awaited
from capsa.core.text.quantities import count_of, join, parse_duration
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, safe_line
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.versions import show_unreadable, show_version_copies

EXPLANATION: Final = (
    "The exit status is 0 when all copies exist, and 4 if some are still missing at the timeout. If no node is "
    "running, the command makes the copies itself. As long as the network has no other node, a target on another disk "
    "is enough."
)
EXAMPLES: Final = (
    ("capsa wait", "wait until all your files have all their copies"),
    ("capsa wait backups/shop.sql --timeout 1h", "wait for one file, for at most an hour"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "keys", nargs="*", metavar="STORED_PATH", help="files to wait for (default: all that are missing copies)"
    )
    parser.add_argument("--timeout", metavar="TIME", help="give up after this long (default: never)")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Wait until the named files, or all files, have all their copies. Returns `FEWER_COPIES` on a timeout."""
    timeout = None if options.timeout is None else parse_duration(options.timeout)
    paths = list(dict.fromkeys(spellings(path) for path in options.keys))

    def show(copies: VersionCopies) -> None:
        screen.document({"key": copies.version.key, "copies": copies_of(copies)})
        screen.say(copies_line(copies))

    def announce(wanted: int, online: int) -> None:
        if not paths:
            screen.note("Some data lacks copies; waiting for them.")
        if wanted > online:
            there = count_of(online - 1, "other computer is", "other computers are")
            screen.note(f"{there} online. The missing copies are made when more computers are online.")

    def show_silent(names: Sequence[str]) -> None:
        screen.note(safe_line(describe_awaited(names)))

    targets: list[str] = []

    def show_targets(names: Sequence[str], have_all: bool) -> None:
        if have_all:
            where = join(names) or "your targets together"
            screen.say(safe_line(f"{'These files are' if paths else 'Everything is'} on {where}."))
        else:
            targets[:] = names
            screen.note(safe_line(f"Waiting for a target to be connected and updated: {', '.join(names)}."))

    def show_failure(sentence: str) -> None:
        screen.note(safe_line(sentence))

    async with connect_command(options, keys=True, members=True) as context:
        short = await wait_for_copies(
            context,
            paths,
            timeout,
            on_file=show,
            on_wait=announce,
            on_silent=show_silent,
            on_targets=show_targets,
            on_failure=show_failure,
        )
        if short and not paths and not targets:
            versions = 0
            async for copies in list_under_replicated(context):
                show(copies)
                versions += 1
            # Report a shortage even if only catalog pages, and no files, lack copies.
            short = max(versions, 1)
    screen.document({"short": short})
    if short and targets:
        screen.note("The time is up: no target has everything. 'capsa status' says why.")
    elif short:
        screen.note(
            f"The time is up: {count_of(short, 'file lacks', 'files lack')} copies. Run 'capsa wait' again later."
        )
    return Exit.FEWER_COPIES if short else Exit.DONE


def copies_line(copies: VersionCopies) -> str:
    """Format a file's path and number of copies, with a hint if an offloaded file has too few copies."""
    more = show_unreadable(copies.durable)
    if copies.offloaded and 0 < copies.durable < copies.wanted:
        more = "; 'capsa offload --undo' makes one here"
    return f"{copies.version.key}: {show_version_copies(copies)}{more}"
