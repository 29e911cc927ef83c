"""Measuring, truncating and padding text by its display width in terminal cells."""

from __future__ import annotations

import unicodedata
from typing import Final

CUT: Final = "…"
_ZERO_WIDTH_CATEGORIES: Final = {"Mn", "Me", "Cf"}
"""The Unicode categories of zero-width characters."""
_EMOJI_SELECTOR: Final = "\ufe0f"
"""The emoji variation selector, which may make the preceding character twice as wide."""


def cells(text: str) -> int:
    """Return the display width of a text in terminal cells. The width of joined emoji may be overestimated.

    The text must not contain escape sequences. Widths follow Unicode's East Asian Width (UAX 11), and ambiguous
    characters count as narrow.
    """
    return len(text) if text.isascii() else sum(map(_cells_of, text))


def cut(text: str, width: int) -> str:
    """Return a line cut to at most `width` cells, with an ellipsis if something is missing."""
    if cells(text) <= width:
        return text
    kept, left = [], width - 1
    for character in text:
        left -= _cells_of(character)
        if left < 0:
            break
        kept.append(character)
    return "".join(kept) + CUT if width > 0 else ""


def left(text: str, width: int) -> str:
    """Return a line cut or filled to `width` cells, left-aligned."""
    text = cut(text, width)
    return text + " " * (width - cells(text))


def right(text: str, width: int) -> str:
    """Return a line cut or filled to `width` cells, right-aligned."""
    text = cut(text, width)
    return " " * (width - cells(text)) + text


def _cells_of(character: str) -> int:
    if character == _EMOJI_SELECTOR:
        return 1
    if unicodedata.category(character) in _ZERO_WIDTH_CATEGORIES:
        return 0
    return 2 if unicodedata.east_asian_width(character) in "WF" else 1
