"""Decode the text files that users give to capsa."""

from __future__ import annotations

from typing import Literal

import webencodings

from capsa.errors import UsageError


def decode_text(data: bytes, what: str, *, errors: Literal["strict", "replace"] = "strict") -> str:
    """Decode UTF-8, or UTF-16 with a byte-order mark, which is what `>` writes in Windows PowerShell.

    Raises `UsageError` for any other encoding, and for text with a zero character. `what` names the file in that error.
    `errors` has the same meaning as for `bytes.decode`.
    """
    refusal = UsageError(f"{what} is not UTF-8 text.", "Save it as plain text in UTF-8.")
    text: str
    try:
        text, _ = webencodings.decode(data, webencodings.UTF8, errors=errors)
    except UnicodeDecodeError:
        raise refusal from None
    # UTF-16 without a mark can be valid UTF-8. A pattern ends at a zero character, so `*.log` would become `*`.
    if "\0" in text:
        raise refusal
    return text
