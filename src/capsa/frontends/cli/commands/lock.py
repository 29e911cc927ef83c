"""`capsa lock`: make the running node forget the owner's unlocked keys.

An automatic drill that is running stops, and continues when the keys are unlocked again.

JSON: `unlocked`
"""

from __future__ import annotations

import asyncio
from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.keystore.keychain import forget_keys
from capsa.api.keystore.unattended import choose_passphrase_file
from capsa.api.keystore.unlock import lock_node_keys
from capsa.core.keystore.key_file import OpenKeystore
from capsa.frontends.cli.keys.passphrases import NO_PASSPHRASE
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import connect_command

EXAMPLES: Final = (
    ("capsa lock", "make the node forget your unlocked keys now"),
    ("capsa --json lock", "lock the keys and print the result as JSON"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--keychain", action="store_true", help="also remove the keys from this computer's keychain")
    parser.add_argument("--unattended", action="store_true", help="also stop the node from reading the passphrase file")


async def main(options: Namespace, screen: Screen) -> None:
    """Make the running node forget the unlocked keys, and optionally turn off unattended unlocking."""
    async with connect_command(options) as context:
        await lock_node_keys(context.link)
        if options.keychain:
            await asyncio.to_thread(forget_keys, context.home)
        if options.unattended:
            await choose_passphrase_file(context.home, None)
        still_open = isinstance(context.home.keystore(), OpenKeystore)
    screen.document({"unlocked": still_open})
    screen.say(NO_PASSPHRASE if still_open else "The keys are locked.")
