"""Declare functions of the Windows API for ctypes, and turn their failures into `OSError`s.

Each module of this package declares the functions, structures and constants that it uses, under Microsoft's names.
"""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import ctypes
import errno
import msvcrt
import os
from collections.abc import Callable
from ctypes import wintypes
from typing import Any, Final

kernel32: Final = ctypes.WinDLL("kernel32", use_last_error=True)
ntdll: Final = ctypes.WinDLL("ntdll")

INVALID_HANDLE_VALUE: Final = wintypes.HANDLE(-1).value
STATUS_DELETE_PENDING: Final = ctypes.c_long(0xC0000056).value
ERROR_DELETE_PENDING: Final = 303
ERROR_SHARING_VIOLATION: Final = 32

_ERRNOS: Final = {
    1: errno.ENOTSUP,  # ERROR_INVALID_FUNCTION
    19: errno.EROFS,  # ERROR_WRITE_PROTECT
    23: errno.EIO,  # ERROR_CRC
    39: errno.ENOSPC,  # ERROR_HANDLE_DISK_FULL
    50: errno.ENOTSUP,  # ERROR_NOT_SUPPORTED
    82: errno.ENOSPC,  # ERROR_CANNOT_MAKE: a folder on FAT has no space for another name
    206: errno.ENAMETOOLONG,  # ERROR_FILENAME_EXCED_RANGE
    223: errno.EFBIG,  # ERROR_FILE_TOO_LARGE
    303: errno.ENOENT,  # ERROR_DELETE_PENDING: removed, but still open somewhere
    1117: errno.EIO,  # ERROR_IO_DEVICE
    1314: errno.EPERM,  # ERROR_PRIVILEGE_NOT_HELD
    1392: errno.EIO,  # ERROR_FILE_CORRUPT
    1921: errno.ELOOP,  # ERROR_CANT_RESOLVE_FILENAME
}
"""The errors for which Python's own table (PC/errmap.h) has a misleading `errno`, mostly EINVAL or EACCES."""


class Overlapped(ctypes.Structure):
    """OVERLAPPED, with the two halves of its offset as one number."""

    _fields_ = (
        ("Internal", ctypes.c_size_t),
        ("InternalHigh", ctypes.c_size_t),
        ("Offset", ctypes.c_uint64),
        ("hEvent", wintypes.HANDLE),
    )


def declare(library: ctypes.WinDLL, name: str, result: Any, *arguments: Any) -> Callable[..., Any]:
    """Return a function of a library, with the types of its result and its arguments."""
    function = library[name]
    function.restype, function.argtypes = result, arguments
    return function


_CloseHandle = declare(kernel32, "CloseHandle", wintypes.BOOL, wintypes.HANDLE)
_RtlNtStatusToDosError = declare(ntdll, "RtlNtStatusToDosError", wintypes.ULONG, wintypes.LONG)


def error_of(code: int, path: str | None = None) -> OSError:
    """Return the `OSError` for a Windows error code. The code remains available as its `winerror`."""
    reason = ctypes.FormatError(code).strip().removesuffix(".")
    if code not in _ERRNOS:
        return OSError(None, reason, path, code)
    error = OSError(_ERRNOS[code], reason, path)
    error.winerror = code
    return error


def last_error(path: str | None = None) -> OSError:
    """Return the `OSError` for the call that has just failed on this thread."""
    return error_of(ctypes.get_last_error(), path)


def check(succeeded: object, path: str | None = None) -> None:
    """Raise the last error if a function returned FALSE or NULL."""
    if not succeeded:
        raise last_error(path)


def check_status(status: int, path: str | None = None) -> None:
    """Raise the error that a negative NTSTATUS stands for."""
    # Windows would translate this status to the misleading "access is denied".
    if status == STATUS_DELETE_PENDING:
        raise error_of(ERROR_DELETE_PENDING, path)
    if status < 0:
        raise error_of(_RtlNtStatusToDosError(status), path)


def close_handle(handle: int) -> None:
    """Close a handle that no descriptor owns."""
    _CloseHandle(handle)


def handle_of(descriptor: int) -> int:
    """Return the handle behind a descriptor, which still owns it."""
    return msvcrt.get_osfhandle(descriptor)


def descriptor_for(handle: int, flags: int = 0) -> int:
    """Return a binary, non-inheritable descriptor that owns a handle from now on; on failure, close the handle."""
    try:
        return msvcrt.open_osfhandle(handle, flags | os.O_NOINHERIT)
    except OSError:
        close_handle(handle)
        raise
