"""The names of objects, which programs expect back byte for byte, and the keys under which they are stored.

A part that is not in Unicode's normal form C is spelled, as a file's name is beside its normal twin. The name of a
folder ends with a slash.
"""

from __future__ import annotations

import unicodedata

from capsa.core.files.filenames import has_spelling, spell_exactly, unspell
from capsa.core.files.names import CONTROLS, SEPARATOR, check_path
from capsa.core.files.pages import NAME_SIZE_MAX
from capsa.errors import UsageError


def stored_form(name: str) -> str:
    """Return the text that a name, or the beginning of one, is stored as; nothing is checked."""
    if name.isascii():
        return name
    parts = name.split(SEPARATOR)
    return SEPARATOR.join(
        one if unicodedata.is_normalized("NFC", one) else spell_exactly(one.encode()) for one in parts
    )


def path_of_name(name: str) -> str:
    """Return the key of an object or a folder; `UsageError` if no key stands for exactly this name."""
    bare = name.removesuffix(SEPARATOR)
    if has_spelling(bare):
        raise UsageError("This name has characters from U+10FE00 to U+10FEFF, which capsa reserves.")
    if CONTROLS.search(bare):
        raise UsageError("This name has a control character in it.")
    if len(bare) * 4 > NAME_SIZE_MAX and any(len(part.encode()) > NAME_SIZE_MAX for part in bare.split(SEPARATOR)):
        raise UsageError(f"A part of this name is longer than {NAME_SIZE_MAX} bytes.")
    return check_path(stored_form(bare))


def name_of_path(path: str) -> str | None:
    """Return the name that a key stands for, without a folder's slash; None if no name does, as for a broken one."""
    if path.isascii():
        return path
    try:
        name = unspell(path).decode()
    except UnicodeDecodeError:
        return None
    return name if stored_form(name) == path and not CONTROLS.search(name) else None
