"""`init`: a new owner with a new home, in a new network."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from pathlib import Path
from typing import Final

from capsa.api.home.create import check_is_free, create_home
from capsa.api.results import NewHome, RecoveredHome
from capsa.core.members.statements import check_name
from capsa.faces.cli.homes import home_root
from capsa.faces.cli.inputs import whole_number
from capsa.faces.cli.keys.passphrases import new_passphrase
from capsa.faces.cli.options import PASSPHRASE, add_keys
from capsa.faces.cli.output import Screen

_WORDS_A_LINE: Final = 6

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
    parser.add_argument("--copies", default="3", metavar="N", help="copies on other nodes (default 3)")
    add_keys(parser, making=True)


def main(options: Namespace, screen: Screen) -> None:
    """Make a home and a network."""
    root = free_place(options)
    copies = whole_number(options.copies, "--copies")
    name = check_name(options.name)  # before the passphrase is asked for
    show_new_home(create_home(root, name=name, passphrase=new_passphrase(options, screen), copies=copies), screen)
    screen.say("\nBack up to a disk with 'capsa backup FOLDER --to DISK'; 'capsa recover --from DISK' reads it later.")
    screen.say("To keep copies at friends, start the node with 'capsa up'; then invite them with 'capsa invite'.")


def free_place(options: Namespace) -> Path:
    """Return where the home is to be made; raises `RefusedError` if one is there."""
    root = home_root(options)
    check_is_free(root)
    return root


def show_new_home(home: NewHome, screen: Screen, **more: object) -> None:
    """Show what was made, with the recovery words; `--json` has `more`."""
    screen.document({**ids_of(home), "phrase": home.phrase, **more})
    show_ids(home, screen)
    screen.result("\nThese 24 words bring your files back. Write them down, and keep them secret:\n")
    words = home.phrase.split()
    for start in range(0, len(words), _WORDS_A_LINE):
        screen.result("  " + " ".join(words[start : start + _WORDS_A_LINE]))
    screen.say("\nWhen others have joined, 'capsa kit' makes a page to print, with these words and members' addresses.")


def ids_of(home: NewHome | RecoveredHome) -> dict[str, str]:
    """Return whose home this is, of which network, and its node."""
    return {"owner": home.owner, "network": home.network, "node": home.node}


def show_ids(home: NewHome | RecoveredHome, screen: Screen) -> None:
    """Show where the home is, and its ids."""
    screen.result(f"home     {home.home}")
    for noun, identifier in ids_of(home).items():
        screen.result(f"{noun:8} {identifier}")
