"""Repair damaged or lost blocks of this store with copies from other holders."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from msgspec import Struct

from capsa.core.ids import CLAIM_ID_SIZE, BlockId, ClaimId
from capsa.errors import CapsaError, DiskError, NoSpaceError
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.settings import NodeConfig
from capsa.stores.base import BlockStore

RATE: Final = 4 * 1024 * 1024
"""Bytes a second, at most."""
PAUSE_SECONDS_MAX: Final = 3600.0
"""After which a block that nobody could give is asked for again, at the latest."""
_AT_ONCE_MAX: Final = 65_536
"""Damaged blocks that are looked after at a time."""
_NO_CLAIM: Final = ClaimId(bytes(CLAIM_ID_SIZE))
"""The part that claims a damaged block is still here, and keeps it; without one it goes as pending blocks do."""

_log = logging.getLogger(__name__)


class _Pause(Struct, frozen=True):
    """A block could not be had: until when it is let be, and for how long that is."""

    until: float
    seconds: float


class BlockRepairer:
    """Puts right what is damaged and still `wanted` here. `mended` is told when something was put back."""

    def __init__(
        self,
        config: NodeConfig,
        *,
        store: BlockStore,
        fetcher: Fetcher,
        wanted: Callable[[Sequence[BlockId]], Awaitable[Sequence[BlockId]]],
        mended: Callable[[], Awaitable[None]],
    ) -> None:
        self._config = config
        self._store = store
        self._fetcher = fetcher
        self._wanted = wanted
        self._mended = mended
        self._found = asyncio.Event()
        self._known = 0
        self._pauses: dict[BlockId, _Pause] = {}

    def wake(self) -> None:
        """Damage was found."""
        self._found.set()

    async def run(self) -> None:
        """Mend until cancelled."""
        while True:
            try:
                async with asyncio.timeout(self._config.timing.mend):
                    await self._found.wait()
            except TimeoutError:
                pass
            self._found.clear()
            try:
                await self._mend()
            except CapsaError as error:
                _log.warning("repair of damaged blocks postponed: %s", error.message)

    async def _mend(self) -> None:
        damaged = await self._wanted((await self._store.damaged())[:_AT_ONCE_MAX])
        if len(damaged) > self._known:
            _log.warning("%d blocks on this disk are damaged: this node asks other holders for them", len(damaged))
        self._pauses = {block: self._pauses[block] for block in damaged if block in self._pauses}
        mended = 0
        try:
            for block in damaged:
                mended += await self._mend_one(block)
        finally:
            self._known = len(damaged) - mended
            if mended:
                _log.warning("%d damaged blocks on this disk were repaired", mended)
                await self._mended()

    async def _mend_one(self, block: BlockId) -> bool:
        """Whether the block is whole again. Raises `NoSpaceError` and `DiskError`: others would fare no better."""
        loop = asyncio.get_running_loop()
        pause = self._pauses.get(block, _Pause(0.0, self._config.timing.mend))
        if loop.time() < pause.until:
            return False
        try:
            found = await self._fetcher.fetch_remote(block)
            await self._store.put(_NO_CLAIM, [(block, found)])
        except (NoSpaceError, DiskError):
            raise
        except CapsaError as error:
            _log.debug("a damaged block could not be repaired: %s", error.message)
            self._pauses[block] = _Pause(loop.time() + pause.seconds, min(2 * pause.seconds, PAUSE_SECONDS_MAX))
            return False
        await asyncio.sleep(len(found) / RATE)
        return True
