"""`capsa card`: print the contact card, which contains members' addresses and the network secret.

JSON: `card`
"""

from __future__ import annotations

from argparse import Namespace
from typing import Final

from capsa.advice import advise
from capsa.api.members.network import make_contact_card
from capsa.core.members.cards import format_card
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "The contact card contains members' addresses and the network secret, which a new computer needs to find the "
    "network. The card alone does not let anybody join. Together with your recovery words, it lets you recover your "
    "files on a new computer. Save a new card every few months, because members' addresses change."
)
EXAMPLES: Final = (
    ("capsa card", "print the contact card"),
    ("capsa card > card.txt", "save the card in a file, to keep with your recovery words"),
)


async def main(options: Namespace, screen: Screen) -> None:
    """Print the network's contact card."""
    async with connect_command(options) as context:
        card = await make_contact_card(context)
    if not card.members:
        hint = advise("This card contains no address yet. Start the node with `capsa up`, and then make a new card.")
        screen.note(hint.text)
    screen.document({"card": format_card(card)})
    screen.result(format_card(card))
