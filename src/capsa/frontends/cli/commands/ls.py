"""`capsa ls`: list stored files. This is the most used command, so it imports as little as possible.

The exit status is 0 even if nothing matches.

JSON: a line for each file, with `key, kind, size, media_type, mtime, cap, copies, movable`. `copies` is null for a file
that another of your computers stored, until a running node has counted it. `movable` is true if [`compact`](#compact)
may move the file, which invalidates its cap. Here, in `info` and in `history`, a version that is in
[conflict](files.md#conflicts) also has `conflict`.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.catalog.conflicts import find_hidden_conflicts
from capsa.api.catalog.listing import list_files, spell_prefix
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import AwayLine
from capsa.core.files.caps import looks_like_cap, parse_cap
from capsa.core.files.names import Spellings, nothing_under, prefix_spellings, usual
from capsa.core.files.pages import Kind
from capsa.core.text.quantities import count_of
from capsa.core.text.times import MOMENT_WIDTH
from capsa.errors import UsageError
from capsa.frontends.cli.conflicts import warn_of_conflicts, warn_of_hidden_conflicts
from capsa.frontends.cli.inputs import read_text
from capsa.frontends.cli.line_buffer import buffered_output
from capsa.frontends.cli.options import add_passphrase_options, expanded
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.point_in_time import add_at, view_at
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.versions import (
    file_as_json,
    show_absent_holders,
    show_mtime,
    show_size_of,
    show_target,
)

EXPLANATION: Final = (
    "PREFIX is compared with the beginning of each path: 'photos' also matches photos2/sea.jpg, but 'photos/' does not."
)
EXAMPLES: Final = (
    ("capsa ls", "list all files"),
    ("capsa ls photos/2024/", "list a folder"),
    ("capsa ls @Ann/films", "list a folder that another member publishes; 'capsa ls @' lists all published folders"),
    ("capsa ls photos --at yesterday", "list a folder as it was yesterday, from its snapshots"),
    ("capsa --json ls | jq -r .key", "print only the paths, for a script"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "prefix", nargs="?", default="", metavar="PREFIX", help="a path prefix, or the cap of a shared folder"
    )
    parser.add_argument(
        "--cap-file", type=expanded, metavar="FILE", help="read the cap of a shared folder from this file"
    )
    add_at(parser)
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """List the stored files whose paths begin with a prefix, sorted by path."""
    cap = parse_cap(options.prefix) if looks_like_cap(options.prefix) else None
    if options.cap_file is not None:
        cap = parse_cap(read_text(options.cap_file))
    if cap is not None and (options.at is not None or (options.prefix and options.cap_file is not None)):
        raise UsageError("A cap already selects one folder at one point in time.", "Leave out the rest.")
    asked = ("",) if cap is not None else prefix_spellings(options.prefix)
    lacking, away, found = 0, dict[bytes, AwayLine](), False
    conflicts, first_conflict = 0, ""
    async with connect_command(options, keys=True) as context:
        if cap is not None:
            # This and the imports below are lazy, because most runs only list the owner's own files.
            from capsa.api.files.shares import view_shared

            view = await view_shared(context, cap)
        elif options.prefix.startswith("@") and await _show_folders(context, usual(asked), screen):
            return
        else:
            view = await view_at(options.at, context, asked, screen)
        async with buffered_output(screen):
            async for copies in list_files(view, asked):
                version, found = copies.version, True
                lacking += copies.lacks_copies
                if copies.is_in_conflict:
                    conflicts, first_conflict = conflicts + 1, first_conflict or version.key
                if copies.away:
                    away |= {line.node: line for line in copies.away}
                if screen.json:
                    screen.document(file_as_json(version, copies))
                    continue
                target = "" if version.kind is Kind.FILE else await show_target(context, version)
                screen.result(
                    f"{show_size_of(version):>9}  {show_mtime(version):>{MOMENT_WIDTH}}  {version.key}{target}"
                )
        if not found:
            await _explain_empty_listing(view, asked, screen, is_current=cap is None and options.at is None)
        advice = await _advise_on_copies(context) if lacking else ""
        hidden = await find_hidden_conflicts(view, asked, conflicts)
    warn_of_conflicts(screen, first_conflict, conflicts)
    warn_of_hidden_conflicts(screen, hidden)
    if lacking:
        files = count_of(lacking, "file lacks", "files lack")
        screen.note(f"{files} copies. {advice}" if advice else f"{files} copies: 'capsa wait' waits for them.")
    if away:
        screen.note(show_absent_holders(away.values()))


async def _advise_on_copies(context: CommandContext) -> str:
    # Imported lazily, because most listings lack no copies.
    from capsa.api.copies.outlook import ask_outlook

    return (await ask_outlook(context)).advise_without_members().text


async def _explain_empty_listing(view: CommandContext, asked: Spellings, screen: Screen, *, is_current: bool) -> None:
    """Say why a listing is empty. `is_current` is false for the listing of a snapshot or a cap."""
    from capsa.api.snapshots.point_in_time import advise_on_imports

    prefix = await spell_prefix(view, asked)
    if is_current and (advice := await advise_on_imports(view, prefix)):
        screen.note(advice.text)
    elif prefix:
        nothing = nothing_under(prefix)
        # The computers that did not answer are named at the end of every listing anyway.
        view.link.gaps.explain(nothing, with_silent=False)
        screen.note(f"{nothing.message} {nothing.hint}")


async def _show_folders(context: CommandContext, path: str, screen: Screen) -> bool:
    """List all published folders if the path is `@`, or one member's if it is like `@Ann`.

    Returns False, and prints nothing, for any other path.
    """
    from capsa.api.publications.folders import list_folders, means_published

    if not await means_published(context, path) or (folders := await list_folders(context, path)) is None:
        return False
    for folder in folders:
        screen.document(folder)
        screen.result(one_line(folder.path))
    if not folders:
        screen.note("Nothing is published there. 'capsa publish' lets all members read a folder.")
    return True
