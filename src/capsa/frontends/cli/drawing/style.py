"""Colours, bars, and columns that fit the width of a terminal."""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from capsa.frontends.cli.drawing.cells import cells, cut, left, right

_GAP: Final = "  "
_COLOUR_SEQUENCE: Final = re.compile(r"\x1b\[[0-9;]*m")


class Paint(StrEnum):
    """A text colour or weight. The value is the parameter of the terminal's SGR sequence (ECMA-48, 8.3.117)."""

    BOLD = "1"
    FAINT = "2"
    BAD = "31"
    GOOD = "32"
    WARNING = "33"
    ACCENT = "36"


class Style(Struct, frozen=True):
    """Renders text and progress bars according to the terminal's support for colours and Unicode."""

    colour: bool = False
    drawn: bool = True
    """Whether bars use Unicode box-drawing characters instead of ASCII."""

    def paint(self, text: str, *paints: Paint) -> str:
        """Return the text in these colours, or unchanged if colours are off."""
        return f"\x1b[{';'.join(paints)}m{text}\x1b[0m" if self.colour and text and paints else text

    def bar(self, share: float | None, width: int, paint: Paint) -> str:
        """Return a bar of `width` cells that is filled to a share between 0 and 1, or blanks if that is None."""
        if share is None:
            return " " * width
        full, half, empty = ("━", "╸", "─") if self.drawn else ("=", "", "-")
        halves = round(2 * width * min(max(share, 0.0), 1.0))
        if not halves and share > 0 and width > 0:
            # Any progress is rounded up to half a cell, so that the user sees that the transfer has begun.
            halves = 1
        filled = full * (halves // 2) + (half if halves % 2 else "")
        return self.paint(filled, paint) + self.paint(empty * (width - len(filled)), Paint.FAINT)


class Column(Struct, frozen=True):
    """One column of a text table, with a text for each row."""

    texts: Sequence[str]
    dropped: int = 0
    """The order in which columns are omitted on a narrow terminal: the highest number goes first."""
    width_min: int = 0

    @property
    def width(self) -> int:
        """Return the column's width in terminal cells."""
        return max(self.width_min, max(map(cells, self.texts), default=0))


def columns_that_fit(columns: Sequence[Column], room: int) -> list[Column]:
    """Return the columns that fit into a width of `room` cells, omitting the least important columns first."""
    kept = [column for column in columns if column.width]
    while kept and width_of(kept) > room:
        kept.remove(max(kept, key=lambda column: column.dropped))
    return kept


def format_row(columns: Sequence[Column], row: int) -> str:
    """Return one row of the columns, right-aligned, with a gap before each."""
    return "".join(_GAP + right(column.texts[row], column.width) for column in columns)


def width_of(columns: Sequence[Column]) -> int:
    """Return the total width of the columns in terminal cells, including the gap before each."""
    return sum(column.width + len(_GAP) for column in columns)


def title_and_details(first: str, last: Sequence[str], width: int) -> tuple[str, str]:
    """Lay out a line with a left-aligned title and right-aligned details, and return the two parts.

    `first` is the title. `last` lists the details, of which the earliest are omitted if the line is too narrow.
    """
    for start in range(len(last)):
        end = ", ".join(last[start:])
        room = width - cells(end) - len(_GAP)
        if room >= min(cells(first), width // 2):
            return left(first, room), _GAP + end
    return cut(first, width), ""


def plain(line: str) -> str:
    """Return a line without its colours."""
    return _COLOUR_SEQUENCE.sub("", line)
