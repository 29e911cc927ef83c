"""Store the incoming blocks of a put locally, send them to their holders, and track which are in flight."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable
from typing import Final

from capsa.core.batches import BlockBatch
from capsa.core.encryption import is_pack
from capsa.core.ids import BlockId, ClaimId
from capsa.errors import LostConnectionError, leading
from capsa.node.blocks.sender import BlockSender
from capsa.node.blocks.transfers import TransferTotals
from capsa.node.context import NodeContext
from capsa.runtime import TaskGroup, TaskOwner, shielded
from capsa.stores.base import BlockStore

_BACKGROUND_UPLOADS_MAX: Final = 4
"""The maximum number of packs that upload in the background. They fill 100 Mbit/s for two thirds of a second."""


class IncomingBlocks(TaskOwner):
    """Stores the incoming blocks of a put locally, and uploads them to their holders at the same time."""

    def __init__(self, context: NodeContext, sender: BlockSender, transfers: TransferTotals) -> None:
        self._node = context.config.node
        self._storage = context.storage
        self._sender = sender
        self._transfers = transfers
        self._in_flight: dict[BlockId, asyncio.Future[None]] = {}
        self._background_uploads: set[asyncio.Future[None]] = set()

    def new(self, missing: Collection[BlockId]) -> set[BlockId]:
        """Return the missing blocks that are not already in flight, for example from an interrupted command."""
        return {block for block in missing if block not in self._in_flight}

    async def keep(
        self,
        claim: ClaimId,
        copies: int,
        blocks: BlockBatch,
        new: BlockBatch,
        *,
        record: bool = False,
    ) -> None:
        """Store a put's blocks locally, while uploading the subset `new` to the nodes that are to hold their copies.

        The blocks are kept provisionally until the given claim (pin) is signed.

        If `record` is true, the blocks are metadata, and are exempt from the space limits of other blocks. The work
        continues if the caller is cancelled, so that no block is sent without also being stored locally. A few packs
        may still be uploading when this returns. That keeps the connection busy while the put prepares its next batch;
        their claims wait for those uploads.
        """
        # Transfers are tasks of `run`, so none can start unless `run` is active.
        if self._tasks is None:
            raise LostConnectionError("This node is stopping.", "Run the command again.")
        loop = asyncio.get_running_loop()
        done: asyncio.Future[None] = loop.create_future()
        kept: asyncio.Future[None] = loop.create_future()
        for block, _ in new:
            self._in_flight[block] = done
        here = self._storage.records if record else self._storage.puts
        self._tasks.create_task(self._store_and_upload(done, kept, here, claim, copies, blocks, new))
        try:
            if len(new) == len(blocks) == 1 and is_pack(new[0][1]):
                await self._continue_in_background(done, kept)
                if done.done():
                    done.result()
            else:
                await self.wait(block for block, _ in blocks)
                await shielded(done)
        finally:
            # An error refers to this frame, and the reference cycle would keep the blocks in memory.
            del done

    async def _continue_in_background(self, done: asyncio.Future[None], kept: asyncio.Future[None]) -> None:
        """Wait until a pack is stored locally and a slot is free, and then let its upload finish in the background.

        `kept` completes when the pack is stored locally, and `done` when it has been uploaded as well.
        """
        await asyncio.wait((done, kept), return_when=asyncio.FIRST_COMPLETED)
        while not done.done() and len(self._background_uploads) >= _BACKGROUND_UPLOADS_MAX:
            await asyncio.wait((done, *self._background_uploads), return_when=asyncio.FIRST_COMPLETED)
        if not done.done():
            self._background_uploads.add(done)
            done.add_done_callback(self._background_uploads.discard)

    async def _store_and_upload(
        self,
        done: asyncio.Future[None],
        kept: asyncio.Future[None],
        here: BlockStore,
        claim: ClaimId,
        copies: int,
        blocks: BlockBatch,
        new: BlockBatch,
    ) -> None:
        try:
            async with TaskGroup() as group:
                group.create_task(self._keep_here(here, claim, blocks, kept))
                if copies:
                    group.create_task(self._sender.spread(claim, copies, new))
        except ExceptionGroup as errors:
            done.set_exception(leading(errors))
            # Mark the exception as retrieved, because the caller may no longer be waiting.
            done.exception()
        else:
            done.set_result(None)
        finally:
            for block, _ in new:
                if self._in_flight.get(block) is done:
                    del self._in_flight[block]

    async def _keep_here(
        self, here: BlockStore, claim: ClaimId, blocks: BlockBatch, kept: asyncio.Future[None]
    ) -> None:
        with self._transfers.copying(self._node, blocks):
            await here.put(claim, blocks)
        kept.set_result(None)

    async def wait(self, blocks: Iterable[BlockId]) -> None:
        """Wait until none of the given blocks is in flight, whether their transfers succeed or fail."""
        if awaited := {self._in_flight[block] for block in blocks if block in self._in_flight}:
            await asyncio.wait(awaited)
