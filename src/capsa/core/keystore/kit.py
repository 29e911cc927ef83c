"""The recovery kit: a page of text with an owner's recovery words and a contact card.

`capsa.core.keystore.recovery_phrase` finds the words in it, and `capsa.core.members.cards` the card, as in any other
text.
"""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from capsa.core.ids import OwnerId, format_id
from capsa.core.keystore.recovery_phrase import PHRASE_WORDS
from capsa.core.members.cards import ContactCard, format_card, make_card
from capsa.core.text.armour import SCHEME_CARD
from capsa.core.text.numbered_lines import LINE_LENGTH, number_lines

WIDTH: Final = 80

_COLUMNS: Final = 4
_INDENT: Final = "    "
_WORD_WIDTH: Final = 12
_PRINTED_MAX: Final = len(SCHEME_CARD) + 1 + 28 * LINE_LENGTH
"""The maximum length in characters of the contact card on a recovery kit. One sheet fits 28 lines."""

INTRODUCTION: Final = (
    "If the computer of {name} is lost, this kit brings back all files stored with capsa, on a new computer. Anyone "
    "who has this kit can read all these files. Keep it where you keep your passport, and keep no copy on the "
    "computer."
)
LOST: Final = (
    ("Install capsa on the new computer, and open its web UI:", "capsa web"),
    (
        'Choose "I lost my computer", and type the 24 words. Then choose your backup disk or server, or give the '
        "contact card below: a photo of the QR code, or the numbered lines. Any member's card or invite works, too.",
        "",
    ),
    ('Say which computer was lost, then choose "Restore my folders".', ""),
)
"""The steps after the loss of a computer: an explanation, and the command for it."""
AT_A_TERMINAL: Final = (
    ("capsa recover --from DISK", "from a backup disk or server; or use the next line"),
    ("capsa recover --kit FILE", "FILE has the words and the card; then delete it"),
    ("capsa resume --restore", "restores your folders, unless recover did"),
    ("capsa get -r . -o WHERE", "fetches all your files"),
    ("capsa up", "keeps the new node running"),
)
"""The recovery kit's instructions for the command line, as pairs of a command and its explanation."""
AFTERWORD: Final = (
    "The words never expire, but addresses on the card do: print a new kit every few months. If no member answers, ask "
    "any member for the card on their Network page ('capsa card'). If the person who leads the network is gone, see "
    "'capsa help succession'."
)


@dataclass(frozen=True, slots=True, repr=False)
class Kit:
    """The content of a printable recovery kit: the recovery words, a contact card, and whose they are."""

    owner: OwnerId
    name: str
    network: str
    """The name of the network's founder."""
    made: str
    """The date on which the kit was made."""
    words: tuple[str, ...]
    card: ContactCard

    def __post_init__(self) -> None:
        assert len(self.words) == PHRASE_WORDS

    @property
    def facts(self) -> tuple[tuple[str, str, str], ...]:
        """Return the rows (label, name, id) that identify the kit's owner, its network and its date."""
        return (
            ("owner", self.name, format_id(self.owner)),
            ("network", f"of {self.network}" if self.network else "", format_id(self.card.network)),
            ("made", self.made, ""),
        )

    @property
    def introduction(self) -> str:
        return INTRODUCTION.format(name=self.name or "this owner")

    @property
    def printed(self) -> ContactCard:
        """Return the contact card, shortened so that it fits on the printed sheet."""
        return self.card_within(_PRINTED_MAX)

    @property
    def lines(self) -> list[tuple[int, str, str]]:
        """Return the contact card as lines for typing, without its scheme: (number, characters, checksum)."""
        return number_lines(format_card(self.printed).partition(":")[2])

    def card_within(self, length_max: int) -> ContactCard:
        """Return the contact card, with members dropped until its text fits the given length.

        The owner's own computers are dropped first, since they are lost by the time the kit is needed.
        """
        if len(format_card(self.card)) <= length_max:
            return self.card
        members = sorted(self.card.members, key=lambda member: member.owner == self.owner)
        return shorten_card(replace(self.card, members=tuple(members)), length_max)


def format_kit(kit: Kit, code: str) -> str:
    """Return the kit as text of at most `WIDTH` columns; `code` is a picture of the card, of any height."""
    sections = [
        "CAPSA RECOVERY KIT\n" + "=" * 18,
        "THE RECOVERY WORDS, 24 in all, to be read line by line\n\n" + _show_words(kit.words),
        textwrap.fill(kit.introduction, WIDTH),
        "\n".join(f"{_INDENT}{noun:8} {' '.join(filter(None, fact))}" for noun, *fact in kit.facts),
        "IF THE COMPUTER IS LOST\n\n" + _show_steps(),
        "THE CONTACT CARD, as lines to type and as a QR code\n\n" + _show_card(kit),
        code.rstrip("\n"),
        textwrap.fill(AFTERWORD, WIDTH),
    ]
    return "\n\n".join(sections) + "\n"


def shorten_card(card: ContactCard, length_max: int) -> ContactCard:
    """Return the card with as many of its first members as fit into a text of `length_max` characters.

    A member that does not fit whole keeps its first addresses. Without members a card may still be too long.
    """
    shorter = make_card(card.founding_statement, card.secret, ())
    for member in card.members:
        for count in range(len(member.addresses), 0, -1):
            longer = replace(shorter, members=(*shorter.members, replace(member, addresses=member.addresses[:count])))
            if len(format_card(longer)) <= length_max:
                shorter = longer
                break
    return shorter


def _show_words(words: Sequence[str]) -> str:
    lines = (range(start, min(start + _COLUMNS, len(words))) for start in range(0, len(words), _COLUMNS))
    shown = ("".join(f"{index + 1:4}  {words[index]:{_WORD_WIDTH}}" for index in line).rstrip() for line in lines)
    return "\n".join(f"  {line}" for line in shown)


def _show_card(kit: Kit) -> str:
    lines = (f"{number:2}  {groups}  {check}" for number, groups, check in kit.lines)
    return textwrap.indent("\n".join((f"{SCHEME_CARD}:", *lines)), _INDENT)


def _show_steps() -> str:
    steps = (
        textwrap.fill(f"{what} {command}", WIDTH, initial_indent="  - ", subsequent_indent=_INDENT)
        for what, command in LOST
    )
    width = max(len(command) for command, _ in AT_A_TERMINAL)
    commands = (f"  {command:{width}}  {note}" for command, note in AT_A_TERMINAL)
    return "\n".join((*steps, "", "Or at a terminal:", *commands))
