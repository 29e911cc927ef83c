"""Read large blocks straight from the disk, past the machine's cache (Linux: open(2), O_DIRECT).

They are seldom read twice. Through the cache, each takes ever new memory pages, pushes out what other programs need,
and has its neighbours read ahead, which other holders are asked for: that costs three times the processor time.
"""

from __future__ import annotations

import errno
import fcntl
import mmap
import os
from collections import deque
from typing import Final

from capsa.stores.durable_files import LARGE

_DIRECT: Final[int] = getattr(os, "O_DIRECT", 0)
_ALIGNMENT: Final = 4096
_BUFFER_SIZE: Final = 2 * 1024 * 1024


class UncachedReader:
    """Has the aligned memory that such reads need, for any number of threads."""

    def __init__(self) -> None:
        self._spare: deque[memoryview] = deque()
        self._works = bool(_DIRECT)

    def read(self, descriptor: int, offset: int, size: int) -> bytes:
        """Return the first of `size` bytes from `offset`: usually all, but none where this does not pay or work.

        Raises nothing: reading as usual shows whether the disk fails. No other thread may use the descriptor.
        """
        before = offset % _ALIGNMENT
        aligned = -(-(before + size) // _ALIGNMENT) * _ALIGNMENT
        if not self._works or size < LARGE or aligned > _BUFFER_SIZE:
            return b""
        try:
            buffer = self._take()
            count = _read_direct(descriptor, buffer[:aligned], offset - before)
        except OSError as error:
            self._works = error.errno != errno.EINVAL  # as file systems without direct reads answer
            return b""
        data = bytes(buffer[before : min(count, before + size)])
        self._spare.append(buffer)
        return data

    def _take(self) -> memoryview:
        try:
            return self._spare.pop()
        except IndexError:
            # Shared, as by default: direct reads into private memory are not safe beside a fork.
            return memoryview(mmap.mmap(-1, _BUFFER_SIZE))


def _read_direct(descriptor: int, buffer: memoryview, offset: int) -> int:
    flags = fcntl.fcntl(descriptor, fcntl.F_GETFL)
    fcntl.fcntl(descriptor, fcntl.F_SETFL, flags | _DIRECT)
    try:
        return os.preadv(descriptor, [buffer], offset)
    finally:
        fcntl.fcntl(descriptor, fcntl.F_SETFL, flags)
