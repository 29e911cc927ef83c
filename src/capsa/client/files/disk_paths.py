"""Paths on the disk: convert file names between Python's form and the form in keys.

Python decodes names by the locale's encoding. capsa decodes them as UTF-8, whatever the locale is. On Windows, a name
that the system cannot hold is escaped on its way to the disk, and unescaped on its way back.
"""

from __future__ import annotations

import errno
import os
import sys
from pathlib import Path, PurePath

from capsa.advice import Hint, at_terminal
from capsa.core.files.filenames import spell, unspell
from capsa.core.files.names import SEPARATOR
from capsa.core.files.restore_paths import UNFINISHED, UNFINISHED_MARK, names_drive
from capsa.core.files.windows_names import escape_name, is_escaped, unescape_name
from capsa.platform.folders import HAS_MODES, HAS_WINDOWS_NAMES, last_name
from capsa.platform.status import Status, read_status


def decode_name(name: bytes) -> str:
    """Return the name on the disk for a stored name. Every name from a catalog reaches the disk through this."""
    return escape_name(name) if HAS_WINDOWS_NAMES else os.fsdecode(name)


def encode_name(name: str) -> bytes:
    """Return the name to store for one name on the disk: the inverse of `decode_name`."""
    return unescape_name(name) if HAS_WINDOWS_NAMES else os.fsencode(name)


def encode_path(path: str) -> bytes:
    """Return the same for names with `/` between them, such as the target of a link."""
    return SEPARATOR.encode().join(map(encode_name, path.split(SEPARATOR)))


def own_part(path: PurePath) -> str:
    """Return the part of a key for a path's last name. The root of a drive or of a share is named after that."""
    return part_of(last_name(path))


def part_of(name: str) -> str:
    """Return the part of a key that stands for a file's name."""
    return name if name.isascii() and name.isprintable() else spell(encode_name(name))


def name_of(part: str) -> str:
    """Return the name on the disk for a part of a key, or the relative path for several."""
    if HAS_WINDOWS_NAMES:
        names = unspell(part).split(SEPARATOR.encode())
        return SEPARATOR.join(name.decode() if name in (b".", b"..") else decode_name(name) for name in names)
    return part if part.isascii() else os.fsdecode(unspell(part))


def target_of(text: str) -> str:
    """Return the target on the disk for the stored text of a link."""
    return as_text(unspell(text)) if HAS_WINDOWS_NAMES and names_drive(text) else name_of(text)


def decode_folder(path: bytes) -> str:
    """Return the stored path of a folder on any system as text; below `~`, with names that this disk can hold."""
    text = as_text(path)
    if not (HAS_WINDOWS_NAMES and text.startswith("~")):
        return text
    names = zip(text.split(SEPARATOR), path.split(SEPARATOR.encode()), strict=True)
    return SEPARATOR.join(name if name in (".", "..") or is_escaped(name) else escape_name(raw) for name, raw in names)


def as_text(stored: bytes) -> str:
    """Return stored bytes that are not for this disk as `os.fsdecode` does in POSIX: unescaped, and without failing."""
    return stored.decode(sys.getfilesystemencoding(), "surrogateescape")


def is_renamed(path: str) -> bool:
    """Whether a name in a restored path, with `/` as its separator, had to be escaped."""
    return HAS_WINDOWS_NAMES and any(map(is_escaped, path.split(SEPARATOR)))


def is_unfinished(folder: str | os.PathLike[str], mode: int) -> bool:
    """Whether a folder with these permission bits was left by an interrupted `get -r`."""
    return mode == UNFINISHED if HAS_MODES else status_of(Path(folder, UNFINISHED_MARK), follow=False) is not None


def hint_on_name(error: OSError) -> Hint:
    """Return a hint if a file system refuses a name: vfat takes no line breaks, APFS only UTF-8."""
    refused = error.errno in {errno.EILSEQ, errno.EINVAL}
    return (
        "This file system may not allow such a name." + at_terminal("Choose another place with -o.") if refused else ""
    )


def status_of(path: str | os.PathLike[str], *, follow: bool = True) -> Status | None:
    """Return what a path leads to; None if that is unknown: reading it will say why."""
    try:
        return read_status(path, follow=follow)
    except OSError:
        return None
