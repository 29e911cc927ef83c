"""Read and write large buffers without the page cache."""

from __future__ import annotations

import errno
import os
import sys
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from capsa.platform.direct_io.buffers import AlignedPool, allocate_aligned
from capsa.platform.durable_files import LARGE, Buffer

if sys.platform == "linux":
    import fcntl

HAS_DIRECT_IO: Final[bool] = sys.platform == "linux"
_PAGE_SIZE: Final = 4096
_READ_SIZE_MAX: Final = 2 * 1024 * 1024
_LENT_SIZE: Final = 1024 * 1024 + 2 * _PAGE_SIZE
"""The size of a buffer that is lent to the caller. It fits a full block of a large file at any offset."""
_LENT_MAX: Final = 7
"""The number of such buffers: enough for the two runs of blocks that a reader requests at once, in four huge pages."""


def write_direct(descriptor: int, offset: int, data: memoryview) -> int:
    """Write the leading whole pages of some memory from `allocate_aligned`, and return the number of bytes written.

    That is 0 if the file system refuses direct I/O, or the alignment. The data is not durable before a sync. After an
    `OSError`, any part of it may have been written. No other thread may read or write through the descriptor.
    """
    if sys.platform == "linux":
        try:
            with _direct(descriptor):
                return os.pwrite(descriptor, data[: len(data) - len(data) % _PAGE_SIZE], offset)
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
    return 0


class UncachedReader:
    """A thread-safe reader for large blocks that bypasses the page cache.

    Such blocks are seldom read twice. A cached read would allocate new pages, evict other programs' data, and read
    ahead into blocks that are requested from other holders. That costs three times the CPU time.

    A few buffers are lent to the callers. While all of these are in use, the bytes are copied out of a spare buffer.
    """

    def __init__(self) -> None:
        self._pool = AlignedPool(_LENT_MAX, _LENT_SIZE)
        self._spare: deque[memoryview] = deque()
        self._works = HAS_DIRECT_IO

    def read(self, descriptor: int, offset: int, size: int) -> Buffer:
        """Read up to `size` bytes at `offset`; return no bytes if a direct read fails or is not worthwhile.

        Raises nothing: reading as usual shows whether the disk fails. No other thread may use the descriptor.
        """
        before = offset % _PAGE_SIZE
        aligned = -(-(before + size) // _PAGE_SIZE) * _PAGE_SIZE
        if not self._works or size < LARGE or aligned > _READ_SIZE_MAX:
            return b""
        try:
            lent = self._pool.take() if aligned <= _LENT_SIZE else None
            buffer = lent or self._take_spare()
            count = _read_direct(descriptor, buffer[:aligned], offset - before)
        except OSError as error:
            # EINVAL means that the file system does not support direct reads, so they are not tried again.
            self._works = error.errno != errno.EINVAL
            return b""
        data = buffer[before : min(count, before + size)]
        if lent:
            return data.toreadonly()
        copy = bytes(data)
        self._spare.append(buffer)
        return copy

    def _take_spare(self) -> memoryview:
        try:
            return self._spare.pop()
        except IndexError:
            return allocate_aligned(_READ_SIZE_MAX)


def _read_direct(descriptor: int, buffer: memoryview, offset: int) -> int:
    if sys.platform == "linux":
        with _direct(descriptor):
            return os.preadv(descriptor, [buffer], offset)
    else:
        raise OSError(errno.EINVAL, "An open file cannot be switched to direct reads")


if sys.platform == "linux":

    @contextmanager
    def _direct(descriptor: int) -> Iterator[None]:
        flags = fcntl.fcntl(descriptor, fcntl.F_GETFL)
        fcntl.fcntl(descriptor, fcntl.F_SETFL, flags | os.O_DIRECT)
        try:
            yield
        finally:
            fcntl.fcntl(descriptor, fcntl.F_SETFL, flags)
