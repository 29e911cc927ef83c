"""The one place where blocks are checked against their ids: when they are stored, and when they are read."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from capsa.core.ids import BlockId, Buffer, ClaimId, block_id, format_block_id
from capsa.errors import CapsaError, IntegrityError
from capsa.stores.wrappers.base import StoreWrapper
from capsa.suppression import suppress_and_log


class VerifyingStore(StoreWrapper):
    """A store wrapper that checks each block's hash against its id, both when it is put and when it is read.

    `put` raises `IntegrityError` with the first wrong id, and stores nothing of the call. `get` raises it for a block
    whose stored bytes are wrong, and quarantines the block, so that it can be put again. It reads such a block twice
    first: another reader may have found the damage, and the block may have been replaced.

    Hashing runs on the event loop: at several GB/s, it takes less time than handing a block to a thread.
    """

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        check(blocks)
        await self._inner.put(claim, blocks)

    async def get(self, block: BlockId) -> Buffer:
        with suppress(IntegrityError):
            return await self._get(block)
        try:
            return await self._get(block)
        except IntegrityError:
            await self._inner.quarantine([block])
            raise

    async def get_several(self, blocks: Sequence[BlockId], size_max: int) -> dict[BlockId, Buffer]:
        return _intact(await self._inner.get_several(blocks, size_max))

    async def serve_several(self, blocks: Sequence[BlockId], size_max: int) -> dict[BlockId, Buffer]:
        """Like `get_several`, but quarantine the damaged blocks, for a peer that will take them from other holders."""
        found = await self._inner.get_several(blocks, size_max)
        intact = _intact(found)
        for block in found:
            if block not in intact:
                with suppress_and_log(CapsaError, reason="The block is left out of the reply."):
                    intact[block] = await self.get(block)
        return intact

    async def _get(self, block: BlockId) -> Buffer:
        data = await self._inner.get(block)
        check([(block, data)])
        return data


def _intact(blocks: Mapping[BlockId, Buffer]) -> dict[BlockId, Buffer]:
    return {block: data for block, data in blocks.items() if block_id(data) == block}


def check(blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
    """Raise `IntegrityError` for the first block whose hash does not match its id."""
    for block, data in blocks:
        if block_id(data) != block:
            raise IntegrityError(f"Block {format_block_id(block)} is damaged.", "Fetch it from another holder.")
