"""`capsa copies`: show or change on how many other computers the owner's files are stored.

A number that is higher than the number of computers that offer space is refused.

JSON: `copies`, `holders` (the number of other computers that offer space), `reachable` (how many of those answer), and
`suggested` (the number of copies that capsa suggests for the computers that answer)
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.members.choices import ask_copy_policy, set_copies
from capsa.core.text.quantities import count_of
from capsa.frontends.cli.inputs import whole_number
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "The number applies on all your computers, and also to stored files and snapshots, except to files stored with "
    "--copies 0. If you raise it, the nodes make the copies, and 'capsa wait' waits for them. If you lower it, stored "
    "files count as complete with fewer copies, but keep the copies that they were stored with. Without N, the "
    "command shows the number."
)
EXAMPLES: Final = (
    ("capsa copies", "show the number"),
    ("capsa copies 2", "keep everything on two other computers"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("number", nargs="?", metavar="N", help="copies on other computers, 1 to 64")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Show or change the number of remote copies that the owner's files should have."""
    number = None if options.number is None else whole_number(options.number, "N")
    async with connect_command(options, keys=number is not None, members=True) as connection:
        policy = await (ask_copy_policy(connection) if number is None else set_copies(connection, number))
    screen.document(policy)
    offers = count_of(policy.holders, "offers", "offer")
    screen.say(f"Your files are to be on {count_of(policy.copies, 'other computer')}; {offers} space.")
