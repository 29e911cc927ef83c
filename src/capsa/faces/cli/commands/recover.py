"""`recover`: a new device of an owner who has the recovery words and a contact card."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.home.create import is_home_of, recover_home
from capsa.api.home.recovery_phrase import read_phrase, wordlist
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.recovery_phrase import PHRASE_WORDS
from capsa.core.members.cards import ContactCard, parse_card_or_invite
from capsa.core.text.armour import SCHEME_CARD, has_scheme
from capsa.errors import UsageError
from capsa.faces.cli.commands.init import ids_of, show_ids
from capsa.faces.cli.homes import home_root
from capsa.faces.cli.inputs import STDIN, read_pasted, read_text
from capsa.faces.cli.keys.passphrases import new_passphrase
from capsa.faces.cli.keys.prompts import ask_words, read_or_paste, somebody_is_there
from capsa.faces.cli.options import add_keys, expanded
from capsa.faces.cli.output import Screen
from capsa.faces.cli.runner import run

EXPLANATION: Final = (
    "This computer becomes another device of the same owner: it can list and fetch all files, and what you store "
    "here appears on the other devices. 'capsa revoke' shuts out a lost one. If fewer than three members answer, "
    "very recent files may be missing: repeat the command when more are online."
)
EXAMPLES: Final = (
    ("capsa recover --kit kit.txt --name laptop", "with a recovery kit, which has the words and a card"),
    ("capsa recover --kit kit.txt card.txt", "with another member's card, if the kit's is too old"),
    ("capsa recover --phrase-file words.txt capsa-card:…", "with a card, and the 24 words in a file"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "card", nargs="?", metavar="CARD|INVITE", help="a contact card, an invite, or a file; '-': stdin"
    )
    parser.add_argument(
        "--kit", type=expanded, metavar="F", help="a file with a recovery kit (words and card); CARD replaces its card"
    )
    parser.add_argument(
        "--phrase-file", type=expanded, metavar="F", help="a file with the 24 words ('-': stdin); default: ask"
    )
    parser.add_argument("--name", default="", metavar="N", help="a name for this computer, such as laptop")
    add_keys(parser, making=True)


def main(options: Namespace, screen: Screen) -> None:
    """Make a home for an owner who has others; a repeat in the same folder asks all members again."""
    root = home_root(options)
    entropy, card = _given(options, screen)
    known = is_home_of(root, OwnerKeys.from_entropy(entropy), card)
    passphrase = None if known else new_passphrase(options, screen)
    home = run(recover_home(root, entropy, card, name=options.name, passphrase=passphrase))
    screen.document({**ids_of(home), "files": home.files, "answered": home.answered, "warnings": home.warnings})
    show_ids(home, screen)
    screen.result(f"files    {home.files}")
    screen.result(f"answered {home.answered} of {home.others} other members")
    for warning in home.warnings:
        screen.note(warning)
    screen.say("\nList your files with 'capsa ls', and fetch them with 'capsa get'. Start the node with 'capsa up'.")


def _given(options: Namespace, screen: Screen) -> tuple[bytes, ContactCard]:
    """Return the owner's entropy and the card; `UsageError` if they are malformed, or words are given twice.

    A card that was given beside a kit counts in place of the kit's, which may be old or missing.
    """
    if options.kit is None:
        text = _card_text(options.card)
        card = _card(text)
        if options.phrase_file is None and wordlist().count(text) >= PHRASE_WORDS:  # a kit, given as CARD
            return read_phrase(text), card
        return read_phrase(_phrase_text(options.phrase_file, screen)), card
    if options.phrase_file is not None:
        raise UsageError("A kit already has the recovery words.", "Leave out --kit or --phrase-file.")
    kit = read_text(options.kit)
    if has_scheme(SCHEME_CARD, kit) and wordlist().count(kit) < PHRASE_WORDS // 2:
        raise UsageError(
            "This is a contact card, not a kit: it has no recovery words.",
            "Give it as CARD, and type the words when asked.",
        )
    entropy = read_phrase(kit)
    if options.card is not None:
        return entropy, _card(_card_text(options.card))
    try:
        return entropy, _card(kit)
    except UsageError as error:
        problem = error.message if has_scheme(SCHEME_CARD, kit) else "This kit has no contact card."
        hint = "Ask any member for another ('capsa card'), and give it as CARD in addition to --kit."
        raise UsageError(problem, hint) from None


def _card_text(given: str | None) -> str:
    """Return the card as it was given: itself, within an invite, or in a file; on stdin for `-` or nothing."""
    if given in (None, STDIN):
        return read_or_paste(STDIN, "the contact card")
    return read_pasted(given, "a contact card")


def _card(text: str) -> ContactCard:
    """Return the card in a text, which may be an invite's; `UsageError` if there is none, or it leads nowhere."""
    card = parse_card_or_invite(text)
    if not any(contact.addresses for contact in card.members):
        raise UsageError("This card has no addresses.", "Ask a member whose node runs for a new one.")
    return card


def _phrase_text(path: str | None, screen: Screen) -> str:
    """Read the recovery words from a file, or have them typed at the terminal, which does not show it."""
    if path is not None:
        return read_text(path)
    if not somebody_is_there():
        raise UsageError(
            "No recovery words were given, and there is no terminal to ask for them.", "Give --phrase-file."
        )
    return ask_words(f"The {PHRASE_WORDS} recovery words: ")
