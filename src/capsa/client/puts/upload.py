"""Send the blocks of one claim to the home: several at a time, counted, and claimed in parts on the way.

The number of buffers limits memory: a block is encrypted into one of `BUFFERS`, which is reused when the home has it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress
from types import TracebackType

from capsa.client.link import HomeLink
from capsa.client.puts.sealer import Block
from capsa.core.claims import PART_BLOCKS_MAX, RELEASE_CLAIMS_MAX, ClaimItem, make_part, make_release
from capsa.core.commands import Commit, Committed, Done, EndClaims, Keep, Kept, Offer, PutsStale, StalePuts, Wanted
from capsa.core.ids import BlockId, ClaimId, NetworkId, NodeId
from capsa.core.keys import SigningKey
from capsa.core.messages import LIST_MAX, PAYLOAD_SIZE_MAX
from capsa.core.packing import batched
from capsa.core.tree import SealedPage
from capsa.errors import CapsaError, leading

BUFFERS = 16
"""Chunks under way, of all files together."""


class Buffers:
    """A limited number of reusable buffers for encrypted blocks."""

    def __init__(self, count: int, size: int) -> None:
        """Allow `count` buffers of `size` bytes, made when first needed."""
        self._size = size
        self._free: asyncio.Queue[bytearray | None] = asyncio.Queue()
        for _ in range(count):
            self._free.put_nowait(None)

    async def take(self) -> bytearray:
        """Return a free buffer, once there is one."""
        return await self._free.get() or bytearray(self._size)

    def give(self, buffer: bytearray) -> None:
        """Make a buffer available again."""
        self._free.put_nowait(buffer)

    def drop(self) -> None:
        """Replace a buffer that may still be in use."""
        self._free.put_nowait(None)


class Signer:
    """Signs claim parts for a home and has its node collect the receipts."""

    def __init__(self, link: HomeLink, key: SigningKey, network: NetworkId, home: NodeId) -> None:
        self._link = link
        self._key = key
        self._network = network
        self._home = home

    async def commit_all(self, items: Sequence[ClaimItem], *, number: int = 0, wait: bool = True) -> list[int]:
        """Claim many items, as many in a part as fit; return the durable copies of each.

        `number` is above that of any part that claimed blocks of the same claims before.
        """
        durable: list[int] = []
        for part in batched(items, size_max=PART_BLOCKS_MAX, size=lambda item: len(item.ids)):
            durable += await self.commit(number, part, wait=wait)
        return durable

    async def commit(self, number: int, items: Sequence[ClaimItem], *, wait: bool = True) -> list[int]:
        """Claim the items' blocks, which the home holds; return the durable copies of each item, including the home's.

        Without `wait` the node makes the copies afterwards.
        """
        part = make_part(self._key, self._network, self._home, number, items)
        return list((await self._link.ask(Commit(part.signed, wait), Committed)).durable)

    async def give_up(self, claims: Sequence[ClaimId]) -> None:
        """Release those of a command's own claims that are not recorded, so that the home frees their blocks at once.

        If there is no room even for that, or the node is away, the blocks stay for some days, or until the bin is
        emptied.
        """
        with suppress(CapsaError):
            for some in batched(claims, RELEASE_CLAIMS_MAX):
                asked = StalePuts(tuple(some))
                if ended := [ClaimId(claim) for claim in (await self._link.ask(asked, PutsStale)).claims]:
                    await self._link.ask(EndClaims(make_release(self._key, self._network, ended).signed), Done)


class Upload:
    """Sends blocks within a context: `add` them inside; after leaving it without an error, the home has them all.

    Without `wait`, only the home has the blocks, and its node makes the copies afterwards. With `ask_first`, only
    blocks that it lacks are sent. The home may drop blocks before they are claimed: then a `ChangedError` is raised,
    and the caller must begin again.
    """

    def __init__(
        self,
        link: HomeLink,
        signer: Signer,
        claim: ClaimId,
        *,
        copies: int,
        retain_until: int = 0,
        wait: bool = True,
        ask_first: bool = False,
        part_blocks: int = PART_BLOCKS_MAX,
    ) -> None:
        self._link = link
        self._signer = signer
        self._claim = claim
        self._copies = copies
        self._retain_until = retain_until
        self._part_blocks = part_blocks
        self._wait = wait
        self._tasks = asyncio.TaskGroup()
        self._under_way: list[asyncio.Task[None]] = []
        self._ids: list[BlockId] = []
        self._sizes: list[int] = []
        self._ask_first = ask_first
        self._seems_stored = True
        """Whether the home probably has the next block, too, so that asking is cheaper than sending."""
        self.parts = 0
        """Parts signed so far."""
        self.blocks = 0
        self.new_bytes = 0
        self.durable = copies + 1
        """The copies of the worst block claimed so far, including the home's."""

    async def __aenter__(self) -> Upload:
        await self._tasks.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            await self._tasks.__aexit__(kind, error, trace)
        except BaseExceptionGroup as group:
            raise leading(group) from None

    def add(self, block: Block, lent: tuple[Buffers, bytearray] | None = None) -> None:
        """Send a block. A buffer that is `lent` with it is given back when the home has the block."""
        if len(self._ids) == self._part_blocks:
            self._tasks.create_task(self._claim_part(self._take_item(), self._under_way))
            self._under_way = []
        self.blocks += 1
        self._ids.append(block.id)
        self._sizes.append(len(block.data))
        self._under_way.append(self._tasks.create_task(self._send(block, lent)))

    def add_pages(self, pages: Sequence[SealedPage]) -> None:
        """Send sealed pages."""
        for page in pages:
            self.add(Block(page.id, memoryview(page.block)))

    def last_item(self) -> ClaimItem:
        """Return the blocks that no part claims yet, to be claimed with those of others after the context."""
        return self._take_item()

    def _take_item(self) -> ClaimItem:
        item = ClaimItem(self._claim, self._copies, self._retain_until, tuple(self._ids), tuple(self._sizes))
        self._ids, self._sizes = [], []
        return item

    async def _send(self, block: Block, lent: tuple[Buffers, bytearray] | None) -> None:
        try:
            if not (self._ask_first and self._seems_stored) or await self._is_wanted(block):
                await self._keep(block)
        except BaseException:
            if lent is not None:
                lent[0].drop()
            raise
        if lent is not None:
            buffers, buffer = lent
            buffers.give(buffer)

    async def _is_wanted(self, block: Block) -> bool:
        wanted = bool((await self._link.ask(Offer(self._claim, (block.id,)), Wanted)).indexes)
        self._seems_stored = not wanted
        return wanted

    async def _keep(self, block: Block) -> None:
        keep = Keep(self._claim, self._copies, (block.id,), (len(block.data),), self._wait)
        kept = await self._link.ask(keep, Kept, (block.data,))
        self._seems_stored = not kept.new
        if kept.new:
            self.new_bytes += len(block.data)

    async def _claim_part(self, item: ClaimItem, sends: Sequence[asyncio.Task[None]]) -> None:
        number = self.parts
        self.parts += 1
        await asyncio.gather(*sends)
        durable = await self._signer.commit(number, [item], wait=self._wait)
        self.durable = min(self.durable, *durable)  # read after the wait: another part may have lowered it


async def keep_small(
    link: HomeLink, claim: ClaimId, copies: int, blocks: Iterable[Block], *, spread: bool = True, record: bool = False
) -> set[BlockId]:
    """Send blocks of many claims together, pending under one of them; return those that the home did not have.

    Without `spread` they stay at home for now. With `record`, for catalog pages, they are stored on a full disk, too.
    """
    new: set[BlockId] = set()
    for batch in batched(blocks, LIST_MAX, size_max=PAYLOAD_SIZE_MAX, size=lambda block: len(block.data)):
        ids, sizes = tuple(block.id for block in batch), tuple(len(block.data) for block in batch)
        keep = Keep(claim, copies, ids, sizes, spread, record)
        kept = await link.ask(keep, Kept, [block.data for block in batch])
        new.update(batch[index].id for index in kept.new)
    return new
