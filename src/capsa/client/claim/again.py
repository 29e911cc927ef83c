"""Claim the data of stored versions once more, as a snapshot does, without sending it again."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.claim.signer import OpenClaim, PartBuilder, Signer
from capsa.client.copies.replication import tell_blocks
from capsa.client.files.blocks import blocks_of
from capsa.client.link import ControlClient
from capsa.core.catalog.entries import VersionEntry
from capsa.core.claims import PART_BLOCKS_MAX
from capsa.core.control.claims import RestoreBlocks, TakenBack
from capsa.core.files.pages import Shape
from capsa.core.ids import BlockId, ClaimId
from capsa.errors import IntegrityError, NotFoundError, UnreachableError


class ClaimRequest(Struct, frozen=True):
    """A stored version, and the new claim that is to keep it."""

    version: VersionEntry
    claim: ClaimId


class ClaimResult(Struct, frozen=True):
    """How many versions lack copies, which the home's node makes once it can.

    Claims `failed` if not all blocks of their versions could be listed. The caller releases them.
    """

    lacking: int
    failed: frozenset[ClaimId]


class Claimer:
    """Finds the blocks of versions in the claims that the home knows, or else in their pages."""

    def __init__(self, link: ControlClient, signer: Signer, shape: Shape, goal: Callable[[int], int]) -> None:
        """`goal` returns how many copies are enough for a claim with a given number."""
        self._goal = goal
        self._link = link
        self._signer = signer
        self._shape = shape

    async def claim(self, requests: Sequence[ClaimRequest]) -> ClaimResult:
        """Claim up to `LIST_MAX` versions."""
        claims = [OpenClaim(request.claim, request.version.copies) for request in requests]
        parts, listed, failed = self._signer.adopting(listed=False), Counter[int](), set[ClaimId]()
        async for told in tell_blocks(self._link, [request.version.claim for request in requests]):
            if told.is_damaged:
                failed.add(claims[told.place].id)
            else:
                await parts.add(claims[told.place], told.blocks, elsewhere=told.is_offloaded)
                listed[told.place] += len(told.blocks)
        for place, (request, claim) in enumerate(zip(requests, claims, strict=True)):
            if place not in listed:  # another device stored it
                if not await self._walk(request.version, claim, parts):
                    failed.add(claim.id)
            elif listed[place] < request.version.blocks:  # of an inherited claim, not all parts were found
                failed.add(claim.id)
        await parts.finish()
        lacking = sum(one.id in failed or one.durable <= self._goal(one.copies) for one in claims)
        return ClaimResult(lacking, frozenset(failed))

    async def _walk(self, version: VersionEntry, claim: OpenClaim, parts: PartBuilder) -> bool:
        """Add the blocks of a version of another device, and keep its pages here; return whether all were found."""

        async def fetch(block: BlockId) -> memoryview:
            taken = await self._link.ask(RestoreBlocks(claim.id, (block,)), TakenBack)
            if not taken.sizes[0]:
                raise NotFoundError("A block of this version is lost, or no node that answers has it.")
            return await self._link.fetch(block)

        if version.packing and version.blocks == 1:
            await parts.add(claim, [(version.root, version.packing.pack_size)], elsewhere=True)
            return True
        found = abatched(blocks_of(version.cap, fetch, self._shape), PART_BLOCKS_MAX)
        while True:
            try:  # only the search: if a part cannot be signed, other claims in it would seem to have their copies
                infos = await anext(found, None)
            except (IntegrityError, NotFoundError, UnreachableError):
                return False
            if infos is None:
                return True
            await parts.add(claim, [(one.block, one.size) for one in infos], elsewhere=version.blocks > 1)
