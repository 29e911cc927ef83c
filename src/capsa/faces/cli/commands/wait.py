"""`wait`: until all copies are there."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from typing import Final

from capsa.api.catalog.lookup import find_view
from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_status, ask_unfinished, looks
from capsa.client.copies.counts import VersionCopies, each_copies
from capsa.client.copies.proofs import find_copies
from capsa.core.files.names import Spellings, spellings
from capsa.core.text.quantities import count_of, parse_duration
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Screen
from capsa.faces.cli.start import at_home
from capsa.faces.cli.versions import copies_as_json, show_offline, show_unreadable

EXPLANATION: Final = (
    "Exit code 0: all copies exist. Exit code 4: some were missing when the time was up. Without a running node, "
    "the command makes the copies itself."
)
EXAMPLES: Final = (
    ("capsa wait", "wait until all files stored by this home have all their copies"),
    ("capsa wait backups/shop.sql --timeout 1h", "wait for one file, for an hour at most"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("keys", nargs="*", metavar="KEY", help="files to wait for (default: all that lack copies)")
    parser.add_argument("--timeout", metavar="TIME", help="give up after this long (default: never)")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> Exit:
    """Wait for the copies of some files, or for all that is short here; `FEWER_COPIES` if the time is up before."""
    timeout = None if options.timeout is None else parse_duration(options.timeout)
    keys = list(dict.fromkeys(spellings(key) for key in options.keys))
    async with at_home(options, keys=True, members=True) as context:
        short = await (_for_keys(context, keys, timeout, screen) if keys else _for_all(context, timeout, screen))
    screen.document({"short": short})
    if short:
        screen.note(
            f"The time is up: {count_of(short, 'file lacks', 'files lack')} copies. Run 'capsa wait' again later."
        )
    return Exit.FEWER_COPIES if short else Exit.DONE


async def _for_keys(context: HomeConnection, keys: Sequence[Spellings], timeout: int | None, screen: Screen) -> int:
    """Tell of each file as soon as it is complete, and in the end of those that are not; how many these are."""
    contents = await context.contents()
    waiting = [(await find_view(contents, key)).versions[0] for key in keys]
    noted = False
    async for last in looks(timeout):
        found = await find_copies(context.link, waiting, home=context.home.node)
        for copies in found:
            if not copies.under_replicated or last:
                _tell(copies, screen)
        wanted = max((copies.wanted for copies in found if copies.under_replicated), default=0)
        waiting = [copies.version for copies in found if copies.under_replicated]
        if not waiting:
            break
        if not noted:
            await _note_lacking(context, wanted, screen)
            noted = True
    return len(waiting)


async def _for_all(context: HomeConnection, timeout: int | None, screen: Screen) -> int:
    """Wait until this home's node counts nothing as short; in the end how many versions are, each told of."""
    noted = False
    async for _ in looks(timeout):
        if not (await ask_status(context.link)).underreplicated:
            return 0
        if not noted:
            screen.note("Some data lacks copies; waiting for them.")
            short_lines = (await ask_unfinished(context.link)).short
            await _note_lacking(context, max((line.wanted for line in short_lines), default=0), screen)
            noted = True
    short = 0
    contents = await context.contents()
    async for copies in each_copies(context.link, contents, home=context.home.node, all_versions=True):
        if copies.under_replicated:
            _tell(copies, screen)
            short += 1
    return max(short, 1)  # a page of the catalog is no file, and counts all the same


async def _note_lacking(context: HomeConnection, wanted: int, screen: Screen) -> None:
    """Say so where no waiting helps: fewer nodes are there than copies are `wanted`."""
    nodes = (await ask_status(context.link)).alive + 1
    if wanted > nodes:
        there = f"only {count_of(nodes, 'node is', 'nodes are')} online"
        screen.note(f"{wanted} copies are wanted, but {there}: the others are made when more members are online.")


def _tell(copies: VersionCopies, screen: Screen) -> None:
    screen.document({"key": copies.version.key, "copies": copies_as_json(copies)})
    screen.say(copies_line(copies))


def copies_line(copies: VersionCopies) -> str:
    """Return how many copies a file has, and what else helps where no other node takes an offloaded one."""
    wanted = count_of(copies.wanted, "copy", "copies")
    more = show_unreadable(copies.durable)
    if copies.offloaded and 0 < copies.durable < copies.wanted:
        more = "; 'capsa offload --undo' makes one here"
    return f"{copies.version.key}: {copies.durable} of {wanted}{show_offline(copies)}{more}"
