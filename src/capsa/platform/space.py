"""The size and free space of a file system, and whether it is read-only."""

from __future__ import annotations

import math
import os
import shutil
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

if sys.platform == "win32":
    from capsa.platform.windows import space as windows

_UNUSED_SIZE_MIN: Final = 256 * 1024 * 1024
"""With fewer unused bytes than this, purgeable space does not count, because macOS has not freed it in time."""
_PURGEABLE_SECONDS: Final = 5.0
"""How long a `SpaceMeter` reuses the amount of purgeable space, which is slow to ask for."""


class DiskSpace(Struct, frozen=True):
    """The state of a file system."""

    free: int
    """The bytes that this user may still use."""
    size: int
    read_only: bool
    inodes: int = 0
    """The largest possible number of files; 0 if there is no fixed limit."""
    inodes_free: int = 0


def disk_space(target: int | str | os.PathLike[str]) -> DiskSpace:
    """Return the state of the file system that holds an open file, or an existing file or folder."""
    if sys.platform == "win32":
        return DiskSpace(*windows.disk_space(target if isinstance(target, int) else os.fspath(target)))
    else:
        found = os.fstatvfs(target) if isinstance(target, int) else os.statvfs(target)
        free, size = found.f_bavail * found.f_frsize, found.f_blocks * found.f_frsize
        return DiskSpace(free, size, bool(found.f_flag & os.ST_RDONLY), found.f_files, found.f_favail)


def available_space(path: Path) -> DiskSpace:
    """Return a file system's space, counting purgeable space as free. Use this to decide whether data fits."""
    space = disk_space(path)
    return replace(space, free=space.free + purgeable_size(path, space.free))


def purgeable_size(path: Path, free: int) -> int:
    """Return the bytes that the system frees on demand, on a path's file system that reports `free` bytes.

    Only macOS has such space: it counts Time Machine's local snapshots and cached files of iCloud as used.
    """
    if sys.platform == "darwin" and free >= _UNUSED_SIZE_MIN:
        from capsa.platform.macos.space import available_capacity

        return max(0, available_capacity(path) - free)
    return 0


class SpaceMeter:
    """Measures the available space of one folder's file system, cheaply enough to be asked before each write."""

    def __init__(self, folder: Path, now: Callable[[], float] = time.monotonic) -> None:
        self._folder = folder
        self._now = now
        self._purgeable = 0
        self._expires = -math.inf

    def read(self) -> tuple[int, int]:
        """Return the free bytes, including purgeable ones, and the total without the space that only root may use."""
        usage = shutil.disk_usage(self._folder)
        if (now := self._now()) >= self._expires or usage.free < _UNUSED_SIZE_MIN:
            self._purgeable, self._expires = purgeable_size(self._folder, usage.free), now + _PURGEABLE_SECONDS
        return usage.free + min(self._purgeable, usage.used), usage.used + usage.free
