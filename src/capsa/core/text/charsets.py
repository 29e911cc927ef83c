"""Decode text as editors, mail programs and shells save it, by its byte-order mark or its zero bytes."""

from __future__ import annotations

import base64
import re
from itertools import pairwise
from typing import Final

from capsa.errors import UsageError

_MARKS: Final = (
    (b"\xef\xbb\xbf", "utf-8"),
    # This mark must be tested before that of UTF-16, because it begins with the same two bytes.
    (b"\xff\xfe\0\0", "utf-32-le"),
    (b"\0\0\xfe\xff", "utf-32-be"),
    (b"\xff\xfe", "utf-16-le"),
    (b"\xfe\xff", "utf-16-be"),
)
"""Byte-order marks and their encodings."""
_WESTERN: Final = "cp1252"
_IN_BASE64: Final = re.compile(r"^content-transfer-encoding:[ \t]*base64", re.IGNORECASE | re.MULTILINE)
_BASE64: Final = re.compile(r"[A-Za-z0-9+/\s]*")
_SAVE_ANEW: Final = "Open it, and save or copy it as plain text in UTF-8."


def decode_text(data: bytes, what: str, *, ascii_matters: bool = False) -> str:
    """Decode UTF-8, or UTF-16 or UTF-32 by their marks; `UsageError` about `what` if it is none of these.

    With `ascii_matters`, only ASCII characters matter, as in recovery words and armoured text. Other bytes may then be
    of any code page, and are decoded as Windows' western one.
    """
    encoding = next((name for mark, name in _MARKS if data.startswith(mark)), None) or _unmarked(data)
    try:
        text = data.decode(encoding).removeprefix("\ufeff")
    except UnicodeDecodeError:
        if b"\0" in data or encoding != "utf-8" or not ascii_matters:
            raise _no_text(data, what) from None
        return data.decode(_WESTERN, errors="replace")
    if "\0" in text:
        raise _no_text(data, what)
    return text


def with_mail_parts(text: str) -> str:
    """Return a text, followed by its decoded base64 text parts (RFC 2045) if it is a saved email.

    Many mail programs use base64 as soon as a message has one non-ASCII character, such as in a name.
    """
    parts = [text]
    for head, body in pairwise(re.split(r"\r?\n[ \t]*\r?\n", text)) if _IN_BASE64.search(text) else ():
        if _IN_BASE64.search(head) and (found := _BASE64.match(body)) is not None:
            letters = "".join(found[0].split())
            # A truncated part may end with a single character, which base64 cannot decode.
            whole = letters[: len(letters) - (len(letters) % 4 == 1)]
            try:
                parts.append(decode_text(base64.b64decode(whole + "=="), "", ascii_matters=True))
            # This part is not text, but an attachment such as a picture.
            except UsageError:
                continue
    return "\n\n".join(parts)


def _unmarked(data: bytes) -> str:
    """Guess the encoding without a mark: UTF-16 has a zero in every other byte of Latin letters, UTF-8 never has."""
    if b"\0" in data and len(data) % 2 == 0:
        if 2 * data[1::2].count(0) > len(data) // 2 and 0 not in data[::2]:
            return "utf-16-le"
        if 2 * data[::2].count(0) > len(data) // 2 and 0 not in data[1::2]:
            return "utf-16-be"
    return "utf-8"


def _no_text(data: bytes, what: str) -> UsageError:
    if b"\0" in data:
        return UsageError(f"{what} is not plain text; it may be a PDF, a picture or a document.", _SAVE_ANEW)
    return UsageError(f"{what} is not UTF-8 text, and its encoding is unknown.", _SAVE_ANEW)
