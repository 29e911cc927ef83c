"""`unpublish`: let other members read a folder no longer."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.publications.folders import unpublish
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Screen, one_line
from capsa.faces.cli.start import at_home

EXPLANATION: Final = (
    "The files stay stored. Members keep what they have fetched, and somebody who noted how to read a file still can, "
    "for as long as you store this version of it."
)
EXAMPLES: Final = (
    ("capsa unpublish films", "let others read @YOU/films no longer"),
    ("capsa --json unpublish films", "the same in a script"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("name", metavar="NAME", help="the folder's name, as 'capsa publish' lists it")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """End a publication."""
    async with at_home(options, keys=True, members=True) as context:
        await unpublish(context, options.name)
    screen.document({"name": options.name})
    screen.say(f"{one_line(options.name)} is no longer published.")
