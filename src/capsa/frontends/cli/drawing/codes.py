"""QR codes in half blocks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import segno

_MARGIN: Final = 2
_HALVES: Final = {(0, 0): " ", (1, 0): "▀", (0, 1): "▄", (1, 1): "█"}
_DARK_ON_LIGHT: Final = "\x1b[30;107m"
_PLAIN: Final = "\x1b[0m"


def code_rows(code: segno.QRCode) -> list[str]:
    """Draw a code, to be shown or printed dark on light."""
    rows = [list(row) for row in code.matrix_iter(border=_MARGIN)]
    rows.append([0] * len(rows[0]))
    pairs = zip(rows[::2], rows[1::2], strict=False)
    return [
        "".join(_HALVES[bool(one), bool(other)] for one, other in zip(upper, lower, strict=True))
        for upper, lower in pairs
    ]


def lit(rows: list[str]) -> list[str]:
    """Return rows for a terminal with colours, dark on light whatever its own are."""
    return [f"{_DARK_ON_LIGHT}{row}{_PLAIN}" for row in rows]
