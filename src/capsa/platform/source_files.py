"""What a backup needs to read files: their holes, the targets of links, locks of other programs, and cloud files."""

from __future__ import annotations

import errno
import os
import sys
from typing import Final

if sys.platform == "win32":
    from capsa.platform.windows.attributes import portable_target
    from capsa.platform.windows.handles import extended_path

_LOCK_ERRORS: Final = (32, 33)
"""The Windows error codes for a file that another program has locked: ERROR_SHARING_VIOLATION, ERROR_LOCK_VIOLATION."""
_MATERIALIZE_IN_THIS_PROCESS: Final = (3, 0, 2)
"""The arguments for macOS's `setiopolicy_np` that let this process download cloud files by reading them.

They are IOPOL_TYPE_VFS_MATERIALIZE_DATALESS_FILES, IOPOL_SCOPE_PROCESS and IOPOL_MATERIALIZE_DATALESS_FILES_ON.
"""


def find_data(descriptor: int, offset: int, size: int) -> int:
    """Return where the next data is in a file of this size, from `offset` on. The file's position may move.

    That is `size` if only a hole follows, and `offset` if the system does not tell, as on Windows. macOS is not
    asked: APFS has reported holes where a file has data (coreutils/coreutils#68).
    """
    if sys.platform == "win32" or sys.platform == "darwin":
        return offset
    else:
        try:
            return min(size, os.lseek(descriptor, offset, os.SEEK_DATA))
        except OSError as error:
            return size if error.errno == errno.ENXIO else offset


def read_link_target(path: str) -> str:
    """Return the target of a symbolic link as it is written, with `/` between its names; else raise EINVAL."""
    if sys.platform == "win32":
        try:
            return portable_target(os.readlink(extended_path(path)))  # noqa: PTH115
        except ValueError:
            # `readlink` raises `ValueError` for a reparse point that is not a link.
            raise OSError(errno.EINVAL, "It is not a symbolic link", path) from None
    else:
        return os.readlink(path)  # noqa: PTH115 - `Path.readlink` drops a final slash and a leading `./`


def is_locked(error: OSError, *, was_open: bool = False) -> bool:
    """Whether opening a file, or reading one that `was_open`, failed because another program has locked it.

    Only Windows has such locks. Its C library reports a locked range as EACCES, without the code of Windows.
    """
    if (code := getattr(error, "winerror", None)) is not None:
        return code in _LOCK_ERRORS
    return was_open and error.errno == errno.EACCES and sys.platform == "win32"


def allow_downloads() -> None:
    """Let this process download cloud files by reading them. macOS denies that to services unless they ask."""
    if sys.platform == "darwin":
        # Imported lazily, because few backups need it.
        import ctypes

        # The result is ignored: if the call fails, reading each cloud file reports its own error.
        ctypes.CDLL(None).setiopolicy_np(*_MATERIALIZE_IN_THIS_PROCESS)
