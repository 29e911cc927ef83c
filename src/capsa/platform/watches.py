"""Notice changes in folders. Linux watches each folder by itself; the other systems watch a tree as a whole."""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Container, Generator
from importlib import import_module
from pathlib import Path
from typing import Final, Protocol

if sys.platform == "linux":
    from capsa.platform.linux.inotify import Inotify

HAS_FOLDER_WATCHES: Final = sys.platform == "linux"
"""Whether this system reports changes folder by folder (`open_watches`), not for a whole tree (`watch_tree`)."""
LIMITS: Final = {
    errno.ENOSPC: "too many folders to watch; raise fs.inotify.max_user_watches",
    errno.EMFILE: "too many watchers or open files; raise fs.inotify.max_user_instances",
    errno.ENFILE: "the system has too many open files",
    errno.ENOMEM: "too little memory to watch it",
}
"""The errors that mean a limit of the system, with their explanations."""


class FolderWatches(Protocol):
    """A set of watches that each report the changes in one folder, without its subfolders."""

    def add(self, path: str) -> int:
        """Watch a folder, and return the number of its watch, which stays the same; raises `OSError`."""

    def remove(self, watch: int) -> None: ...

    def wait(self, seconds: float, decisive: Container[bytes]) -> tuple[bool, bool]:
        """Wait for events, and return two flags: whether anything changed, and whether the watches need an update.

        They need an update if a folder, a mount or a file whose name is in `decisive` has changed, or events were lost.
        """

    def find_remote(self, devices: Container[int]) -> str:
        """Return the type of a network file system on any of the devices, whose changes may be missed; else empty."""

    def close(self) -> None: ...


def open_watches(mounts: Path | None = None) -> FolderWatches:
    """Return an empty set of watches; `mounts` replaces the system's mount table. Raises `OSError`."""
    if sys.platform == "linux":
        return Inotify(mounts)
    else:
        raise OSError(errno.ENOTSUP, "This system watches only whole trees")


def watch_tree(folder: str, ignored: str, tick_s: float) -> Generator[bool]:
    """Yield False once a tree is watched; then, at least every `tick_s`, whether it changed outside of `ignored`."""
    below, tick_ms = os.path.normcase(os.path.realpath(ignored) + os.sep), int(1000 * tick_s)
    # The private class is used because `watchfiles.watch` does not report when the watching has begun.
    make_events = import_module("watchfiles._rust_notify").RustNotify
    with make_events([os.path.realpath(folder)], False, False, 0, True, False) as events:
        yield False
        while True:
            changes = events.watch(tick_ms // 5, tick_ms // 10, tick_ms, None)
            yield isinstance(changes, set) and any(not os.path.normcase(path).startswith(below) for _, path in changes)
