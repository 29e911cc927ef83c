"""Convert between S3 object names, which clients expect back byte for byte, and stored paths.

A component that is not in Unicode's normal form C is escaped, in the same way as a file name that collides with its
normalized form. The object name of a folder ends with a slash.
"""

from __future__ import annotations

import unicodedata

from capsa.core.files.filenames import escape_non_ascii, has_escaped_bytes, unescape_path
from capsa.core.files.names import CONTROLS, SEPARATOR, check_path
from capsa.core.files.pages import NAME_SIZE_MAX
from capsa.errors import UsageError


def stored_form(name: str) -> str:
    """Convert an S3 object name or prefix to its stored form, by escaping unnormalized parts. Nothing is validated."""
    if name.isascii():
        return name
    parts = name.split(SEPARATOR)
    return SEPARATOR.join(
        one if unicodedata.is_normalized("NFC", one) else escape_non_ascii(one.encode()) for one in parts
    )


def path_of_name(name: str) -> str:
    """Return the stored path for an S3 object name. Raises `UsageError` if the name cannot be stored exactly."""
    bare = name.removesuffix(SEPARATOR)
    if has_escaped_bytes(bare):
        raise UsageError("This name has characters from U+10FE00 to U+10FEFF, which capsa reserves.")
    if CONTROLS.search(bare):
        raise UsageError("This name has a control character in it.")
    if len(bare) * 4 > NAME_SIZE_MAX and any(len(part.encode()) > NAME_SIZE_MAX for part in bare.split(SEPARATOR)):
        raise UsageError(f"A part of this name is longer than {NAME_SIZE_MAX} bytes.")
    return check_path(stored_form(bare))


def name_of_path(path: str) -> str | None:
    """Return the S3 object name for a stored path, without a folder's slash; None if no valid name maps to it."""
    if path.isascii():
        return path
    try:
        name = unescape_path(path).decode()
    except UnicodeDecodeError:
        return None
    return name if stored_form(name) == path and not CONTROLS.search(name) else None
