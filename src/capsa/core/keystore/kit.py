"""The recovery kit: a page of text with an owner's recovery words and a contact card.

`capsa.core.keystore.recovery_phrase` finds the words in it, and `capsa.core.members.cards` the card, as in any other
text.
"""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from capsa.core.ids import OwnerId, format_id
from capsa.core.keystore.recovery_phrase import PHRASE_WORDS
from capsa.core.members.cards import ContactCard, format_card, make_card

WIDTH: Final = 80

_COLUMNS: Final = 4
_INDENT: Final = "    "
_WORD_WIDTH: Final = 12
_CARD_WIDTH: Final = 64

INTRODUCTION: Final = (
    "If the computer of {name} is lost, this page brings back all files stored with capsa, on a new computer. Anyone "
    "who has this page can read all these files. Keep it where you keep your passport, and keep no copy on the "
    "computer."
)
LOST: Final = (
    ("Install capsa on the new computer, and type or copy the words and the card of this page into a file.", ""),
    ("Get everything back:", "capsa recover --kit FILE"),
    ("Or give the card on the command line, and type the 24 words when asked for them:", "capsa recover CARD"),
    ("List your files, and fetch what you need:", "capsa ls"),
    ("", "capsa get -r FOLDER -o WHERE"),
    ("Delete the file with the words, and keep the new node running:", "capsa up"),
)
"""The steps after the loss of a computer: an explanation, and the command for it."""
AFTERWORD: Final = (
    "The words never expire. The card has the addresses of members on the day above. If no member answers there, ask "
    "any member for a new card ('capsa card'), and add it: 'capsa recover --kit FILE CARD'. Print a new kit every few "
    "months. If the person who leads the network is gone, the member they named takes over: see 'capsa help "
    "succession'."
)


@dataclass(frozen=True, slots=True, repr=False)
class Kit:
    """The content of a recovery kit. `name` is the owner's, `network` the founder's name; `made` a date."""

    owner: OwnerId
    name: str
    network: str
    made: str
    words: tuple[str, ...]
    card: ContactCard

    def __post_init__(self) -> None:
        assert len(self.words) == PHRASE_WORDS

    @property
    def facts(self) -> tuple[tuple[str, str, str], ...]:
        """Return the subjects of the page: a noun, a name and an id for each."""
        return (
            ("owner", self.name, format_id(self.owner)),
            ("network", f"of {self.network}" if self.network else "", format_id(self.card.network)),
            ("made", self.made, ""),
        )

    @property
    def introduction(self) -> str:
        return INTRODUCTION.format(name=self.name or "this owner")


def format_kit(kit: Kit, code: str) -> str:
    """Return the kit as text of at most `WIDTH` columns; `code` is a picture of the card, of any height."""
    sections = [
        "CAPSA RECOVERY KIT\n" + "=" * 18,
        textwrap.fill(kit.introduction, WIDTH),
        "\n".join(f"{_INDENT}{noun:8} {' '.join(filter(None, fact))}" for noun, *fact in kit.facts),
        "THE RECOVERY WORDS, 24 in all, to be read line by line\n\n" + _show_words(kit.words),
        "THE CONTACT CARD, as text and as a QR code (with fewer addresses)\n\n"
        + textwrap.indent("\n".join(textwrap.wrap(format_card(kit.card), _CARD_WIDTH)), _INDENT)
        + f"\n{_INDENT}(end of the card)",
        code.rstrip("\n"),
        "IF THE COMPUTER IS LOST\n\n" + _show_steps(),
        textwrap.fill(AFTERWORD, WIDTH),
    ]
    return "\n\n".join(sections) + "\n"


def shorten_card(card: ContactCard, length_max: int) -> ContactCard:
    """Return the card with as many of its first members as fit into a text of `length_max` characters.

    Without members it is shortest, and may still be longer.
    """
    for count in range(len(card.members), 0, -1):
        shorter = make_card(card.founding_statement, card.secret, card.members[:count])
        if len(format_card(shorter)) <= length_max:
            return shorter
    return make_card(card.founding_statement, card.secret, ())


def _show_words(words: Sequence[str]) -> str:
    lines = (range(start, min(start + _COLUMNS, len(words))) for start in range(0, len(words), _COLUMNS))
    shown = ("".join(f"{index + 1:4}  {words[index]:{_WORD_WIDTH}}" for index in line).rstrip() for line in lines)
    return "\n".join(f"  {line}" for line in shown)


def _show_steps() -> str:
    lines: list[str] = []
    for what, command in LOST:
        if what:
            lines += textwrap.wrap(what, WIDTH, initial_indent="  - ", subsequent_indent=_INDENT)
        if command:
            lines.append(f"{_INDENT}{_INDENT}{command}")
    return "\n".join(lines)
