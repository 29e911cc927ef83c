"""Reusable buffers for bulk messages.

A new megabyte is zeroed by Python and faulted in by the kernel, which costs more than decrypting it. A buffer here is
lent as a view, and is free again once no view of it is left. So it need not be given back, and cannot be reused too
early.
"""

from __future__ import annotations

import sys
from typing import Final

KEPT_SIZE_MAX: Final = 24 * 1024 * 1024
"""The maximum total size of the pooled buffers. Further buffers are allocated for a single use."""
SIZE_MIN: Final = 256 * 1024
SIZE_MAX: Final = 4 * 1024 * 1024
"""The largest message that gets a pooled buffer. Pooling only pays off between `SIZE_MIN` and this size."""
_MISFITS_MAX: Final = 2
"""How many idle buffers of unsuitable sizes are kept when a new buffer is allocated."""
_ROUNDING: Final = 64 * 1024
_FREE_REFERENCES: Final = 2
"""The reference count of an unused buffer: one for the pool's list, and one for the call to `sys.getrefcount`."""


class BulkMemory:
    """A pool of reusable message buffers. All sessions of a process share one pool, which bounds its memory."""

    def __init__(self) -> None:
        self._kept: list[bytearray] = []

    def take(self, size: int) -> memoryview:
        """Return memory of `size` bytes, which may hold old data."""
        if not SIZE_MIN <= size <= SIZE_MAX:
            return memoryview(bytearray(size))
        misfits: list[int] = []
        for index in range(len(self._kept)):
            if sys.getrefcount(self._kept[index]) <= _FREE_REFERENCES:
                if size <= len(self._kept[index]) < 2 * size:
                    return memoryview(self._kept[index])[:size]
                misfits.append(index)
        buffer = bytearray(-(-size // _ROUNDING) * _ROUNDING)
        room = KEPT_SIZE_MAX - sum(map(len, self._kept))
        # Message sizes vary with the operation and the bandwidth, so idle buffers of other sizes must not pile up.
        while misfits and (room < len(buffer) or len(misfits) > _MISFITS_MAX):
            room += len(self._kept.pop(misfits.pop()))
        if room >= len(buffer):
            self._kept.append(buffer)
        return memoryview(buffer)[:size]
