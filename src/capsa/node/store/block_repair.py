"""Repair damaged or lost blocks of this store with copies from other holders."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from msgspec import Struct

from capsa.core.ids import BlockId
from capsa.errors import CapsaError, DiskError, NoSpaceError
from capsa.node.blocks.fetcher import NO_CLAIM, Fetcher
from capsa.node.blocks.pause import Pause
from capsa.node.context import Component, NodeContext
from capsa.node.periodic import PeriodicWorker

RATE: Final = 4 * 1024 * 1024
"""The maximum download rate for repairing damaged blocks, in bytes per second."""
PAUSE_SECONDS_MAX: Final = 3600.0
"""The longest pause before a block that no node could give is asked for again."""
_AT_ONCE_MAX: Final = 65_536
"""The maximum number of damaged blocks handled in one round of repair."""

_log = logging.getLogger(__name__)


class _Backoff(Struct, frozen=True):
    """Until when a block that could not be fetched is left alone, and for how long after the next failure."""

    until: float
    seconds: float


class BlockRepairer(Component):
    """Replaces damaged local blocks with copies from other nodes or targets, if they are still needed locally."""

    def __init__(
        self,
        context: NodeContext,
        fetcher: Fetcher,
        node_pause: Pause,
        wanted: Callable[[Sequence[BlockId]], Awaitable[Sequence[BlockId]]],
    ) -> None:
        super().__init__(context)
        self._store = context.storage.store
        self._fetcher = fetcher
        self._node_pause = node_pause
        self._wanted = wanted
        self._worker = PeriodicWorker(
            self.mend, pause=self._timing.mend, log=_log, failure="repair of damaged blocks postponed"
        )
        self._known = 0
        self._pauses: dict[BlockId, _Backoff] = {}

    def wake(self) -> None:
        """Look for damaged blocks at once."""
        self._worker.wake()

    async def run(self) -> None:
        """Repair until cancelled."""
        await self._worker.run()

    async def mend(self) -> None:
        """Try once to replace each damaged block."""
        damaged = await self._wanted((await self._store.damaged())[:_AT_ONCE_MAX])
        if len(damaged) > self._known:
            _log.warning("%d blocks on this disk are damaged: this node asks other holders for them", len(damaged))
        self._pauses = {block: self._pauses[block] for block in damaged if block in self._pauses}
        mended = 0
        try:
            for block in damaged:
                mended += await self._repair_block(block)
        finally:
            self._known = len(damaged) - mended
            if mended:
                _log.warning("%d damaged blocks on this disk were repaired", mended)
                await self._storage.guests.measure()

    async def _repair_block(self, block: BlockId) -> bool:
        """Try to download a damaged block again, and return whether it was repaired.

        Raises `NoSpaceError` and `DiskError`, because they would affect all other blocks too.
        """
        loop = asyncio.get_running_loop()
        pause = self._pauses.get(block, _Backoff(0.0, self._timing.mend))
        if loop.time() < pause.until or self._node_pause.reason is not None:
            return False
        try:
            found = await self._fetcher.fetch_remote(block)
            await self._store.put(NO_CLAIM, [(block, found)])
        except NoSpaceError, DiskError:
            raise
        except CapsaError as error:
            _log.debug("a damaged block could not be repaired: %s", error.message)
            self._pauses[block] = _Backoff(loop.time() + pause.seconds, min(2 * pause.seconds, PAUSE_SECONDS_MAX))
            return False
        await asyncio.sleep(len(found) / RATE)
        return True
