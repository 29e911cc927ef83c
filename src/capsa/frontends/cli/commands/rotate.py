"""`capsa rotate`: change the network secret, or stop accepting the old secrets.

JSON: `number, taken` (how many other nodes adopted the secret immediately), `outdated[{node, owner, name}], finished`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.api.members.rotation import find_outdated, rotate
from capsa.api.results import NamedNode
from capsa.core.text.quantities import count_of
from capsa.errors import RefusedError
from capsa.frontends.cli.keys.prompts import confirm
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, show_name
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "The network secret hides the network from strangers. It is part of every invite, contact card and recovery kit. "
    "Change it if a computer or a contact card was stolen. Members' computers adopt the new secret automatically, now "
    "or when they are next online. Existing recovery kits and unused invites still work.\n\n"
    "Computers with an old version of capsa cannot adopt the new secret, and keep using the old one. After they are "
    "upgraded, run the command with --finish to stop accepting old secrets. It lists the computers that still use "
    "one, and asks for confirmation unless you give --yes."
)
EXAMPLES: Final = (
    ("capsa rotate", "change the network secret"),
    ("capsa rotate --finish", "stop accepting computers that know only an old secret"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--finish", action="store_true", help="stop accepting old secrets")
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Change the network's secret, or finish an earlier change."""
    async with connect_command(options, keys=True, members=True) as context:
        if options.finish and not options.yes:
            await _confirm_lockout(context)
        done = await rotate(context, finish=options.finish)
    screen.document(done)
    if done.finished:
        screen.say("Computers that cannot adopt the new secret can no longer connect.")
        if done.outdated:
            screen.say(f"Update capsa on {show_nodes(done.outdated)}: until then, they cannot connect.")
        return
    screen.say(
        f"The network has a new secret. {count_of(done.taken, 'other computer')} adopted it; the rest will follow."
    )
    screen.say("Print a new recovery kit with 'capsa kit' when you can. The old one still works.")
    if done.outdated:
        screen.say(
            f"These computers cannot adopt it yet, and still use the old secret: {show_nodes(done.outdated)}. Update "
            "capsa there, and start its node. Then run 'capsa rotate --finish'."
        )


async def _confirm_lockout(context: CommandContext) -> None:
    """Ask for confirmation if rejecting old network secrets would lock out nodes; raise `RefusedError` unless given."""
    outdated = await find_outdated(context)
    if not outdated:
        return
    shut_out = f"This shuts out {show_nodes(outdated)}, where capsa is too old for a new secret"
    hint = "Update capsa there and start its node, or give --yes."
    await confirm(
        f"{shut_out}.\nUpdate capsa there first. Finish nevertheless?",
        context.workers,
        unasked=RefusedError(f"{shut_out}.", hint),
        declined=RefusedError("Nothing was changed.", hint),
    )


def show_nodes(nodes: Sequence[NamedNode]) -> str:
    """Return the names of the nodes, separated by commas."""
    return ", ".join(show_name(one.name, one.node) for one in nodes)
