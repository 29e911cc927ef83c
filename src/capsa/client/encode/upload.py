"""Send the blocks of one claim to the local node concurrently, and sign claim parts as they fill up.

Memory use is bounded: each block is encrypted into one of `BUFFERS` buffers, which is reused once the node has the
block.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence, Sized
from contextlib import suppress
from functools import partial
from types import TracebackType

from capsa.client.claim.signer import Block, OpenClaim, Signer, SizedBlocks, in_messages
from capsa.client.encode.sealer import Chunk
from capsa.client.link import ControlClient
from capsa.core.batches import BATCH_MAX, pack
from capsa.core.claims import PART_BLOCKS_MAX
from capsa.core.control.commands import (
    Offer,
    Route,
    StoreBlocks,
)
from capsa.core.files.tree import SealedPage
from capsa.net.rpc import RequestLimiter
from capsa.runtime import Lane, Workers, flat_task_group

BUFFERS = 6 * BATCH_MAX
"""The maximum number of encrypted chunks in transit, for all files together."""
_IDLE_BUFFERS = 3 * BATCH_MAX


class Buffers:
    """A limited number of reusable buffers for encrypted blocks."""

    def __init__(self, count: int, size: int) -> None:
        """Allow `count` buffers of `size` bytes, made when first needed."""
        self._count = count
        self._size = size
        self._room = RequestLimiter(count, count)
        self._free: list[bytearray] = []
        self._lent = 0

    async def take(self, count: int) -> list[bytearray]:
        """Return `count` buffers, once all of them are free; `give` must follow."""
        await self.adopt(count)
        return [self._free.pop() if self._free else bytearray(self._size) for _ in range(count)]

    async def adopt(self, count: int) -> None:
        """Wait until `count` buffers that the caller already has can count against the pool; `give` must follow."""
        await self._room.enter(count)
        self._lent += count

    def give(self, buffers: Sequence[bytearray], reusable: bool) -> None:
        """Return the buffers of one `take` to the pool. `reusable` must be false if they may still be in use."""
        if reusable:
            self._free += buffers
        self._room.leave(len(buffers))
        self._lent -= len(buffers)
        # If no buffer is in use, the source is slower than the node and may pause for long, so free some memory.
        del self._free[self._count - self._lent if self._lent else _IDLE_BUFFERS :]

    def free_unused(self) -> None:
        """Free the buffers that are kept for reuse."""
        self._free.clear()


class Upload:
    """An async context manager that sends blocks to the local node, and pins them under one claim.

    After a clean exit, the node has all blocks. Each claim part (a bounded list of the blocks) is signed as soon as it
    is full. The last blocks stay unsigned, to be signed together with those of other files.

    If `wait` is false, the node makes the remote copies in the background. If `spread` is false, it makes them when the
    blocks are claimed. With `ask_first`, only the blocks that the node lacks are sent. If the node drops blocks before
    they are claimed, `ChangedError` is raised, and the caller must start again.
    """

    def __init__(
        self,
        link: ControlClient,
        signer: Signer,
        claim: OpenClaim,
        *,
        wait: bool = True,
        spread: bool = True,
        ask_first: bool = False,
        part_blocks: int = PART_BLOCKS_MAX,
        per_message: int = 1,
        route: Route = Route.HOME,
    ) -> None:
        self._link = link
        self._signer = signer
        self._claim = claim
        self._part_blocks = part_blocks
        self._wait = wait
        self._spread = wait and spread
        self._route = route
        self._group = flat_task_group()
        self._under_way: list[asyncio.Task[None]] = []
        self._ask_first = ask_first
        self._seems_stored = True
        """Whether the local node probably has the next block already, so that asking is cheaper than sending."""
        self.per_message = per_message
        """The number of blocks per message that the local node last asked for."""
        self.blocks = 0
        self.new_bytes = 0

    async def __aenter__(self) -> Upload:
        self._tasks = await self._group.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._group.__aexit__(kind, error, trace)

    def start(self, adding: Coroutine[None, None, None]) -> asyncio.Task[None]:
        """Run something that adds blocks as a task of this context: it is cancelled as soon as anything fails."""
        task = self._tasks.create_task(adding)
        task.add_done_callback(_drop_cancellation)
        return task

    def add(self, blocks: Sequence[Block], ended: Callable[[bool], None] = lambda reusable: None) -> None:
        """Start sending a batch of blocks, and add them to the claim.

        When the sending has succeeded or failed, `ended` is called with whether the blocks' memory may be reused.
        """
        sending = self.start(self._send(blocks))
        sending.add_done_callback(lambda task: ended(not task.cancelled() and task.exception() is None))
        for block in blocks:
            if len(self._claim.unsigned) == self._part_blocks:
                self._tasks.create_task(self._claim_part(*self._take_part()))
            self.blocks += 1
            self._claim.unsigned.append(block.sized)
            self._under_way.append(sending)

    async def seal_and_add[T](
        self,
        chunks: Sequence[Chunk],
        seal: Callable[[Sequence[Chunk], Sequence[bytearray]], tuple[Sequence[Block], T]],
        pool: Buffers,
        workers: Workers,
    ) -> T:
        """Encrypt chunks into pooled buffers by calling `seal` in a worker thread, and start sending the blocks.

        `seal` returns the blocks and a second value, which this method returns.
        """
        buffers = await pool.take(len(chunks))
        try:
            blocks, result = await workers.run(Lane.CIPHER, seal, chunks, buffers)
        except BaseException:
            pool.give(buffers, reusable=False)
            raise
        self.add(blocks, partial(pool.give, buffers))
        return result

    def add_pages(self, pages: Sequence[SealedPage]) -> None:
        """Start sending encrypted pages of the file's Merkle tree, and add them to the claim."""
        for page in pages:
            self.add([Block.of(page)])

    async def claim_above(self, size: int) -> bool:
        """Sign a claim (pin) for the blocks added so far, if there are enough; return whether it did so.

        They are enough if they total `size` bytes, or are half as many as one signed claim part can list.
        """
        unsigned = self._claim.unsigned
        if sum(size for _, size in unsigned) < size and 2 * len(unsigned) < self._part_blocks:
            return False
        await self._claim_part(*self._take_part())
        return True

    def _take_part(self) -> tuple[SizedBlocks, list[asyncio.Task[None]]]:
        part, self._claim.unsigned, self._under_way = (self._claim.unsigned, self._under_way), [], []
        return part

    async def _send(self, blocks: Sequence[Block]) -> None:
        # Equal blocks, such as those of a run of zeros, are sent only once.
        blocks = list({block.id: block for block in blocks}.values())
        if self._ask_first and self._seems_stored:
            offer = Offer(self._claim.id, tuple(block.id for block in blocks), route=self._route)
            wanted = await self._link.ask(offer)
            blocks = [blocks[index] for index in wanted.indexes]
            self._learn(blocks, wanted.batch)
        for batch in in_messages(blocks, self.per_message):
            ids, sizes, payload = pack(batch)
            kept = await self._link.ask(
                StoreBlocks(self._claim.id, self._claim.copies, ids, sizes, self._spread, route=self._route),
                payload,
            )
            self.new_bytes += sum(sizes[index] for index in kept.new)
            self._learn(kept.new, kept.batch)

    def _learn(self, new: Sized, batch: int) -> None:
        self._seems_stored = not len(new)
        self.per_message = max(1, min(batch, BATCH_MAX))

    async def _claim_part(self, blocks: SizedBlocks, sends: Sequence[asyncio.Task[None]]) -> None:
        await asyncio.gather(*sends)
        parts = self._signer.committing(wait=self._wait)
        await parts.add(self._claim, blocks)
        await parts.finish()


def _drop_cancellation(task: asyncio.Task[None]) -> None:
    """Take a cancelled task's error out of it. Its traceback refers back to the task, and holds the task's buffers."""
    if task.cancelled():
        with suppress(asyncio.CancelledError):
            task.result()
