"""Convert file names, which are any bytes but `/` and NUL, to components of stored paths, which are text, and back.

A byte that is not text is escaped ("spelled") as a private use character from U+10FE00 on
(docs/specifications/format.md). Programs that do not know this see an ordinary name.
"""

from __future__ import annotations

import re
import unicodedata
from typing import Final

_NAME_SIZE_MAX: Final = 255
_FIRST: Final = 0x10FE00
FIRST_ESCAPE: Final = chr(_FIRST)
"""The lowest of the private use characters that stand for escaped bytes in stored paths."""
_ESCAPED_BYTE: Final = re.compile("[\U0010fe00-\U0010feff]")
_ODD: Final = re.compile("[\x00-\x1f\x7f-\x9f\udc80-\udcff\U0010fe00-\U0010feff]+")
"""Matches the parts of a file name to escape: control characters, invalid UTF-8, and the escape characters."""
_ODD_IN_TARGET: Final = re.compile("[\udc80-\udcff\U0010fe00-\U0010feff]+")
_ODD_AS_TYPED: Final = re.compile("[\x00-\x1f\x7f-\x9f\udc80-\udcff]+")
_FORBIDDEN_ESCAPE: Final = re.compile("[\U0010fe00\U0010fe20-\U0010fe7e]")
"""Matches the forbidden escapes of NUL and printable ASCII. An escaped `/` or dot could lead out of a folder."""
_ESCAPE: Final = re.compile(r"\\(?:x([0-9a-f]{2})|u(?!00|d[89a-f])([0-9a-f]{4}))")


def escape_filename(name: bytes) -> str:
    """Convert a file name to a component of a stored path, in Unicode's normal form C.

    Bytes that are not text are escaped, so that `unescape_path` can restore them.
    """
    text = name.decode("utf-8", "surrogateescape")
    # Nearly all names are printable ASCII, and need no conversion.
    if text.isascii() and text.isprintable():
        return text
    part = _ODD.sub(_escape_match, text)
    normal = unicodedata.normalize("NFC", part)
    # Normal form C decomposes some letters, so normalization can make a name too long.
    outgrows = normal != part and len(name) <= _NAME_SIZE_MAX < len(normal.encode())
    return escape_non_ascii(name) if outgrows or normal != part != text else normal


def escape_non_ascii(name: bytes) -> str:
    """Escape every byte of a file name except printable ASCII, for a name whose normal form collides with another.

    The result does not depend on the version of Unicode.
    """
    return "".join(chr(byte) if 0x20 <= byte < 0x7F else chr(_FIRST + byte) for byte in name)


def escape_link_target(target: bytes) -> str:
    """Convert a symbolic link's target to text by escaping invalid UTF-8. Control characters and Unicode form stay."""
    return _ODD_IN_TARGET.sub(_escape_match, target.decode("utf-8", "surrogateescape"))


def unescape_path(text: str) -> bytes:
    """Convert a stored path, one of its components or a link's target back to bytes, undoing the escapes.

    This never fails for text that UTF-8 can encode. Forbidden escapes, which an earlier release may have stored, are
    treated as ordinary characters.
    """
    if text.isascii() or not _ESCAPED_BYTE.search(text) or _FORBIDDEN_ESCAPE.search(text):
        return text.encode()
    return b"".join(
        bytes([ord(character) - _FIRST]) if _ESCAPED_BYTE.match(character) else character.encode() for character in text
    )


def has_escaped_bytes(text: str) -> bool:
    """Whether a text contains any of the private use characters that stand for escaped bytes."""
    return not text.isascii() and _ESCAPED_BYTE.search(text) is not None


def is_canonical_escape(part: str) -> bool:
    """Whether a path component's escapes are exactly those that capsa would write for its file name.

    Unicode normalization is not checked.
    """
    name = unescape_path(part)
    return part in (_ODD.sub(_escape_match, name.decode("utf-8", "surrogateescape")), escape_non_ascii(name))


def plain(text: str) -> str:
    """Undo the escapes in a stored path, for pattern matching. Invalid UTF-8 becomes surrogates, as in PEP 383."""
    return unescape_path(text).decode("utf-8", "surrogateescape") if has_escaped_bytes(text) else text


def show_escaped_byte(character: str) -> str | None:
    r"""Return the display form of an escaped byte, such as `\xff`; None for an ordinary character."""
    return f"\\x{ord(character) - _FIRST:02x}" if _ESCAPED_BYTE.match(character) else None


def parse_display_escapes(text: str) -> str:
    r"""Convert display escapes such as `\xff` and `\u202e` in a path back to the characters of the stored path."""
    return _ESCAPE.sub(_read_escape, text)


def escape_typed_path(text: str) -> str:
    """Escape the control characters and invalid UTF-8 in a path from the command line, as stored paths have them."""
    return _ODD_AS_TYPED.sub(_escape_match, text)


def _escape_match(odd: re.Match[str]) -> str:
    return "".join(chr(_FIRST + byte) for byte in odd[0].encode("utf-8", "surrogateescape"))


def _read_escape(escape: re.Match[str]) -> str:
    if escape[1] is None:
        return chr(int(escape[2], 16))
    spelt = chr(_FIRST + int(escape[1], 16))
    return escape[0] if _FORBIDDEN_ESCAPE.match(spelt) else spelt
