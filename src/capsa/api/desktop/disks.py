"""Measure disks without waiting for a share that hangs, and choose the mounted disks to offer for a backup."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.platform.space import DiskSpace, available_space
from capsa.platform.status import is_directory
from capsa.runtime import concurrently
from capsa.stores.targets.directory import in_own_thread

_SIZE_MIN: Final = 16_000_000
"""The minimum size of a disk to offer for backups, in bytes. Smaller ones belong to the system or to devices."""
_WAIT_SECONDS: Final = 1.0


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


class DiskMeter:
    """Measures disk space with a timeout. Repeated calls for a hung share block at most one thread per folder."""

    def __init__(self, wait_seconds: float = _WAIT_SECONDS) -> None:
        self._wait_seconds = wait_seconds
        self._measuring = set[Path]()
        self._latest: dict[Path, DiskSpace | None] = {}

    async def measure(self, folder: Path) -> DiskSpace | None:
        """Return the space of a folder's file system; None if the path is no accessible folder.

        If the file system does not answer in time, the result is its last known space. A size of 0 means unknown:
        either it has never answered, or it reports no size, as many FUSE and network file systems do.
        """
        if folder not in self._measuring:
            self._measuring.add(folder)
            with suppress(TimeoutError):
                async with asyncio.timeout(self._wait_seconds):
                    await in_own_thread(partial(self._read, folder))
        return self._latest.get(folder, DiskSpace(0, 0, read_only=False))

    def _read(self, folder: Path) -> None:
        try:
            # A mount point need not be a folder, because containers also mount single files.
            self._latest[folder] = available_space(folder) if is_directory(folder) else None
        except OSError:
            self._latest[folder] = None
        finally:
            self._measuring.discard(folder)


async def offered_disks(meter: DiskMeter, paths: Sequence[str]) -> tuple[OfferedDisk, ...]:
    """Measure the disks at these mount points, and leave out the tiny and the inaccessible ones."""
    spaces = await concurrently(meter.measure(Path(path)) for path in paths)
    return tuple(
        OfferedDisk(path, space.size or None, space.free if space.size else None, space.read_only)
        for path, space in zip(paths, spaces, strict=True)
        if space is not None and not 0 < space.size < _SIZE_MIN
    )
