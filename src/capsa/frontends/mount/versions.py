"""Consistent reads of mounted files that change.

The kernel has only one size and one cache for each path, so it must see one version of a file at a time.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable
from typing import Final

from capsa.api.mount.spans import OpenFile
from capsa.api.mount.stats import Stat

CACHED_SECONDS: Final = 1.0
"""How long the kernel caches a file's attributes and directory entry."""


class Versions:
    """Pins each open path of the mount to the file version that was first opened. This class is thread-safe."""

    def __init__(self, time: Callable[[], float]) -> None:
        self._time = time
        self._lock = threading.Lock()
        self._open: dict[str, tuple[OpenFile, Stat]] = {}
        self._handles = Counter[str]()
        self._since = 0.0
        self._told: dict[str, Stat] = {}
        self._told_before: dict[str, Stat] = {}

    def opened(self, path: str) -> tuple[OpenFile, Stat] | None:
        """Return the pinned version and its attributes if the path is currently open; otherwise None."""
        return self._open.get(path)

    def tell(self, path: str, status: Stat) -> Stat:
        """Return the attributes to report for a changeable file, and remember that the kernel caches them.

        For an open file, these are the attributes of the pinned version.
        """
        with self._lock:
            if (now := self._time()) > self._since + 2 * CACHED_SECONDS:
                self._since, self._told, self._told_before = now, {}, self._told
            self._told[path] = told = self._open[path][1] if path in self._open else status
            return told

    def hold(self, path: str, file: OpenFile, status: Stat) -> OpenFile | None:
        """Open a mounted file, so that all handles of its path read the same version; return the new handle's reader.

        The first handle fixes the version as `file`. Returns None if the kernel has cached the size or time of a
        different version.
        """
        with self._lock:
            if path not in self._open:
                told = self._told.pop(path, None) or self._told_before.get(path) or status
                self._told[path] = status
                if (told.size, told.mtime_ns) != (status.size, status.mtime_ns):
                    return None
            file, _ = self._open.setdefault(path, (file, status))
            self._handles[path] += 1
            return OpenFile(file.name, file.root)

    def release(self, path: str) -> None:
        """Release one open handle of a path, and unpin its version after the last handle."""
        with self._lock:
            self._handles[path] -= 1
            if not self._handles[path]:
                del self._handles[path], self._open[path]
