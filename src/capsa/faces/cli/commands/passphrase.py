"""`passphrase`: what opens the owner's keys. The keys, and what a node keeps of them, stay the same."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from contextlib import closing
from typing import Final

from capsa.api.home.folder import Home
from capsa.api.keystore.unattended import renew_saved
from capsa.api.keystore.unlock import change_passphrase
from capsa.api.runtime import ThreadWorkers
from capsa.core.keystore.key_file import check_new_passphrase
from capsa.errors import UsageError
from capsa.faces.cli.homes import home_root
from capsa.faces.cli.keys.passphrases import NO_PASSPHRASE, CommandUnlocker, ask_new
from capsa.faces.cli.options import add_keys, expanded
from capsa.faces.cli.output import Screen

_WAYS: Final = "Give --new-passphrase-file, or --remove to store the keys unencrypted."

EXPLANATION: Final = (
    "The passphrase encrypts your keys on this computer. Changing it does not change the keys or the stored files. "
    "Earlier copies of the data directory can still be unlocked with the old passphrase."
)
EXAMPLES: Final = (
    ("capsa passphrase", "ask for the old passphrase, and then twice for the new one"),
    ("capsa passphrase --remove", "store the keys unencrypted from now on"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--new-passphrase-file",
        type=expanded,
        metavar="FILE",
        help="read the new passphrase from this file ('-' for stdin)",
    )
    parser.add_argument("--remove", action="store_true", help="store the keys unencrypted from now on")
    add_keys(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Set, change or remove the passphrase."""
    if options.remove and options.new_passphrase_file is not None:
        raise UsageError("--remove and --new-passphrase-file exclude each other.", "Leave out one of them.")
    home, unlocker = Home.open(home_root(options)), CommandUnlocker(options)
    before = home.keystore()
    entropy = await unlocker.reveal(home)
    with closing(ThreadWorkers()) as workers:
        new = None if options.remove else await _new(options, screen, workers)
        await change_passphrase(home, before, entropy, new, workers)
    await renew_saved(home, new)
    screen.document({"passphrase": not options.remove})
    screen.say(
        NO_PASSPHRASE
        if options.remove
        else "The new passphrase is set. Earlier copies of the data directory can still be unlocked as before."
    )


async def _new(options: Namespace, screen: Screen, workers: ThreadWorkers) -> str:
    if options.new_passphrase_file is None:
        return await ask_new(screen, workers, _WAYS)
    from capsa.faces.cli.keys.secretfiles import read_passphrases

    return check_new_passphrase((await read_passphrases(options.new_passphrase_file, screen, workers))[0])
