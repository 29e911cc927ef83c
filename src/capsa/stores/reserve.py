"""Keep an emergency reserve of disk space, and release it when the disk is full. Runs on the disk lane.

Claims, releases, catalog heads, deletion and compaction then still work.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from capsa.core.store.free_space import Margin
from capsa.errors import NoSpaceError
from capsa.stores.disk import Disk

RESERVE_SIZE: Final = 16 * 1024 * 1024
_SHARE: Final = 100
"""The reserve takes at most the disk's size divided by this number."""
_LOW_SIZE: Final = 1024 * 1024


class Reserve:
    """A placeholder file that reserves `size` bytes of disk space, but at most a hundredth of the disk."""

    def __init__(self, disk: Disk, name: str, size: int = RESERVE_SIZE) -> None:
        self._disk = disk
        self._name = name
        self._size = size
        self._held = 0

    @property
    def held(self) -> int:
        """Return the number of bytes that are currently reserved. Thread-safe."""
        return self._held

    def make(self) -> None:
        """Allocate the reserve if it is not held and the disk has enough free space. Failures are ignored."""
        if self._held or self._size == 0:
            return
        with suppress(OSError):
            free, total = self._disk.space()
            size = min(self._size, total // _SHARE)
            try:
                file = self._disk.open(self._name)
            except FileNotFoundError:
                if free - size < Margin.FULL.size_on(total):
                    return
                file = self._disk.open(self._name, create=True)
            try:
                present = file.size()
                # The file is too large if the disk has become smaller, or another program has written to the file.
                if present > size:
                    file.truncate(size)
                elif present < size and free - size + present >= Margin.FULL.size_on(total):
                    file.allocate(size)
                self._held = file.size()
            finally:
                file.close()

    def release_held_if_low(self) -> None:
        """Release the reserve if this process holds it and the disk is nearly full.

        This is done before a write fails, because SQLite cannot always distinguish a full disk from a failing one.
        """
        if self._held:
            self.release_if_low()

    def is_scarce(self) -> bool:
        """Whether the disk has so little free space that only operations which free space should use it."""
        with suppress(OSError):
            free, total = self._disk.space()
            return free < min(self._size, _LOW_SIZE, total // _SHARE)
        return False

    def release_if_low(self) -> None:
        """Release the reserve if the disk is nearly full, even if an earlier process has allocated it."""
        with suppress(OSError):
            if self._disk.space()[0] < _LOW_SIZE:
                self.release()

    def release(self) -> bool:
        """Free the reserved disk space, and return whether there was any."""
        self._held = 0
        with suppress(OSError):
            file = self._disk.open(self._name)
            try:
                if file.size():
                    file.truncate(0)
                    return True
            finally:
                file.close()
        return False

    def retrying[**P, R](self, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Call `fn`. If it raises `NoSpaceError`, release the reserve and call it once more."""
        try:
            return fn(*args, **kwargs)
        except NoSpaceError:
            if not self.release():
                raise
        return fn(*args, **kwargs)
