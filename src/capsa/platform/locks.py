"""Advisory locks on files and folders, which end with their process however it ends."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from capsa.platform.files import open_file
from capsa.platform.forks import stop_withholding, withhold_from_forks

if sys.platform == "win32":
    from capsa.platform.windows import locks as windows
else:
    import fcntl

    from capsa.platform.files import open_folder

FOLDER_LOCK_FILE: Final = "folder.lock"
"""Windows cannot lock a folder, so `folder_locked` leaves an empty file of this name in it. Do not remove that file."""


def lock_file(descriptor: int, *, shared: bool = False, wait: bool = False) -> None:
    """Lock an open file, once, until this descriptor and all its duplicates are closed.

    The lock excludes other locks, also those of this process, and never prevents reading or writing. Without `wait`, a
    conflicting lock raises `BlockingIOError`. A file system without locks raises another `OSError`.
    """
    if sys.platform == "win32":
        windows.lock_file(descriptor, shared=shared, wait=wait)
    else:
        fcntl.flock(descriptor, (fcntl.LOCK_SH if shared else fcntl.LOCK_EX) | (0 if wait else fcntl.LOCK_NB))


class _Lock:
    """The owner of a locked descriptor, which forked processes must not inherit."""


@contextmanager
def file_locked(descriptor: int, *, shared: bool = False, wait: bool = False) -> Iterator[None]:
    """Hold a lock on an open file, as `lock_file` does, but never let a forked child keep it.

    Close the descriptor right after the block, because on Windows the lock lasts until then.
    """
    withhold_from_forks(lock := _Lock(), lambda: descriptor)
    try:
        lock_file(descriptor, shared=shared, wait=wait)
        try:
            yield
        finally:
            if sys.platform != "win32":
                # Closing alone would not do, because a child that has just been forked may still have a duplicate.
                with suppress(OSError):
                    fcntl.flock(descriptor, fcntl.LOCK_UN)
    finally:
        stop_withholding(lock)


def is_locked(path: Path) -> bool:
    """Whether a file has an exclusive lock at this moment. False if it is missing or cannot be locked at all."""
    try:
        with os.fdopen(open_file(path), "rb", buffering=0) as file, file_locked(file.fileno(), shared=True):
            return False
    except OSError as error:
        return isinstance(error, BlockingIOError)


@contextmanager
def folder_locked(folder: Path, *, wait: bool = True) -> Iterator[None]:
    """Hold an exclusive lock on a folder. If `wait` is false, a conflicting lock raises `BlockingIOError`."""
    if sys.platform == "win32":
        descriptor = open_file(folder / FOLDER_LOCK_FILE, os.O_RDONLY | os.O_CREAT)
    else:
        # Earlier releases lock the folder itself, and may run at the same time, so a lock file would not do.
        descriptor = open_folder(folder)
    try:
        with file_locked(descriptor, wait=wait):
            yield
    finally:
        os.close(descriptor)
