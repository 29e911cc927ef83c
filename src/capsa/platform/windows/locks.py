"""Lock files on Windows."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import ctypes
import errno
from ctypes import wintypes
from typing import Final

from capsa.platform.windows.bindings import Overlapped, declare, handle_of, kernel32, last_error

_LOCKFILE_FAIL_IMMEDIATELY: Final = 0x1
_LOCKFILE_EXCLUSIVE_LOCK: Final = 0x2
_ERROR_LOCK_VIOLATION: Final = 33
_LOCKED_OFFSET: Final = 1 << 62
"""The offset of the locked byte. It is beyond the end of any file, because others cannot access a locked range."""

_LockFileEx = declare(
    kernel32, "LockFileEx", wintypes.BOOL, wintypes.HANDLE, *[wintypes.DWORD] * 4, ctypes.POINTER(Overlapped)
)


def lock_file(descriptor: int, *, shared: bool, wait: bool) -> None:
    """Take an advisory lock on an open file until it is closed. Without `wait`, a conflict raises `BlockingIOError`."""
    flags = (0 if shared else _LOCKFILE_EXCLUSIVE_LOCK) | (0 if wait else _LOCKFILE_FAIL_IMMEDIATELY)
    if not _LockFileEx(handle_of(descriptor), flags, 0, 1, 0, Overlapped(Offset=_LOCKED_OFFSET)):
        error = last_error()
        if error.winerror == _ERROR_LOCK_VIOLATION:
            raise BlockingIOError(errno.EAGAIN, "The file is locked")
        raise error
