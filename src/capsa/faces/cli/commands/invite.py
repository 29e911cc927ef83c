"""`invite`: a contact card, and a grant to a one-time key that only the invite holds."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.members.network import make_invite
from capsa.core.text.quantities import parse_duration, show_seconds
from capsa.faces.cli.commands.card import note_loneliness
from capsa.faces.cli.options import add_keys
from capsa.faces.cli.output import Screen
from capsa.faces.cli.start import at_home

EXPLANATION: Final = (
    "An invite can be used once, by anyone who has it, so send it over a private channel. You do not have to be "
    "online when it is used, because any member's node can accept the new member."
)
EXAMPLES: Final = (
    ("capsa invite", "print an invite for one person, valid for two days"),
    ("capsa invite --expires 2h > invite.txt", "write an invite to a file, valid for two hours"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--expires", default="48h", metavar="TIME", help="how long the invite is valid (default 48h)")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Print an invite for one person."""
    seconds = parse_duration(options.expires)
    async with at_home(options, keys=True) as context:
        made, card = await make_invite(context, seconds)
    note_loneliness(card, screen)
    screen.document(made)
    screen.result(made.invite)
    screen.note(f"This invite lets one person join within {show_seconds(seconds)}. Send it over a private channel.")
