"""Measuring, truncating and padding text by its display width in terminal cells."""

from __future__ import annotations

from typing import Final

CUT: Final = "…"


def cells(text: str) -> int:
    """Return the display width of a text in terminal cells. Characters of ambiguous width count as narrow.

    The text must not contain escape sequences.
    """
    if text.isascii():
        return len(text)
    # Imported lazily, because it is slow to import, and most output is ASCII.
    import wcwidth

    return wcwidth.width(text)


def cut(text: str, width: int) -> str:
    """Return a line cut to at most `width` cells, with an ellipsis if something is missing."""
    if cells(text) <= width:
        return text
    import wcwidth

    return wcwidth.clip(text, 0, width - 1, fillchar="") + CUT if width > 0 else ""


def left(text: str, width: int) -> str:
    """Return a line cut or filled to `width` cells, left-aligned."""
    text = cut(text, width)
    return text + " " * (width - cells(text))


def right(text: str, width: int) -> str:
    """Return a line cut or filled to `width` cells, right-aligned."""
    text = cut(text, width)
    return " " * (width - cells(text)) + text
