"""Rendering of QR codes as text, with Unicode half-block characters."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import segno

_MARGIN: Final = 2
_HALVES: Final = {(0, 0): " ", (1, 0): "▀", (0, 1): "▄", (1, 1): "█"}
_DARK_ON_LIGHT: Final = "\x1b[30;107m"
_PLAIN: Final = "\x1b[0m"


def code_rows(code: segno.QRCode) -> list[str]:
    """Render a QR code as lines of half-block characters, for dark text on a light background."""
    rows = [list(row) for row in code.matrix_iter(border=_MARGIN)]
    rows.append([0] * len(rows[0]))
    pairs = zip(rows[::2], rows[1::2], strict=False)
    return [
        "".join(_HALVES[bool(one), bool(other)] for one, other in zip(upper, lower, strict=True))
        for upper, lower in pairs
    ]


def black_on_white(rows: list[str]) -> list[str]:
    """Add ANSI colours to the lines of a QR code, so that it is black on white in any terminal theme."""
    return [f"{_DARK_ON_LIGHT}{row}{_PLAIN}" for row in rows]
