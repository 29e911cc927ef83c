"""The memory budget for read-ahead, which all open stored files share."""

from __future__ import annotations

import asyncio
from typing import Final

_SMALLEST_SIZE: Final = 512 * 1024
"""The read-ahead in bytes that a file gets even when the budget is used up.

It is half a block; blocks are fetched whole.
"""
READ_AHEAD_SIZE: Final = 64 * 1024 * 1024
"""The total read-ahead budget of all open files, in bytes. Each file may exceed it by `_SMALLEST_SIZE`."""


FETCHES_MAX: Final = 16
"""The maximum number of concurrent fetches of all files. Even a small read keeps whole blocks in memory."""


class ReadAheadBudget:
    """Memory that open files share: each takes at most half of what the others left."""

    def __init__(self, size: int = READ_AHEAD_SIZE) -> None:
        self._size = size
        self._left = size
        self.fetches = asyncio.Semaphore(FETCHES_MAX)

    @property
    def is_ample(self) -> bool:
        """Whether more than half of the budget is free."""
        return self._left > self._size // 2

    def take(self, wanted: int) -> int:
        """Reserve read-ahead memory, and return the number of bytes granted. Release them later with `give`."""
        granted = min(wanted, max(self._left // 2, _SMALLEST_SIZE))
        self._left -= granted
        return granted

    def give(self, size: int) -> None:
        """Return reserved bytes to the budget."""
        self._left += size
