"""Send the blocks of one claim to the home: several at a time, counted, and claimed in parts on the way.

The number of buffers limits memory: a block is encrypted into one of `BUFFERS`, which is reused when the home has it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence, Sized
from contextlib import suppress
from types import TracebackType

from capsa.client.link import HomeLink
from capsa.client.puts.sealer import Block
from capsa.core.batches import BATCH_MAX, BlockBatch, batched, pack
from capsa.core.claims import PART_BLOCKS_MAX, RELEASE_CLAIMS_MAX, ClaimItem, make_part, make_release
from capsa.core.control.commands import (
    Commit,
    Committed,
    Done,
    EndClaims,
    Keep,
    Kept,
    Offer,
    PutsStale,
    StalePuts,
    Wanted,
)
from capsa.core.copies.redundancy import Redundancy
from capsa.core.files.tree import SealedPage
from capsa.core.ids import BlockId, ClaimId, NetworkId, NodeId
from capsa.core.keys import SigningKey
from capsa.core.messages import LIST_MAX, PAYLOAD_SIZE_MAX
from capsa.errors import CapsaError
from capsa.net.rpc import RequestLimiter
from capsa.runtime import flat_task_group

BUFFERS = 6 * BATCH_MAX
"""Chunks under way, of all files together."""
_IDLE_BUFFERS = 3 * BATCH_MAX


class Buffers:
    """A limited number of reusable buffers for encrypted blocks."""

    def __init__(self, count: int, size: int) -> None:
        """Allow `count` buffers of `size` bytes, made when first needed."""
        self._size = size
        self._room = RequestLimiter(count, count)
        self._free: list[bytearray] = []
        self._lent = 0

    async def take(self, count: int) -> list[bytearray]:
        """Return so many buffers, once all of them are free; `give` must follow."""
        await self._room.enter(count)
        self._lent += count
        return [self._free.pop() if self._free else bytearray(self._size) for _ in range(count)]

    def give(self, buffers: Sequence[bytearray], reusable: bool) -> None:
        """Give back what one `take` returned. Those that may still be in use are not `reusable`."""
        if reusable:
            self._free += buffers
        self._room.leave(len(buffers))
        self._lent -= len(buffers)
        if not self._lent:  # the source is the slower one, and may pause for long
            del self._free[_IDLE_BUFFERS:]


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

    async def commit_leads_first(self, items: Sequence[ClaimItem], *, number: int, wait: bool) -> list[int]:
        """As `commit_all`, with the first claim on each pack in a small part of its own.

        When capsa 0.2.0 repairs a part, it sends a block once for each claim on it; but it takes small parts first.
        """
        leads = dict.fromkeys({block: item for item in reversed(items) for block in item.ids}.values())
        others = [item for item in items if item not in leads]
        counts = [
            count for some in (list(leads), others) for count in await self.commit_all(some, number=number, wait=wait)
        ]
        durable = dict(zip((*leads, *others), counts, strict=True))
        return [durable[item] for item in items]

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

    Without `wait`, only the home has the blocks, and its node makes the copies afterwards; without `spread`, when
    they are claimed. With `ask_first`, only blocks that it lacks are sent. The home may drop blocks before they are
    claimed: then a `ChangedError` is raised, and the caller must begin again.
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
        spread: bool = True,
        ask_first: bool = False,
        part_blocks: int = PART_BLOCKS_MAX,
        per_message: int = 1,
    ) -> None:
        self._link = link
        self._signer = signer
        self._claim = claim
        self._copies = copies
        self._retain_until = retain_until
        self._part_blocks = part_blocks
        self._wait = wait
        self._spread = wait and spread
        self._group = flat_task_group()
        self._under_way: list[asyncio.Task[None]] = []
        self._ids: list[BlockId] = []
        self._sizes: list[int] = []
        self._ask_first = ask_first
        self._seems_stored = True
        """Whether the home probably has the next block, too, so that asking is cheaper than sending."""
        self.per_message = per_message
        """How many blocks the home wants in one message, as it said last."""
        self.parts = 0
        """Parts signed so far."""
        self.blocks = 0
        self.new_bytes = 0
        self.durable = Redundancy(copies).wanted
        """The copies of the worst block claimed so far, including the home's."""

    async def __aenter__(self) -> Upload:
        self._tasks = await self._group.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._group.__aexit__(kind, error, trace)

    def start(self, adding: Coroutine[None, None, None]) -> asyncio.Task[None]:
        """Run something that adds blocks as a task of this context: it is cancelled as soon as anything fails."""
        return self._tasks.create_task(adding)

    def add(self, blocks: Sequence[Block], ended: Callable[[bool], None] = lambda reusable: None) -> None:
        """Send blocks together. However that ends, `ended` is called, with whether their memory is reusable."""
        sending = self._tasks.create_task(self._send(blocks))
        sending.add_done_callback(lambda task: ended(not task.cancelled() and task.exception() is None))
        for block in blocks:
            if len(self._ids) == self._part_blocks:
                self._tasks.create_task(self._claim_part(self.take_item(), self._under_way))
                self._under_way = []
            self.blocks += 1
            self._ids.append(block.id)
            self._sizes.append(len(block.data))
            self._under_way.append(sending)

    def add_pages(self, pages: Sequence[SealedPage]) -> None:
        """Send sealed pages."""
        for page in pages:
            self.add([Block(page.id, memoryview(page.block))])

    async def claim_above(self, size: int) -> bool:
        """Claim the blocks that were added, if they have `size` bytes or half fill a part; return whether they did."""
        if sum(self._sizes) < size and 2 * len(self._ids) < self._part_blocks:
            return False
        sends, self._under_way = self._under_way, []
        await self._claim_part(self.take_item(), sends)
        return True

    def take_item(self) -> ClaimItem:
        """Return the blocks that no part claims yet; after the context, they are claimed with those of others."""
        item = ClaimItem(self._claim, self._copies, self._retain_until, tuple(self._ids), tuple(self._sizes))
        self._ids, self._sizes = [], []
        return item

    async def _send(self, blocks: Sequence[Block]) -> None:
        blocks = list({block.id: block for block in blocks}.values())  # runs of zeros, say
        if self._ask_first and self._seems_stored:
            wanted = await self._link.ask(Offer(self._claim, tuple(block.id for block in blocks)), Wanted)
            blocks = [blocks[index] for index in wanted.indexes]
            self._learn(blocks, wanted.batch)
        for batch in _in_messages(blocks, self.per_message):
            ids, sizes, payload = pack(batch)
            kept = await self._link.ask(Keep(self._claim, self._copies, ids, sizes, self._spread), Kept, payload)
            self.new_bytes += sum(sizes[index] for index in kept.new)
            self._learn(kept.new, kept.batch)

    def _learn(self, new: Sized, batch: int) -> None:
        self._seems_stored = not len(new)
        self.per_message = max(1, min(batch, BATCH_MAX))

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
    for batch in _in_messages(blocks, LIST_MAX):
        ids, sizes, payload = pack(batch)
        kept = await link.ask(Keep(claim, copies, ids, sizes, spread, record), Kept, payload)
        new.update(ids[index] for index in kept.new)
    return new


def _in_messages(blocks: Iterable[Block], count_max: int) -> Iterator[BlockBatch]:
    pairs = ((block.id, block.data) for block in blocks)
    return batched(pairs, count_max, size_max=PAYLOAD_SIZE_MAX, size=lambda pair: len(pair[1]))
