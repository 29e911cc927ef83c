"""Print a long base32 text as short numbered lines with checksums, so that a typing error is traced to its line.

` 7  sqazl kdgn5 2w4zd jnzt4 iagee alrvr 7sdry w3ufl  k2m` (docs/specifications/format.md). `capsa.core.text.armour`
reads them back.
"""

from __future__ import annotations

from itertools import count
from textwrap import wrap
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.core.ids import to_base32
from capsa.core.keys import Label, length_prefixed

LINE_LENGTH: Final = 40
"""Characters of the text in one line, without its number and its check."""
_GROUP_LENGTH: Final = 5
_CHECK_LENGTH: Final = 3
_MISREAD: Final = (str.maketrans("018", "olb"), str.maketrans("018", "oib"))
"""Digits that base32 does not have, and the letters that they are mistaken for (RFC 4648, section 3.4)."""


class TypedLines(Struct, frozen=True):
    """The result of reading typed numbered lines, up to the first line whose checksum fails."""

    right: int
    """The number of lines with a valid checksum."""
    text: str
    """The joined content of the valid lines."""
    rest: str
    """The remaining input, after the next line's number.

    It includes the short last line, whose end only the checksum of the whole text can find.
    """


def number_lines(text: str) -> list[tuple[int, str, str]]:
    """Return the number, the groups of characters and the check of each line of a text in base32."""
    return [
        (number, " ".join(wrap(line, _GROUP_LENGTH)), _check(number, line))
        for number, line in enumerate(wrap(text, LINE_LENGTH), 1)
    ]


def read_lines(typed: str) -> TypedLines:
    """Split typed input into lines and verify their checksums. The input has only lower-case letters and digits.

    Either all lines or none must have their numbers.
    """
    lines: list[str] = []
    numbered, place = typed.startswith("1"), 0
    for number in count(1):
        if numbered and typed.startswith(str(number), place):
            place += len(str(number))
        end = place + LINE_LENGTH + _CHECK_LENGTH
        right = [one for one in spellings(typed[place:end]) if one[LINE_LENGTH:] == _check(number, one[:LINE_LENGTH])]
        if not right:
            break
        lines.append(right[0][:LINE_LENGTH])
        place = end
    return TypedLines(len(lines), "".join(lines), typed[place:])


def spellings(typed: str) -> tuple[str, ...]:
    """Return the possible readings of typed base32, with the digits 0, 1 and 8 corrected to similar letters."""
    return tuple(dict.fromkeys((typed, *(typed.translate(table) for table in _MISREAD))))


def _check(number: int, line: str) -> str:
    checked = length_prefixed(Label.LINE_CHECK.encode(), str(number).encode(), line.encode())
    return to_base32(blake3(checked).digest())[:_CHECK_LENGTH]
