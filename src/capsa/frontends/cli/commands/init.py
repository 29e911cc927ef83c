"""`capsa init`: create a data directory with new keys, and found a new network.

The default of `--copies` is 1 at a terminal. In a script or a pipe, and with `--json` or `--quiet`, it is 3. The
computer is named after its host name. To do without a passphrase, press Enter at its prompt, and confirm.

JSON: `owner, network, node, phrase` (the recovery words)
"""

from __future__ import annotations

import sys
from argparse import ArgumentParser, Namespace
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.advice import advise
from capsa.api.home.create import check_is_free, found_network
from capsa.api.home.folder import note_words_shown
from capsa.api.results import NewHome, RecoveredHome
from capsa.core.members.statements import check_name
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.inputs import whole_number
from capsa.frontends.cli.keys.passphrases import new_passphrase
from capsa.frontends.cli.keys.prompts import can_prompt
from capsa.frontends.cli.options import PASSPHRASE, add_passphrase_options
from capsa.frontends.cli.output import Screen, is_terminal
from capsa.platform.terminal import is_null_device, may_be_started_by_hand

_WORDS_A_LINE: Final = 6
_COPIES_IF_INTERACTIVE: Final = 1
"""The default number of remote copies in interactive use: the first friend who joins then makes backups complete."""
_COPIES_IN_SCRIPTS: Final = 3

EXPLANATION: Final = (
    "The command prints 24 recovery words. Write them down and keep them secret: you need them to recover your files "
    "if this computer is lost. 'capsa kit' creates a printable recovery kit that contains them.\n\n"
    f"{PASSPHRASE}"
)
EXAMPLES: Final = (
    ("capsa init --name Ann", "ask for a new passphrase, create a network, and print the recovery words"),
    ("capsa init --copies 1 --no-passphrase", "create a network for two members, and store the keys unencrypted"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--name", default="", metavar="NAME", help="your name in the network (default: user name)")
    parser.add_argument("--copies", metavar="N", help="copies on other computers (default: 1, but 3 in a script)")
    parser.add_argument("--verbose", action="store_true", help="also print the ids of the owner, network and node")
    add_passphrase_options(parser, making=True)


def main(options: Namespace, screen: Screen) -> None:
    """Create a data directory and a new network, and print the recovery words."""
    root = new_home_root(options)
    copies = None if options.copies is None else whole_number(options.copies, "--copies")
    # The name is checked first, so that the user does not type a passphrase in vain.
    name = check_name(options.name)
    passphrase = new_passphrase(options, screen)
    if copies is None:
        copies = _COPIES_IF_INTERACTIVE if _is_run_interactively(screen) else _COPIES_IN_SCRIPTS
    show_new_home(
        found_network(root, name=name, passphrase=passphrase, copies=copies), screen, with_ids=options.verbose
    )
    screen.say(advise("\n`capsa kit` makes a recovery kit with these words.").text)
    screen.say(advise("If this computer is lost, give them to `capsa recover --from DISK` on another one.").text)
    screen.say(advise("Next, back up a folder to a disk: `capsa backup FOLDER --to DISK`").text)
    screen.say("To back up with friends, see 'capsa help invite'.")


def _is_run_interactively(screen: Screen) -> bool:
    """Whether a person typed this command at a terminal."""
    is_plain = not (screen.json or screen.quiet) and is_terminal(sys.stdin) and is_terminal(sys.stdout)
    return is_plain and may_be_started_by_hand() and can_prompt()


def record_words_printed(root: Path) -> None:
    """Remember that the recovery words were printed on stdout, unless that is the null device."""
    with suppress(OSError, ValueError):  # A program may have replaced stdout with an object that is not a file.
        if is_null_device(sys.stdout):
            return
    note_words_shown(root)


def new_home_root(options: Namespace) -> Path:
    """Return the path for the new data directory; raise `RefusedError` if a data directory already exists there."""
    root = home_root(options)
    check_is_free(root)
    return root


def show_new_home(home: NewHome, screen: Screen, *, with_ids: bool = True, **more: object) -> None:
    """Print the location, ids and recovery words of a new data directory. `more` adds fields to the JSON output."""
    screen.document({**ids_of(home), "phrase": home.phrase, **more})
    if with_ids:
        show_ids(home, screen)
    else:
        screen.result(f"Your keys are in the data directory {home.home}.")
    screen.result("\nThese 24 words bring your files back. Write them down, and keep them secret:\n")
    words = home.phrase.split()
    for start in range(0, len(words), _WORDS_A_LINE):
        screen.result("  " + " ".join(words[start : start + _WORDS_A_LINE]))
    record_words_printed(Path(home.home))


def ids_of(home: NewHome | RecoveredHome) -> dict[str, str]:
    """Return the owner id, network id and node id of a data directory."""
    return {"owner": home.owner, "network": home.network, "node": home.node}


def show_ids(home: NewHome | RecoveredHome, screen: Screen) -> None:
    """Print the path of a data directory, and its owner id, network id and node id."""
    screen.result(f"home     {home.home}")
    for noun, identifier in ids_of(home).items():
        screen.result(f"{noun:8} {identifier}")
