"""`card`: how to reach the network."""

from __future__ import annotations

from argparse import Namespace
from typing import Final

from capsa.api.members.network import make_contact_card
from capsa.core.members.cards import ContactCard, format_card
from capsa.faces.cli.output import Screen
from capsa.faces.cli.start import at_home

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
    async with at_home(options) as context:
        card = await make_contact_card(context)
    note_loneliness(card, screen)
    screen.document({"card": format_card(card)})
    screen.result(format_card(card))


def note_loneliness(card: ContactCard, screen: Screen) -> None:
    """Say so where a card leads to no member yet."""
    if not card.members:
        screen.note("No member can be reached with this yet: start a node with 'capsa up', then make a new one.")
