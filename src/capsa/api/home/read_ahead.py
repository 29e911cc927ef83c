"""Memory for what open files fetch ahead, shared by all of a home."""

from __future__ import annotations

import asyncio
from typing import Final

_SMALLEST_SIZE: Final = 512 * 1024
"""Fetched for each of many open files: half a block, each of which is fetched whole."""
ROOM: Final = 64 * 1024 * 1024
"""Bytes that all open files of a home may have fetched ahead; each has `_SMALLEST_SIZE` besides."""


FETCHES_MAX: Final = 16
"""Files that fetch at once: each has whole blocks in memory meanwhile, however few bytes it needs."""


class ReadAheadBudget:
    """Memory that open files share: each takes at most half of what the others left."""

    def __init__(self, size: int = ROOM) -> None:
        self._left = size
        self.fetches = asyncio.Semaphore(FETCHES_MAX)

    def take(self, wanted: int) -> int:
        """Return how many bytes may be fetched, up to those `wanted`; `give` them back once they are dropped."""
        granted = min(wanted, max(self._left // 2, _SMALLEST_SIZE))
        self._left -= granted
        return granted

    def give(self, size: int) -> None:
        """Make room for others."""
        self._left += size
