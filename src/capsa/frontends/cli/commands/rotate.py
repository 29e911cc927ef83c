"""`capsa rotate`: change the network secret, or stop accepting the old secrets.

JSON: `number, taken` (how many other nodes adopted the secret immediately), `outdated` (always empty), `finished`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.members.rotation import rotate
from capsa.core.text.quantities import count_of
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "The network secret hides the network from strangers. It is part of every invite, contact card and recovery kit. "
    "Change it if a computer or a contact card was stolen. Members' computers adopt the new secret automatically, now "
    "or when they are next online. Existing recovery kits and unused invites still work.\n\n"
    "A computer that connects with an old secret must adopt the new one before it can do anything else. Only nodes of "
    "the previous release still accept computers that are too old for that; --finish makes them stop."
)
EXAMPLES: Final = (
    ("capsa rotate", "change the network secret"),
    ("capsa --json rotate | jq .taken", "change it, and print how many computers have adopted it at once"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--finish", action="store_true", help="stop accepting old secrets")
    parser.add_argument("--yes", action="store_true", help="accepted for scripts; the command never asks")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Change the network's secret, or finish an earlier change."""
    async with connect_command(options, keys=True, members=True) as context:
        done = await rotate(context, finish=options.finish)
    screen.document(done)
    if done.finished:
        screen.say("Computers that cannot adopt the new secret can no longer connect.")
        return
    screen.say(
        f"The network has a new secret. {count_of(done.taken, 'other computer')} adopted it; the rest will follow."
    )
    screen.say("Print a new recovery kit with 'capsa kit' when you can. The old one still works.")
