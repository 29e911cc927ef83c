"""The mounted disks that are offered as places for a backup, and their sizes."""

from __future__ import annotations

import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.platform.space import disk_space

_SIZE_MIN: Final = 16_000_000
"""A file system of fewer bytes belongs to the system or to a device, such as a modem, and is not a backup disk."""
_WAIT_SECONDS: Final = 2.0


class OfferedDisk(Struct, frozen=True):
    """A mounted disk or network share that can hold a backup."""

    path: str
    """The folder at which the disk is mounted."""
    size: int | None = None
    """The capacity in bytes; None if the disk does not report it, or does not answer in time."""
    free: int | None = None
    """The bytes that this user may still use; None if the size is unknown."""
    read_only: bool = False
    """Whether the disk is mounted read-only, so that it can serve only for a recovery or an import."""


def offered_disks(paths: Sequence[str], wait_seconds: float = _WAIT_SECONDS) -> tuple[OfferedDisk, ...]:
    """Measure the disks at these mount points, and leave out the tiny and the inaccessible ones.

    This blocks for at most `wait_seconds`. A share that hangs is offered without sizes, and keeps a single thread.
    """
    found: dict[str, OfferedDisk | None] = {path: OfferedDisk(path) for path in paths}

    def measure(path: str) -> None:
        found[path] = _measure(path)

    running = {thread.name for thread in threading.enumerate()}
    threads = [
        threading.Thread(target=measure, args=(path,), name=name, daemon=True)
        for path in paths
        if (name := f"capsa-measure {path}") not in running
    ]
    for thread in threads:
        thread.start()
    deadline = time.monotonic() + wait_seconds
    for thread in threads:
        thread.join(max(0, deadline - time.monotonic()))
    return tuple(disk for disk in found.values() if disk is not None)


def _measure(path: str) -> OfferedDisk | None:
    """Return the disk at a mount point, or None if it cannot hold a backup."""
    try:
        if not Path(path).is_dir():  # containers mount single files
            return None
        space = disk_space(path)
    except OSError:
        return None
    if not space.size:  # many FUSE file systems report no size
        return OfferedDisk(path, read_only=space.read_only)
    return OfferedDisk(path, space.size, space.free, space.read_only) if space.size >= _SIZE_MIN else None
