"""Read a block from the targets only once for all who ask for it at the same time.

A member repeats a request that a slow target has made late, while the first read still waits for its turn. If each
repetition were read, too, the target's queue would grow faster than it is served, and the owner's reads would starve.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from capsa.core.ids import BlockId, Buffer
from capsa.runtime import shielded


class SharedReads:
    """The reads that are under way, by block."""

    def __init__(self) -> None:
        self._results: dict[BlockId, asyncio.Future[Buffer | None]] = {}

    async def read(self, block: BlockId, read: Callable[[], Awaitable[Buffer]]) -> Buffer:
        """Return the result of a running read of the block. If there is none, or it does not succeed, call `read`."""
        while (running := self._results.get(block)) is not None:
            if (data := await shielded(running)) is not None:
                return data
        result = self._results[block] = asyncio.get_running_loop().create_future()
        data = None
        try:
            data = await read()
            return data
        finally:
            del self._results[block]
            result.set_result(data)
