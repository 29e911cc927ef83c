"""Convert file names between their form on the local disk and their form in stored paths.

Python decodes names by the locale's encoding, whereas capsa always decodes them as UTF-8. On Windows, a name that the
system cannot hold is escaped when it is restored, and unescaped when it is stored again.
"""

from __future__ import annotations

import errno
import os
import sys
from pathlib import Path, PurePath

from capsa.advice import Hint, at_terminal
from capsa.core.files.filenames import escape_filename, unescape_path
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
    """Return the bytes to store for a path on disk with `/` as its separator, such as the target of a link."""
    return SEPARATOR.encode().join(map(encode_name, path.split(SEPARATOR)))


def own_part(path: PurePath) -> str:
    """Convert a local path's last name to a component of a stored path. A drive's or share's root gets its name."""
    return part_of(last_name(path))


def part_of(name: str) -> str:
    """Convert a file name on disk to a component of a stored path."""
    return name if name.isascii() and name.isprintable() else escape_filename(encode_name(name))


def name_of(part: str) -> str:
    """Convert one or more components of a stored path to a name or relative path on disk."""
    if HAS_WINDOWS_NAMES:
        names = unescape_path(part).split(SEPARATOR.encode())
        return SEPARATOR.join(name.decode() if name in (b".", b"..") else decode_name(name) for name in names)
    return part if part.isascii() else os.fsdecode(unescape_path(part))


def target_of(text: str) -> str:
    """Return the target on the disk for the stored text of a link."""
    return as_text(unescape_path(text)) if HAS_WINDOWS_NAMES and names_drive(text) else name_of(text)


def decode_folder(path: bytes) -> str:
    """Decode a folder's recorded location, which may come from another system.

    On Windows, the names below `~` are escaped so that this disk can hold them.
    """
    text = as_text(path)
    if not (HAS_WINDOWS_NAMES and text.startswith("~")):
        return text
    names = zip(text.split(SEPARATOR), path.split(SEPARATOR.encode()), strict=True)
    return SEPARATOR.join(name if name in (".", "..") or is_escaped(name) else escape_name(raw) for name, raw in names)


def as_text(stored: bytes) -> str:
    """Decode bytes as `os.fsdecode` does on POSIX, without escaping. The result is not for use as a name on disk."""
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
    """Return the `stat` result of a path, or None on any error, which a later read will report."""
    try:
        return read_status(path, follow=follow)
    except OSError:
        return None
