"""Paths on the disk: convert file names between Python's form and the form in keys.

Python decodes names by the locale's encoding. capsa decodes them as UTF-8, whatever the locale is.
"""

from __future__ import annotations

import errno
import os

from capsa.core.files.filenames import spell, unspell


def part_of(name: str) -> str:
    """Return the part of a key that stands for a file's name."""
    return name if name.isascii() and name.isprintable() else spell(os.fsencode(name))


def name_of(part: str) -> str:
    """Return the name on the disk for a part of a key, or a link's target for its text."""
    return part if part.isascii() else os.fsdecode(unspell(part))


def open_unnoticed(path: str | os.PathLike[str], flags: int, *, dir_fd: int | None = None) -> int:
    """Open for reading without changing the access time, where the system permits: on Linux, the owner and root may."""
    try:
        return os.open(path, flags | getattr(os, "O_NOATIME", 0), dir_fd=dir_fd)
    except OSError as error:
        if error.errno != errno.EPERM:
            raise
    return os.open(path, flags, dir_fd=dir_fd)


def hint_on_name(error: OSError) -> str:
    """Return a hint if a file system refuses a name: vfat takes no line breaks, APFS only UTF-8."""
    refused = error.errno in {errno.EILSEQ, errno.EINVAL}
    return "This file system may not allow such a name. Choose another place with -o." if refused else ""


def status_of(path: str | os.PathLike[str], *, follow: bool = True) -> os.stat_result | None:
    """Return what a path leads to; None if that is unknown: reading it will say why."""
    try:
        return os.stat(path, follow_symlinks=follow)  # noqa: PTH116 - an empty Path is the current folder
    except OSError:
        return None
