"""`capsa unpublish`: stop sharing a published folder with the other members.

JSON: `name`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.publications.folders import unpublish
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, one_line
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "The files stay stored. Members keep the files that they have already fetched. A member who saved the cap of a "
    "file can still read that version for as long as you store it."
)
EXAMPLES: Final = (
    ("capsa unpublish films", "stop publishing @YOU/films"),
    ("capsa --json unpublish films", "stop publishing and print the result as JSON"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("name", metavar="NAME", help="the folder's name, as 'capsa publish' lists it")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Stop sharing a published folder with the other members."""
    async with connect_command(options, keys=True, members=True) as context:
        await unpublish(context, options.name)
    screen.document({"name": options.name})
    screen.say(f"{one_line(options.name)} is no longer published.")
