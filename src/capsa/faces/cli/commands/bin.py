"""`bin`: removed files, listed, restored (see `bin_restore`) or deleted."""

from __future__ import annotations

from argparse import SUPPRESS, ArgumentParser, Namespace
from typing import Final

from capsa.api.home.node_status import EmptiedTrash, empty_trash
from capsa.client.bin.listing import BinnedVersion, BinState, list_trashed
from capsa.client.catalog.versions import version_id
from capsa.core.files.names import prefix_spellings
from capsa.core.text.quantities import count_of, show_seconds, show_size
from capsa.core.text.times import rfc3339
from capsa.errors import RefusedError
from capsa.faces.cli.commands.bin_restore import restore
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.keys.prompts import ask_whether, somebody_is_there
from capsa.faces.cli.line_buffer import gathering
from capsa.faces.cli.options import add_common, add_keys
from capsa.faces.cli.output import Json, Screen
from capsa.faces.cli.start import at_home
from capsa.faces.cli.versions import ID_SHOWN, show_size_of

_UNKNOWN: Final = "-"
_QUESTION: Final = (
    "This deletes everything in this computer's bin, also files of other members.\n"
    "It cannot be undone. Empty the bin? [y/N] "
)

EXPLANATION: Final = (
    "Removed files stay for seven days in the bin of every computer that has copies, and are then deleted.\n\n"
    "list shows whether a version is whole, partly there or gone, on this computer and on members that answer. "
    "Versions whose content is stored again under the same key are not listed.\n\n"
    "restore checks the blocks on this computer, fetches missing ones, and makes copies as put does (exit code 4 "
    "while some are missing). If a block is lost, the file is not restored. If the key has other content now, use "
    "--as to restore under another key, or with -r under another prefix. Retained files stay retained.\n\n"
    "empty asks first at a terminal, unless --yes is given. It cannot be undone. It also deletes what unfinished "
    "puts left. Other computers keep their copies for seven days, so restoring may still work. Stored and retained "
    "files are not touched."
)
EXAMPLES: Final = (
    ("capsa bin list", "list removed files, and until when they can be restored at least"),
    ("capsa bin restore sea.jpg", "restore the newest removed version"),
    ("capsa bin restore report.txt --version 2 --as old.txt", "restore another version, under another key"),
    ("capsa bin restore -r photos", "restore a folder"),
    ("capsa bin empty", "free the space of removed files on this computer now"),
)


def add_options(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", metavar="ACTION", required=True, help="list, restore or empty")
    for name, summary, arguments in (
        ("list", "list removed files, and until when they can be restored", _add_list),
        ("restore", "restore removed files", _add_restore),
        ("empty", "free the space of removed files on this computer now", _add_empty),
    ):
        action = actions.add_parser(name, help=summary, description=f"{summary.capitalize()}.", allow_abbrev=False)
        arguments(action)
        add_common(action, home=SUPPRESS, json=SUPPRESS, quiet=SUPPRESS)


def _add_list(parser: ArgumentParser) -> None:
    parser.add_argument("prefix", nargs="?", default="", metavar="PREFIX", help="the beginning of their keys")
    add_keys(parser)


def _add_restore(parser: ArgumentParser) -> None:
    parser.add_argument("keys", nargs="+", metavar="KEY", help="removed files; with -r a prefix")
    parser.add_argument("--as", dest="key", metavar="NEWKEY", help="restore one file under this key; with -r a prefix")
    parser.add_argument("--recursive", "-r", action="store_true", help="restore everything under a prefix")
    add_keys(parser)


def _add_empty(parser: ArgumentParser) -> None:
    parser.add_argument("--yes", action="store_true", help="do not ask first")


async def main(options: Namespace, screen: Screen) -> Exit | None:
    """List what was removed, restore it, or delete it."""
    match options.action:
        case "restore":
            return await restore(options, screen)
        case "list":
            await _list(options, screen)
        case _:
            await _empty(options, screen)
    return None


async def _list(options: Namespace, screen: Screen) -> None:
    asked = prefix_spellings(options.prefix)
    silent, found = 0, False
    async with at_home(options, keys=True, members=True) as context, gathering(screen):
        contents, now = await context.contents(), context.clock.now()
        prefix = await contents.spelling(asked, prefix=True)
        async for trashed in list_trashed(context.link, contents, prefix, now=now):
            screen.document(_as_json(trashed))
            screen.result(_as_text(trashed, now))
            silent, found = max(silent, trashed.blocks.silent), True
    if prefix and not found:
        screen.note(f"No removed file was under {prefix}. 'capsa bin list' lists all.")
    if silent:
        screen.note(f"{count_of(silent, 'node')} did not answer, and may have more.")


def _as_json(trashed: BinnedVersion) -> Json:
    version, blocks = trashed.removed.version, trashed.blocks
    return {
        "key": version.key,
        "version": trashed.removed.number,
        "id": version_id(version),
        "kind": version.kind.name.lower(),
        "size": version.size,
        "media_type": version.media_type,
        "removed": None if trashed.at is None else rfc3339(trashed.at),
        "until": None if trashed.until is None else rfc3339(trashed.until),
        "state": trashed.state,
        "blocks": {"all": version.blocks, "here": blocks.here, "elsewhere": blocks.elsewhere},
        "silent": blocks.silent,
    }


def _as_text(trashed: BinnedVersion, now: float) -> str:
    version = trashed.removed.version
    columns = (
        f"{show_size_of(version):>9}",
        f"{_UNKNOWN if trashed.at is None else rfc3339(trashed.at):20}",
        f"{trashed.removed.number:4}",
        version_id(version)[:ID_SHOWN],
        f"{_time_left(trashed, now):18}",
    )
    return f"{'  '.join(columns)}  {version.key}"


def _time_left(trashed: BinnedVersion, now: float) -> str:
    """Return the least time that it stays, or what is left of it, in a few words, so that keys fit beside them."""
    if trashed.state is not BinState.WHOLE:
        return trashed.state
    if trashed.until is None:
        return "on other nodes"
    return f"{show_seconds(max(0.0, trashed.until - now))} left"


async def _empty(options: Namespace, screen: Screen) -> None:
    async with at_home(options, members=True) as context:
        sure = options.yes or not somebody_is_there()
        if not (sure or await ask_whether(_QUESTION, context.workers, instead="Give --yes.")):
            raise RefusedError("The bin was not emptied.", "Answer y to empty it, or give --yes.")
        emptied = await empty_trash(context.link)
    screen.document(
        {
            "blocks": emptied.blocks,
            "bytes": emptied.size_bytes,
            "unfinished": emptied.unfinished,
            "freed": emptied.freed,
        }
    )
    screen.say(_sum_up(emptied))
    if emptied.unfinished:
        screen.note(
            f"Also deleted {show_size(emptied.unfinished)} left by unfinished puts. If repeated, they start again."
        )
    if emptied.left:
        screen.note(
            f"{count_of(emptied.left, 'block')} still in the bin: the node continues to delete them, or waits until "
            "other members confirm its clock."
        )
    screen.note("Other computers keep removed files for seven days.")


def _sum_up(emptied: EmptiedTrash) -> str:
    if not emptied.blocks and not emptied.freed:
        return "Nothing in the bin could be deleted yet." if emptied.left else "The bin was empty."
    what = f"Deleted {count_of(emptied.blocks, 'block')}, {show_size(emptied.size_bytes)}"
    if not emptied.freed:
        return f"{what}; the disk space is freed later, when more data is deleted."
    return f"{what}; {show_size(emptied.freed)} of disk space freed."
