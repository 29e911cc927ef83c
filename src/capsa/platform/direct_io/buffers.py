"""Memory for direct I/O, whose addresses must be multiples of the page size."""

from __future__ import annotations

import mmap
import sys
from contextlib import suppress
from threading import Lock
from typing import Any, Final

_HUGE_PAGE_SIZE: Final = 2 * 1024 * 1024
_FREE_REFERENCES: Final = 2
"""The reference count of an unused buffer: one for the pool's list, and one for the call to `sys.getrefcount`."""


def allocate_aligned(size: int) -> memoryview:
    """Return zeroed memory that begins at a page boundary. It is freed when no view of it is left.

    Linux is asked for huge pages, with which a megabyte reaches the drive as one segment instead of 256. They require
    private memory, in which a fork can spoil a direct read if the process writes to the same page meanwhile (open(2)).
    So let nothing but the drive write to memory that is used for reads.
    """
    if sys.platform == "linux":
        memory = mmap.mmap(-1, -(-size // _HUGE_PAGE_SIZE) * _HUGE_PAGE_SIZE, flags=mmap.MAP_PRIVATE)
        # A kernel without huge pages refuses the hint.
        with suppress(OSError):
            memory.madvise(mmap.MADV_HUGEPAGE)
        return memoryview(memory)[:size]
    else:
        return memoryview(mmap.mmap(-1, size))


class AlignedPool:
    """A thread-safe pool of `count` aligned buffers of `size` bytes, which must be a multiple of the page size.

    A buffer is lent as a view, and is free again once no view of it is left. So it cannot be reused too early.
    """

    def __init__(self, count: int, size: int) -> None:
        self._count = count
        self._size = size
        self._buffers: list[Any] = []
        self._lock = Lock()

    def take(self) -> memoryview | None:
        """Return a buffer, which may hold old data; None if all are in use."""
        with self._lock:
            self._buffers = self._buffers or self._allocate()
            for index in range(self._count):
                if sys.getrefcount(self._buffers[index]) <= _FREE_REFERENCES:
                    return memoryview(self._buffers[index]).cast("B")
        return None

    def _allocate(self) -> list[Any]:
        # Imported lazily, because most commands read no blocks.
        import ctypes

        # The buffers share huge pages. Unlike slices, these arrays each have a reference count for their own views.
        memory, kind = allocate_aligned(self._count * self._size), ctypes.c_ubyte * self._size
        return [kind.from_buffer(memory, index * self._size) for index in range(self._count)]
