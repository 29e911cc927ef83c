"""Convert any file name to one that Windows can hold, and back.

As in Cygwin and WSL, an ASCII character that Windows does not allow becomes U+F000 plus its value, in Unicode's private
use area. rclone's full-width forms look better, but are common in Chinese and Japanese names, which it must then change
too. Other bytes become U+EF00 plus their value, since U+F080 to U+F0FF are the bullets and arrows of Word's symbol
fonts. A name that Windows can hold is only changed if it is itself the escaped form of another name.
"""

from __future__ import annotations

import re
from typing import Final

from blake3 import blake3

from capsa.core.text.quantities import count_of

_FIRST: Final = 0xF000
_FIRST_BEYOND_ASCII: Final = 0xEF00
_LENGTH_MAX: Final = 255
"""The maximum length of a file name on Windows, in UTF-16 code units."""
_KEPT_START: Final = 80
_KEPT_END: Final = 16
"""The number of trailing characters that are kept when an overlong name is shortened. They include the extension."""

_FORBIDDEN: Final = re.compile(r'[\x00-\x1f\\/<>:"|?*\udc80-\udcff]|[. ]\Z')
_DEVICE: Final = re.compile(r"(?ai)(?:CON|PRN|AUX|NUL|CONIN\$|CONOUT\$|(?:COM|LPT)[1-9¹²³]) *(?:\.|\Z)")
"""Matches the device names that Windows reserves, such as `CON` and `COM1`.

See "Naming Files, Paths, and Namespaces" in Microsoft's documentation, and Python's `ntpath.isreserved`.
"""
_ESCAPES: Final = re.compile("[\uef80-\uf07f]")
_SURROGATES: Final = re.compile(r"[\ud800-\udfff]")
_SURROGATE_PAIR: Final = re.compile(r"[\ud800-\udbff][\udc00-\udfff]")
_SHORTENED: Final = re.compile("\uf000[0-9a-f]{32}")


def escape_name(name: bytes) -> str:
    """Return the name that a file gets on Windows. Different names have different results.

    `unescape_name` reverses this for every name of up to 255 bytes. A name that is too long for Windows cannot be
    reversed, since there are not enough shorter ones: its middle is replaced by a hash.
    """
    if (native := _with_lone_surrogates(name)) is not None:
        return native
    text = name.decode("utf-8", "surrogateescape")
    if _FORBIDDEN.search(text) or _DEVICE.match(text) or is_escaped(text):
        text = _FORBIDDEN.sub(_escape, _ESCAPES.sub(_escape, text))
        if _DEVICE.match(text):
            text = text[:2] + chr(_FIRST + ord(text[2])) + text[3:]
    if len(text.encode("utf-16-le")) > 2 * _LENGTH_MAX:
        return f"{text[:_KEPT_START]}{chr(_FIRST)}{blake3(name).hexdigest(16)}{text[-_KEPT_END:]}"
    return text


def unescape_name(name: str) -> bytes:
    """Return the original name for a file name on Windows, undoing `escape_name` if that produced the name."""
    return _original_of(name) or name.encode("utf-8", "surrogatepass")


def is_escaped(name: str) -> bool:
    """Whether a file name on Windows is the escaped or shortened form of a different name."""
    return bool(_SHORTENED.search(name) or _original_of(name))


def describe_renamed(count: int) -> str:
    """Return the message that tells the user how many files had to be renamed for Windows."""
    return f"{count_of(count, 'file has', 'files have')} substitutes in the path, where Windows does not allow a name."


def _with_lone_surrogates(name: bytes) -> str | None:
    """Decode a stored name that came from a Windows name with unpaired surrogates; None for any other name."""
    try:
        text = name.decode("utf-8", "surrogatepass")
    except UnicodeDecodeError:
        return None
    masked = _SURROGATES.sub("_", text)
    if masked == text or _SURROGATE_PAIR.search(text) or _ESCAPES.search(text):
        return None
    return text if escape_name(masked.encode()) == masked else None


def _original_of(text: str) -> bytes | None:
    """Return the other name whose escaped form is exactly this text, if there is one."""
    if not _ESCAPES.search(text):
        return None
    name = b"".join(
        bytes([ord(one) & 0xFF]) if _ESCAPES.match(one) else one.encode("utf-8", "surrogatepass") for one in text
    )
    is_name = name not in (b".", b"..") and b"/" not in name and b"\0" not in name
    # `escape_name` may call this function again. The recursion ends, because `name` has fewer bytes than `text`.
    return name if is_name and escape_name(name) == text else None


def _escape(found: re.Match[str]) -> str:
    encoded = found[0].encode("utf-8", "surrogateescape")
    return "".join(chr(byte + (_FIRST if byte < 0x80 else _FIRST_BEYOND_ASCII)) for byte in encoded)
