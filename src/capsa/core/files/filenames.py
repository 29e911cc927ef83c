"""Convert file names, which are any bytes but `/` and NUL, to parts of keys, which are text, and back.

A byte that is not text is spelled by a character above U+10FE00 (docs/specifications/format.md). Programs that do not
know this see an ordinary name.
"""

from __future__ import annotations

import re
import unicodedata
from typing import Final

_NAME_SIZE_MAX: Final = 255
_FIRST: Final = 0x10FE00
SPELT_FIRST: Final = chr(_FIRST)
"""No character that spells a byte is lower."""
_SPELT: Final = re.compile("[\U0010fe00-\U0010feff]")
_ODD: Final = re.compile("[\x00-\x1f\x7f-\x9f\udc80-\udcff\U0010fe00-\U0010feff]+")
"""Parts of names that need spelling: control characters, bytes that are not UTF-8, and characters that spell bytes."""
_ODD_IN_TARGET: Final = re.compile("[\udc80-\udcff\U0010fe00-\U0010feff]+")
_ODD_AS_TYPED: Final = re.compile("[\x00-\x1f\x7f-\x9f\udc80-\udcff]+")
_NEVER_SPELT: Final = re.compile("[\U0010fe00\U0010fe20-\U0010fe7e]")
"""NUL, which is in no name, and ASCII with `/` and the dot: no spelling may lead out of a folder."""
_ESCAPE: Final = re.compile(r"\\(?:x([0-9a-f]{2})|u(?!00|d[89a-f])([0-9a-f]{4}))")


def spell(name: bytes) -> str:
    """Return the part of a key that stands for a file's name, in Unicode's normal form C.

    Bytes that are not text are spelled, so that `unspell` returns exactly the same name.
    """
    text = name.decode("utf-8", "surrogateescape")
    if text.isascii() and text.isprintable():  # as nearly all are
        return text
    part = _ODD.sub(_spelt, text)
    normal = unicodedata.normalize("NFC", part)
    outgrows = normal != part and len(name) <= _NAME_SIZE_MAX < len(normal.encode())  # form C splits some letters
    return spell_exactly(name) if outgrows or normal != part != text else normal


def spell_exactly(name: bytes) -> str:
    """Return the same with all spelled except printable ASCII, for a name whose usual part another one has.

    The result is the same with any Unicode tables.
    """
    return "".join(chr(byte) if 0x20 <= byte < 0x7F else chr(_FIRST + byte) for byte in name)


def spell_target(target: bytes) -> str:
    """Return a link's target as text: control characters stay, and so does the form in which Unicode writes it."""
    return _ODD_IN_TARGET.sub(_spelt, target.decode("utf-8", "surrogateescape"))


def unspell(text: str) -> bytes:
    """Return the name that a part of a key stands for; also for whole keys and links' targets.

    Never fails on text that UTF-8 can encode. Impossible spellings, which an earlier version may have stored, are
    ordinary characters.
    """
    if text.isascii() or not _SPELT.search(text) or _NEVER_SPELT.search(text):
        return text.encode()
    return b"".join(
        bytes([ord(character) - _FIRST]) if _SPELT.match(character) else character.encode() for character in text
    )


def has_spelling(text: str) -> bool:
    """Whether there are characters in it that spell bytes."""
    return not text.isascii() and _SPELT.search(text) is not None


def is_spelling(part: str) -> bool:
    """Whether a part of a key with such characters is what its name is spelled as, whatever normal form is by now."""
    name = unspell(part)
    return part in (_ODD.sub(_spelt, name.decode("utf-8", "surrogateescape")), spell_exactly(name))


def plain(text: str) -> str:
    """Return the text with the characters themselves, as patterns have them, and bytes that are none as in PEP 383."""
    return unspell(text).decode("utf-8", "surrogateescape") if has_spelling(text) else text


def show_spelt(character: str) -> str | None:
    r"""Return how a character that spells a byte is shown, as in `\xff`; None for others."""
    return f"\\x{ord(character) - _FIRST:02x}" if _SPELT.match(character) else None


def read_shown(text: str) -> str:
    r"""Return the text with bytes that are shown as in `\xff`, and characters as in `\u202e`, read back."""
    return _ESCAPE.sub(_read_escape, text)


def spell_typed(text: str) -> str:
    """Return what was typed, or what a shell filled in: what is no text of names on the disk is spelled."""
    return _ODD_AS_TYPED.sub(_spelt, text)


def _spelt(odd: re.Match[str]) -> str:
    return "".join(chr(_FIRST + byte) for byte in odd[0].encode("utf-8", "surrogateescape"))


def _read_escape(escape: re.Match[str]) -> str:
    if escape[1] is None:
        return chr(int(escape[2], 16))
    spelt = chr(_FIRST + int(escape[1], 16))
    return escape[0] if _NEVER_SPELT.match(spelt) else spelt
