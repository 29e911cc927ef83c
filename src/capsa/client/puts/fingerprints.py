"""Fingerprints of file metadata: recognise an unchanged file without reading it."""

from __future__ import annotations

import os
import stat
from typing import Final

from msgspec import Struct

from capsa.core.files.pages import nearest_mtime

_SECOND_NS: Final = 1_000_000_000
RACY_NS: Final = 60 * _SECOND_NS
"""How long a file may go on changing without new times.

Writes to mapped memory set the times once, then not again until the kernel has written the page to the disk: after 35 s
at the latest, unless somebody set it otherwise. Times that tick by whole seconds are covered as well.
"""
_COARSE_NS: Final = 2 * _SECOND_NS
"""The precision of times on file systems with whole seconds (FAT: even ones)."""


def permissions_of(found: os.stat_result) -> int:
    """Return the permission bits to store for what `stat` found.

    In a sticky folder, such as /tmp, many may write, but users can remove only their own files. That bit is not stored;
    without it, the folder would be restored more open than it was, so only its owner may write there then.
    """
    mode = stat.S_IMODE(found.st_mode)
    return mode & ~(stat.S_IWGRP | stat.S_IWOTH) if stat.S_ISDIR(found.st_mode) and mode & stat.S_ISVTX else mode


class Fingerprint(Struct, frozen=True, gc=False):
    """The metadata by which an unchanged file is recognised: bytes, nanoseconds since 1970, inode number.

    An inode number is unique only within a file system, hence the device number: on two sticks, files of one name may
    have the same. Programs can set `mtime_ns` back, but not the change time (`ctime_ns`). `mode` has the permission
    bits.
    """

    size: int
    mtime_ns: int
    inode: int
    device: int
    ctime_ns: int = 0
    mode: int = 0

    @classmethod
    def of(cls, found: os.stat_result) -> Fingerprint:
        mode, mtime_ns = permissions_of(found), nearest_mtime(found.st_mtime_ns)
        return cls(found.st_size, mtime_ns, found.st_ino, found.st_dev, found.st_ctime_ns, mode)

    def is_racy(self, before_ns: int) -> bool:
        """Whether the file may change, or have changed since it was opened, without a new fingerprint.

        `before_ns`, in nanoseconds since 1970, is a moment before it was opened. The next put then reads the file
        again, as it does every file from the future.
        """
        return max(self.mtime_ns, self.ctime_ns) >= before_ns - RACY_NS

    def has_mtime(self, mtime_ns: int) -> bool:
        """Whether the file was modified at that time, within the precision of its file system."""
        coarse = self.mtime_ns % _SECOND_NS == self.ctime_ns % _SECOND_NS == 0  # programs cannot set the change time
        return abs(self.mtime_ns - mtime_ns) < (_COARSE_NS if coarse else 1)
