"""Cache recently fetched packs, because the next file is usually in the same pack."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from capsa.core.encryption import is_pack
from capsa.core.ids import BlockId

_SIZE_MAX: Final = 24 * 1024 * 1024
_COUNT_MAX: Final = 512
_SECONDS: Final = 5.0
"""The cache is cleared after this long without use, so that an idle program does not hold its memory."""


class PackCache:
    """An in-memory LRU cache of packs. Concurrent requests for the same pack share one fetch."""

    def __init__(self) -> None:
        self._packs: dict[BlockId, memoryview] = {}
        self._size = 0
        self._coming: dict[BlockId, asyncio.Event] = {}
        self._timer: asyncio.TimerHandle | None = None
        self._used = False

    async def fetch(self, block: BlockId, fetch: Callable[[], Awaitable[memoryview]]) -> memoryview:
        """Return a cached pack, or get the block by calling `fetch`, whose errors are raised."""
        if block not in self._packs and (coming := self._coming.get(block)) is not None:
            await coming.wait()
        if (found := self._packs.pop(block, None)) is not None:
            self._packs[block], self._used = found, True
            return found
        done = self._coming.setdefault(block, asyncio.Event())
        try:
            self.keep(block, found := await fetch())
            return found
        finally:
            done.set()
            if self._coming.get(block) is done:
                del self._coming[block]

    def keep(self, block: BlockId, data: memoryview) -> None:
        """Remember a block if it is a pack."""
        if not is_pack(data) or block in self._packs:
            return
        self._packs[block], self._size, self._used = data, self._size + len(data), True
        while self._size > _SIZE_MAX or len(self._packs) > _COUNT_MAX:
            self._size -= len(self._packs.pop(next(iter(self._packs))))
        if self._timer is None:
            self._expire()

    def clear(self) -> None:
        """Drop all packs."""
        if self._timer is not None:
            self._timer.cancel()
        self._packs, self._size, self._timer = {}, 0, None

    def _expire(self) -> None:
        if self._used:
            self._used, self._timer = False, asyncio.get_running_loop().call_later(_SECONDS, self._expire)
        else:
            self.clear()
