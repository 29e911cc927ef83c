"""Allocate disk space for a segment in steps, before it is needed.

A sync then does not have to update the file's length or allocation, and a batch that fits into the allocated space
cannot fail because the disk is full.
"""

from __future__ import annotations

import errno
from typing import Final

from capsa.stores.disk import Disk, DiskFile

PREALLOCATION: Final = 32 * 1024 * 1024
FULL_ERRORS: Final = (errno.ENOSPC, errno.EDQUOT)
"""The errno values that mean that the disk or the user's quota is full."""
_SHARE: Final = 8
"""One step of preallocation takes at most the free space divided by this number."""
_UNSUPPORTED: Final = (errno.EOPNOTSUPP, errno.ENOTSUP, errno.EINVAL, errno.ENOSYS)


class Preallocation:
    """Preallocates disk space in steps of `step` bytes, unless that is 0 or the file system does not support it."""

    def __init__(self, disk: Disk, step: int) -> None:
        self._disk = disk
        self._step = step

    def grow(self, file: DiskFile, length: int, needed: int, size_max: int) -> int:
        """Extend a file of `length` bytes to one step beyond `needed` bytes, and return its new length.

        The file never grows beyond `size_max`. It stays unchanged if it is long enough, or if the disk has no space for
        a step. A write then allocates the space that it needs.
        """
        if self._step == 0 or needed <= length:
            return length
        try:
            step = min(self._step, self._disk.space()[0] // _SHARE)
            wanted = min(needed + step, size_max)
            if wanted <= needed:
                return length
            file.allocate(wanted)
        except OSError as error:
            if error.errno in _UNSUPPORTED:
                self._step = 0
            elif error.errno not in FULL_ERRORS:
                raise
            # Some file systems keep the part that they allocated before the space ran out.
            if file.size() != length:
                file.truncate(length)
            return length
        return wanted
