"""The state that the concurrent writes of one connection share. This module is cheap to import for every command."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

from capsa.client.batches import CallBatcher
from capsa.client.commit.budgets import memory_budget
from capsa.core.messages import LIST_MAX
from capsa.net.rpc import RequestLimiter

if TYPE_CHECKING:
    from capsa.client.encode.compression import ParallelCompressor
    from capsa.client.encode.piece_index import Row

WHOLE_SIZE_MAX: Final = 4 * 1024 * 1024
"""The size of the largest file that is encoded in memory as a whole. Larger files are streamed to the node."""
RECEIVING_SECONDS: Final = 0.5
"""How long a stream may take to arrive as a whole. A slower stream is encoded as it arrives."""
RECEIVED_SIZE_MAX: Final = 16 * WHOLE_SIZE_MAX
"""The bytes of streams that may be held in memory as a whole. Further streams are not read until there is space."""


class SharedWrites:
    """The memory budgets of a connection's writes, and the requests and compressors that they share."""

    def __init__(self) -> None:
        self._encoded = memory_budget()
        self._received = RequestLimiter(LIST_MAX, RECEIVED_SIZE_MAX)
        self.indexed_roots: frozenset[object] | None = None
        """The roots of the other computers' catalogs when their files were last added to the deduplication index."""
        self.format_checks: CallBatcher[None, bool] = CallBatcher()
        self.index_lookups: CallBatcher[bytes, dict[bytes, bytes]] = CallBatcher()
        self.index_updates: CallBatcher[Row, None] = CallBatcher()
        self.compressor: ParallelCompressor | None = None
        """Created by the first write that compresses. It is kept, because a new zstd context is slow to set up."""

    @asynccontextmanager
    async def encoding(self, size: int) -> AsyncIterator[None]:
        """Wait until the encrypted form of a file of this size fits into memory, and reserve that memory."""
        await self._encoded.enter(size)
        try:
            yield
        finally:
            self._encoded.leave(size)

    @asynccontextmanager
    async def receiving(self) -> AsyncIterator[Reservation]:
        """Wait until a stream may be read into memory, and reserve memory for the largest whole file."""
        await self._received.enter(WHOLE_SIZE_MAX)
        reservation = Reservation(self._received)
        try:
            yield reservation
        finally:
            reservation.keep(0)
            self._received.leave(0)


class Reservation:
    """Memory for one stream. It lapses after `RECEIVING_SECONDS`, so that a stalled stream does not stop the others."""

    def __init__(self, limiter: RequestLimiter) -> None:
        self._limiter = limiter
        self._size = WHOLE_SIZE_MAX
        self._lapse = asyncio.get_running_loop().call_later(RECEIVING_SECONDS, self.keep, 0)

    def keep(self, size: int) -> None:
        """Keep at most `size` bytes until the write has ended, and give the rest back."""
        self._lapse.cancel()
        surplus = max(0, self._size - size)
        self._size -= surplus
        self._limiter.give_back(surplus)
