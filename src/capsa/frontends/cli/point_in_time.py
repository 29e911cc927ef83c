"""The option `--at`, with which a command reads the files of an earlier snapshot."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from capsa.api.catalog.lookup import view_now
from capsa.api.home.connection import CommandContext
from capsa.core.files.caps import Cap
from capsa.core.files.names import NotStoredError, Spellings, is_under, usual
from capsa.errors import UsageError
from capsa.frontends.cli.output import Screen, and_more, one_line

if TYPE_CHECKING:
    from capsa.api.snapshots.listing import Snapshot


def add_at(parser: ArgumentParser) -> None:
    """Add the option `--at`, which selects a snapshot by time, id or name."""
    parser.add_argument(
        "--at",
        metavar="WHEN",
        help="use the state at this day or time (such as 'yesterday'), or this snapshot id or name",
    )


async def view_at(when: str | None, context: CommandContext, asked: Spellings, screen: Screen) -> CommandContext:
    """Return a context that shows the requested path as it was at a time, and name the chosen snapshots on stderr.

    Without a time, the context shows the current files, or a member's published folder for a path such as `@Ann/films`.
    """
    if when is None:
        return await view_now(context, asked)
    # Imported lazily, because only --at needs these modules.
    from capsa.api.publications.folders import means_published
    from capsa.api.snapshots.point_in_time import catalog_at
    from capsa.core.snapshots.selector import means_now

    def name_them(snapshots: Sequence[Snapshot]) -> None:
        for snapshot in snapshots:
            what = "As it was" if len(snapshots) == 1 else f"{one_line(snapshot.prefix) or 'All other files'}: as"
            screen.note(f"{what} in the snapshot{name_snapshot(snapshot)}.")
            note_unread(snapshot, screen)

    if means_now(when):
        return await view_now(context)
    if await means_published(context, usual(asked)):
        raise UsageError("Published folders have no snapshots.", "Leave out --at.")
    then = await catalog_at(context, when, asked, name_them)
    note_covered(usual(asked), then.covered, screen)
    return then


@asynccontextmanager
async def pointing_to_imports(when: str | None, context: CommandContext, asked: Spellings | Cap) -> AsyncIterator[None]:
    """Recommend `--at` in the error for a path that is not stored, if an imported snapshot has that path."""
    try:
        yield
    except NotStoredError as error:
        # Imported lazily, because only this error needs it.
        from capsa.api.snapshots.point_in_time import advise_on_imports

        if when is None and not isinstance(asked, Cap):
            error.advice = await advise_on_imports(context, usual(asked)) or error.advice
        raise


def note_covered(asked: str, covered: Sequence[str], screen: Screen) -> None:
    """Print a note if the chosen snapshots cover only some subfolders of the requested path."""
    if covered and not any(is_under(asked.rstrip("/"), folder) for folder in covered):
        rest = one_line(asked.rstrip("/")) or "your files"
        screen.note(f"No snapshot of that time covers the rest of {rest}: only {', '.join(map(one_line, covered))}.")


def name_snapshot(snapshot: Snapshot) -> str:
    """Format a snapshot's name, time and short id, with a leading space, to follow the word "snapshot" in a message."""
    from capsa.core.snapshots.selector import ID_SHOWN
    from capsa.core.text.times import show_moment

    name = f" {one_line(snapshot.name)!r}" if snapshot.name else ""
    return f"{name} of {show_moment(snapshot.created.timestamp())} ({snapshot.id[:ID_SHOWN]})"


def note_unread(snapshot: Snapshot, screen: Screen) -> None:
    """Print notes about the files that a snapshot's backup could not read, or that changed while they were read."""
    if snapshot.unread:
        named = f"{one_line(snapshot.unread[0])}{and_more(len(snapshot.unread) - 1)}"
        screen.note(
            f"Could not be read during that backup, so older or missing: {named}. 'capsa --json snapshots' lists them."
        )
    if snapshot.changing:
        named = f"{one_line(snapshot.changing[0])}{and_more(len(snapshot.changing) - 1)}"
        screen.note(f"Changed while it was read, so possibly inconsistent: {named}.")
