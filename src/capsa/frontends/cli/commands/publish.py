"""`capsa publish`: let all members read a folder, or list the folders that you publish.

`ls`, `get`, `info` and `find --prefix` accept `@MEMBER/NAME/…` as a stored path. `ls @` lists all published folders,
and `ls @MEMBER` lists the folders of one member. They exit with status 3 if there are none.

JSON, also of `ls @`: a line for each folder, with `path, member, owner, name, key` (the folder's path in that member's
catalog) and `published` (the time of its last change)
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.api.members.roster import ask_members
from capsa.api.publications.folders import list_published, publish
from capsa.api.thumbnails.update import update_thumbnails
from capsa.core.files.names import SEPARATOR
from capsa.core.text.quantities import count_of
from capsa.errors import CapsaError, RefusedError
from capsa.frontends.cli.keys.prompts import ask_whether, can_prompt
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "All members can list, search and fetch the files in a published folder, including files that you add later, even "
    "while your computers are offline. Members also see the names of the folder and its parent folders. 'capsa "
    "unpublish' stops publishing, but members keep what they have already fetched. Without PREFIX, the command lists "
    "the folders that you publish.\n\n"
    "If a member has stored a file of their own under a path such as @Ann/films, their own file takes precedence over "
    "the published one."
)
EXAMPLES: Final = (
    ("capsa publish media/films", "let all members read this folder as @YOU/films"),
    ("capsa publish media/films --name movies", "publish the folder under another name, as @YOU/movies"),
    ("capsa publish", "list the folders that you publish"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("prefix", nargs="?", metavar="PREFIX", help="the stored folder to publish")
    parser.add_argument(
        "--name", default="", metavar="NAME", help="the name that others see (default: the folder's name)"
    )
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Publish a folder, or list the published ones."""
    async with connect_command(options, keys=True, members=True) as context:
        published = await list_published(context)
        if options.prefix is not None:
            if not published:
                await _confirm_publishing(context, options, screen)
            published = [await publish(context, options.prefix, options.name)]
        for folder in published:
            screen.document(folder)
            screen.result(f"{one_line(folder.path)}  {one_line(folder.key)}")
        if options.prefix is not None:
            await _make_thumbnails(context, published[0].key, screen)
    if not published:
        screen.note("You publish no folder.")


async def _make_thumbnails(context: CommandContext, path: str, screen: Screen) -> None:
    def begin(photos: int) -> None:
        screen.note(
            f"Creating thumbnails for {count_of(photos, 'photo')}. If you press Ctrl-C, the folder stays published."
        )

    try:
        await update_thumbnails(context, path + SEPARATOR, begin=begin)
    except CapsaError as error:
        screen.note(f"Some photos have no thumbnail yet: {error.message}")


async def _confirm_publishing(context: CommandContext, options: Namespace, screen: Screen) -> None:
    """Warn that all members can read a published folder; raise `RefusedError` if the user declines at a terminal."""
    people = count_of(len(await ask_members(context)), "person", "people")
    readers = (
        f"All members of this network ({people} now, and all who join later) can then "
        f"read all files in {one_line(options.prefix)}. What they have read cannot be taken back."
    )
    if options.yes or not can_prompt():
        screen.note(readers)
    elif not await ask_whether(f"{readers}\nPublish it? [y/N] ", context.workers, instead="Give --yes."):
        raise RefusedError("Nothing was published.", "To let one person read a file, use 'capsa share'.")
