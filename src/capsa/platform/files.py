"""Open files and folders, as descriptors that `os.read`, `os.write`, `os.fdopen` and `os.close` accept."""

from __future__ import annotations

import errno
import os
import stat
import sys
from pathlib import Path
from typing import Final

from capsa.platform.status import read_status

if sys.platform == "win32":
    from capsa.platform.windows import handles as windows
else:
    _NEVER_WAIT: Final = os.O_NONBLOCK | os.O_NOCTTY
    _NO_ACCESS_TIME: Final[int] = getattr(os, "O_NOATIME", 0)

PLAIN_PATH_LENGTH_MAX: Final = 247 if sys.platform == "win32" else 1023
"""The length up to which every function accepts a path. On Windows, longer ones need `long_path`."""


def long_path(path: Path) -> Path:
    """Return a form of a path that is exempt from the path length limit of Windows. It is not for display."""
    if sys.platform == "win32":
        return Path(windows.extended_path(os.fspath(path)))
    else:
        return path


def open_file(
    path: str | os.PathLike[str],
    flags: int = os.O_RDONLY,
    mode: int = 0o600,
    *,
    follow: bool = True,
    folder: int | None = None,
    keep_access_time: bool = False,
) -> int:
    """Open a path, or a name in the open `folder`, for binary access. The caller closes the descriptor.

    `flags` are those that all systems have: `O_RDONLY`, `O_WRONLY`, `O_RDWR`, `O_APPEND`, `O_CREAT`, `O_EXCL` and
    `O_TRUNC`. A new file gets `mode`; on Windows, it inherits the permissions of its folder instead. Opening never
    waits, not even for a FIFO, and the open file can still be renamed and removed. Without `follow`, a link raises
    ELOOP. `keep_access_time` takes effect on Linux, for the file's owner and for root.
    """
    if sys.platform == "win32":
        return windows.open_file(os.fspath(path), flags, follow=follow, folder=folder)
    else:
        return _open(path, flags | _NEVER_WAIT, mode, follow, folder, keep_access_time)


def open_regular_file(name: str, *, folder: int) -> int | None:
    """Open a name in an open folder for reading; None if it is a link, a folder, a FIFO, a socket or a device.

    The name is checked first, because opening a device can have effects. The open file is checked again, because
    another program may have replaced the name in between.
    """
    if not stat.S_ISREG(read_status(name, follow=False, folder=folder).st_mode):
        return None
    descriptor, is_regular = open_file(name, follow=False, folder=folder), False
    try:
        is_regular = stat.S_ISREG(os.fstat(descriptor).st_mode)
    finally:
        if not is_regular:
            os.close(descriptor)
    return descriptor if is_regular else None


def open_folder(
    path: str | os.PathLike[str], *, follow: bool = True, folder: int | None = None, keep_access_time: bool = False
) -> int:
    """Open a folder, with the arguments of `open_file`. A file raises ENOTDIR, and a refused link ENOTDIR or ELOOP."""
    if sys.platform == "win32":
        return windows.open_folder(os.fspath(path), follow=follow, folder=folder)
    else:
        return _open(path, os.O_RDONLY | os.O_DIRECTORY, 0, follow, folder, keep_access_time)


if sys.platform != "win32":

    def _open(
        path: str | os.PathLike[str], flags: int, mode: int, follow: bool, folder: int | None, keep_access_time: bool
    ) -> int:
        flags |= 0 if follow else os.O_NOFOLLOW
        if keep_access_time:
            try:
                return os.open(path, flags | _NO_ACCESS_TIME, mode, dir_fd=folder)
            except OSError as error:
                if error.errno != errno.EPERM:
                    raise
        return os.open(path, flags, mode, dir_fd=folder)
