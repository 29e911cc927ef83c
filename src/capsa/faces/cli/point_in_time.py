"""`--at`: what a command shows as it was at an earlier time, by a snapshot."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace

from capsa.api.catalog.lookup import contents_now
from capsa.api.home.connection import HomeConnection
from capsa.client.catalog.contents import Contents
from capsa.core.files.names import Spellings, usual
from capsa.core.snapshots.selector import means_now
from capsa.errors import UsageError
from capsa.faces.cli.output import Screen, one_line


def add_at(parser: ArgumentParser) -> None:
    """Add the time at which a command is to look."""
    parser.add_argument("--at", metavar="WHEN", help="as it was then: a day, a time, 'yesterday', or a snapshot's name")


async def contents_of(options: Namespace, context: HomeConnection, asked: Spellings, screen: Screen) -> Contents:
    """Return what was stored at the time of `--at`; without it, `contents_now`."""
    if options.at is None:
        return await contents_now(context, asked)
    return await contents_then(options.at, context, asked, screen)


async def contents_then(when: str, context: HomeConnection, asked: Spellings, screen: Screen) -> Contents:
    """Return what was stored at a time, by a snapshot that shows what is `asked` for, and say on stderr by which."""
    if means_now(when):
        return await context.contents()
    from capsa.api.publications.folders import means_published  # here, since few look back
    from capsa.api.snapshots.operations import contents_at
    from capsa.core.snapshots.moments import show_moment

    if await means_published(await context.contents(), usual(asked)):
        raise UsageError("What members publish can only be had as it is now.", "Leave out --at.")
    contents, snapshots = await contents_at(context, when, usual(asked))
    for snapshot in snapshots:
        name = f" {one_line(snapshot.name)!r}" if snapshot.name else ""
        what = "As it was" if len(snapshots) == 1 else f"{one_line(snapshot.prefix) or 'All other files'}: as"
        screen.note(f"{what} in the snapshot{name} of {show_moment(snapshot.created.timestamp())}.")
    return contents
