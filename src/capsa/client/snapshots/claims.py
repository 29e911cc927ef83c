"""Claim the data of stored versions once more, without sending it again."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from typing import Final

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.catalog.recorder import Recorder
from capsa.client.files.blocks import blocks_of
from capsa.core.catalog.entries import VersionEntry
from capsa.core.claims import PART_BLOCKS_MAX, ClaimItem, make_part
from capsa.core.control.claims import Adopt, ClaimBlocks, TakeBack, TakenBack, TellBlocks
from capsa.core.control.commands import Committed
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.ids import BlockId, ClaimId
from capsa.errors import IntegrityError, NotFoundError, UnreachableError

TOGETHER: Final = 1024
"""Versions that are claimed together at most."""


class ClaimRequest(Struct, frozen=True):
    """A stored version, and the new claim that is to keep it."""

    version: VersionEntry
    claim: ClaimId


class ClaimResult(Struct, frozen=True):
    """How many versions lack copies, which the home's node makes once it can.

    Claims `failed`, and were released, if not all blocks of their versions could be listed.
    """

    lacking: int
    failed: frozenset[ClaimId]


class _Share(Struct, frozen=True):
    """Blocks of one version for its new claim; if they are `elsewhere`, other nodes have them."""

    request: ClaimRequest
    ids: tuple[BlockId, ...]
    sizes: tuple[int, ...]
    elsewhere: bool = False

    @property
    def item(self) -> ClaimItem:
        """Return what is to be signed."""
        return ClaimItem(self.request.claim, self.request.version.copies, 0, self.ids, self.sizes)


class Claimer:
    """Claims stored versions for this home."""

    def __init__(self, recorder: Recorder, *, shape: Shape = DEFAULT_SHAPE) -> None:
        self._recorder = recorder
        self._link = recorder.link
        self._owner = recorder.owner
        self._shape = shape

    async def claim(self, requests: Sequence[ClaimRequest]) -> ClaimResult:
        """Claim up to `TOGETHER` versions."""
        lacking: set[ClaimId] = set()
        failed: set[ClaimId] = set()
        numbers: defaultdict[ClaimId, int] = defaultdict(int)
        waiting: list[_Share] = []
        blocks = 0
        async for share in self._shares(requests, failed):
            is_there = waiting and waiting[-1].request is share.request  # a part names a claim once
            if is_there or blocks + len(share.ids) > PART_BLOCKS_MAX:
                lacking |= await self._sign(waiting, numbers)
                waiting, blocks = [], 0
            waiting.append(share)
            blocks += len(share.ids)
        if waiting:
            lacking |= await self._sign(waiting, numbers)
        await self._recorder.release(sorted(failed))
        return ClaimResult(len(lacking | failed), frozenset(failed))

    async def _sign(self, shares: Sequence[_Share], numbers: defaultdict[ClaimId, int]) -> set[ClaimId]:
        """Sign a part over these shares; return the claims that lack copies. A claim's parts have rising numbers."""
        number = max(numbers[share.request.claim] for share in shares)
        items = [share.item for share in shares]
        part = make_part(self._owner.keys.signing, self._owner.network, self._owner.device, number, items)
        elsewhere = tuple(index for index, share in enumerate(shares) if share.elsewhere)
        durable = (await self._link.ask(Adopt(part.signed, elsewhere), Committed)).durable
        for share in shares:
            numbers[share.request.claim] = number + 1
        return {item.claim for item, count in zip(items, durable, strict=True) if count <= item.copies}

    async def _shares(self, requests: Sequence[ClaimRequest], failed: set[ClaimId]) -> AsyncIterator[_Share]:
        """Yield the blocks of all versions, of each at most `PART_BLOCKS_MAX` at once."""
        listed: set[int] = set()
        part = first = 0
        while True:
            asked = TellBlocks(tuple(request.version.claim for request in requests), part, first)
            reply = await self._link.ask(asked, ClaimBlocks)
            at = 0
            for place, count in zip(reply.claims, reply.blocks, strict=True):
                ids = tuple(BlockId(block) for block in reply.ids[at : at + count])
                yield _Share(requests[place], ids, reply.sizes[at : at + count], place in reply.offloaded)
                at += count
            listed.update(reply.claims)
            failed |= {requests[place].claim for place in reply.damaged}
            part, first = reply.part, reply.first
            if not part:
                break
        for place, request in enumerate(requests):
            if place not in listed:  # another device stored it
                try:
                    async for share in self._walk(request):
                        yield share
                except (IntegrityError, NotFoundError, UnreachableError):
                    failed.add(request.claim)

    async def _walk(self, request: ClaimRequest) -> AsyncIterator[_Share]:
        """Yield the blocks of a version of another device. Its pages are kept here, too."""

        async def fetch(block: BlockId) -> memoryview:
            taken = await self._link.ask(TakeBack(request.claim, (block,)), TakenBack)
            if not taken.sizes[0]:
                raise NotFoundError("A block of this version is lost, or no node that answers has it.")
            return await self._link.fetch(block)

        version = request.version
        async for infos in abatched(blocks_of(version.cap, fetch, self._shape), PART_BLOCKS_MAX):
            ids, sizes = tuple(info.block for info in infos), tuple(info.size for info in infos)
            yield _Share(request, ids, sizes, elsewhere=version.blocks > 1)
