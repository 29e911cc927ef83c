"""Read the passphrase from the content of a file or variable: the line that a person would type.

Editors and shells add byte-order marks, blank lines and spaces, which people do not type.
"""

from __future__ import annotations

import re
from typing import Final

from capsa.core.keystore.key_file import check_passphrase
from capsa.errors import UsageError

_UNTYPED: Final = re.compile("[\x00-\x08\x0a-\x1f\x7f-\x9f\u00ad\u200b\u2028\u2029\u2060\ufeff]")
"""Control characters except the tab, and characters without width."""


def passphrases_in(text: str, exact: str | None = None) -> tuple[str, ...]:
    """Return what a text may mean as a passphrase, likeliest first: its only line, trimmed and not, then `exact`.

    `exact` (default: the text) is what earlier versions took for the passphrase: existing homes may have it.
    """
    lines = [line for line in re.split(r"[\r\n]+", text.removeprefix("\ufeff")) if line.strip()]
    trimmed = [lines[0].strip(), lines[0]] if len(lines) == 1 else []
    return tuple(dict.fromkeys((*trimmed, text if exact is None else exact)))


def check_new_passphrase(text: str) -> str:
    """Return the passphrase; `UsageError` as `check_passphrase`, or if it is blank or cannot be typed."""
    check_passphrase(text)
    if not text.strip():
        raise UsageError("A passphrase of spaces alone protects nothing.", "Choose one of several words.")
    if _UNTYPED.search(text):
        raise UsageError(
            "This passphrase has several lines, or an invisible character that cannot be typed.",
            "Choose one line of letters, digits, signs and spaces.",
        )
    return text
