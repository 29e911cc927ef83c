"""Begin few fetches of large blocks at a time, so that a small one does not wait for many.

The loop decrypts, checks and passes on all that has arrived before it turns to anything new, and a fetch takes a dozen
turns. With all blocks that eight commands ask for under way, that is a fifth of a second.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from capsa.core.wire.frames import SHORT_SIZE_MAX

AT_ONCE: Final = 6
"""Fewer make large files slower; more make small ones wait longer, and large ones no faster."""
COUNTED_SECONDS: Final = 0.05
"""A fetch that takes longer waits for a line or a disk, and lets the next one begin: at least a gigabit a second."""


class FetchPacer:
    """Lets large fetches of all commands begin in order."""

    def __init__(self) -> None:
        self._places = asyncio.Semaphore(AT_ONCE)

    @asynccontextmanager
    async def fetching(self, size: int) -> AsyncIterator[None]:
        """Wait until a block of about `size` bytes may be fetched, within the context; a small one may at once."""
        if size <= SHORT_SIZE_MAX:
            yield
            return
        await self._places.acquire()
        counted = True

        def leave() -> None:
            nonlocal counted
            if counted:
                counted = False
                self._places.release()

        overdue = asyncio.get_running_loop().call_later(COUNTED_SECONDS, leave)
        try:
            yield
        finally:
            overdue.cancel()
            leave()
