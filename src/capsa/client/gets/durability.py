"""Finish a fetched file: sync its bytes, give it its name, then sync the folder.

Synchronous; it runs on a lane.
"""

from __future__ import annotations

import contextlib
import errno
import os
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from functools import partial
from pathlib import Path
from typing import Final, TypeAlias

from capsa.client.files.disk_paths import hint_on_name
from capsa.core.files.pages import MODE_MAX
from capsa.core.ids import Buffer
from capsa.errors import CapsaError, NotFoundError, RefusedError, from_os_error
from capsa.stores.durable_files import sync_whole, write_at

SYNCS_AT_ONCE: Final = 4
"""Each is a thread, whose stack of 8 MiB counts where memory is limited; more were no faster."""


class OpenTarget(ABC):
    """An open file that will be named `target`, and its open folder."""

    _target: Path
    _descriptor = -1
    _folder = -1
    _size = 0
    _synced = 0
    """Bytes that are known to be on the disk."""

    def write(self, data: Buffer) -> None:
        """Append verified bytes; `NoSpaceError` on a full disk keeps what was written before."""
        try:
            write_at(self._descriptor, self._size, [data])
        except OSError as error:
            raise self._failed(error) from error
        self._size += len(data)

    def dress(self, *, mtime_ns: int, mode: int) -> None:
        """Set its time (nanoseconds since 1970) and permission bits; nothing may be written afterwards."""
        try:
            with contextlib.suppress(PermissionError):  # some file systems have no permission bits
                os.fchmod(self._descriptor, mode & MODE_MAX)
            os.utime(self._descriptor, ns=(mtime_ns, mtime_ns))
        except OSError as error:
            raise self._failed(error) from error

    def start_writing(self) -> None:
        """Ask the kernel to begin writing, without waiting: it then allocates space for many files at once."""
        if sys.platform == "linux":
            with contextlib.suppress(OSError):
                os.posix_fadvise(self._descriptor, 0, 0, os.POSIX_FADV_DONTNEED)

    def sync(self) -> None:
        """Sync its bytes to the disk; if that fails, cut off those that may not be there."""
        size = self._size
        try:
            sync_whole(self._descriptor)
        except OSError as error:
            # fsync reports an error only once: the lost bytes may stay readable, and the next get would trust them.
            with contextlib.suppress(OSError):
                os.ftruncate(self._descriptor, self._synced)
            raise self._failed(error) from error
        self._synced = size

    @abstractmethod
    def take_name(self) -> None:
        """Give it the target's name; durable after `sync_folder`.

        Raises `RefusedError` if the target exists now and may not be overwritten.
        """

    @property
    def folder_identity(self) -> tuple[int, int]:
        """Return device and inode of the target's folder."""
        found = os.fstat(self._folder)
        return found.st_dev, found.st_ino

    def sync_folder(self) -> None:
        """Sync the names in the target's folder to the disk."""
        try:
            sync_whole(self._folder)
        except OSError as error:
            raise self._failed(error) from error

    def close(self) -> None:
        """Close file and folder; a repeat does nothing."""
        for descriptor in (self._descriptor, self._folder):
            if descriptor >= 0:
                os.close(descriptor)
        self._descriptor = self._folder = -1

    def _failed(self, error: OSError, path: Path | None = None) -> CapsaError:
        path = path or self._target
        if error.errno == errno.ENOENT and not path.parent.is_dir():
            return NotFoundError(f"There is no folder {path.parent}.", "Create it first, or choose another with -o.")
        if error.errno == errno.EEXIST:
            return RefusedError(f"{path} exists already.", "Use --force to replace it, or -o for another place.")
        if error.errno == errno.ELOOP:
            return RefusedError(f"{path} is a symbolic link.", "Remove it, or choose another place with -o.")
        full = error.errno in {errno.ENOSPC, errno.EDQUOT}
        hint = "Free some space, then run 'get' again: it continues where it stopped." if full else hint_on_name(error)
        return from_os_error(error, f"{path} cannot be written", hint)


Outcome: TypeAlias = CapsaError | None


def finish_all(files: Sequence[OpenTarget], threads: Executor) -> list[Outcome]:
    """Make files with their times durable under their names, and close them; return None or the error for each.

    Many cost little more than one: the bytes of all are synced at once, and each folder once.
    """
    for file in files:
        file.start_writing()
    # In parallel: each sync flushes the disk's cache, and one flush serves all that wait for it.
    outcomes = list(threads.map(partial(_outcome, OpenTarget.sync), files))
    folders: dict[tuple[int, int], Outcome] = {}
    for index, file in enumerate(files):
        if outcomes[index] is None:
            outcomes[index] = _outcome(_take_name, file)
    for index, file in enumerate(files):
        if outcomes[index] is None:
            folder = file.folder_identity
            if folder not in folders:
                folders[folder] = _outcome(OpenTarget.sync_folder, file)
            outcomes[index] = folders[folder]
            file.close()
    return outcomes


def _take_name(file: OpenTarget) -> None:
    file.take_name()


def _outcome(step: Callable[[OpenTarget], None], file: OpenTarget) -> Outcome:
    try:
        step(file)
    except CapsaError as error:
        return error
    return None
