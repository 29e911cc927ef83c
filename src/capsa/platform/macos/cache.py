"""Remove a file from the cache of macOS.

F_NOCACHE is not enough: it keeps new pages out of the cache, but reads still use those that are there. Like vmtouch and
Chromium, this module maps the file and invalidates the mapping.
"""

from __future__ import annotations

import ctypes
import os
from typing import Final

_PROT_READ: Final = 1
_MAP_SHARED: Final = 1
_MS_INVALIDATE: Final = 2
_MAP_FAILED: Final = ctypes.c_void_p(-1).value


def evict(descriptor: int, size: int) -> None:
    """Drop the cached pages of a file's first `size` bytes. Raises `OSError`."""
    if not (size := min(size, os.fstat(descriptor).st_size)):
        return
    libc, length = ctypes.CDLL(None, use_errno=True), ctypes.c_size_t(size)
    libc.mmap.restype = ctypes.c_void_p
    libc.mmap.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_int64)
    address = ctypes.c_void_p(libc.mmap(None, length, _PROT_READ, _MAP_SHARED, descriptor, 0))
    if address.value == _MAP_FAILED:
        raise _last_error()
    try:
        if libc.msync(address, length, _MS_INVALIDATE):
            raise _last_error()
    finally:
        libc.munmap(address, length)


def _last_error() -> OSError:
    number = ctypes.get_errno()
    return OSError(number, os.strerror(number))
