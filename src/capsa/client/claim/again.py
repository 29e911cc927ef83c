"""Put additional claims (pins) on the data of stored file versions, as a snapshot does, without sending it again."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.claim.signer import OpenClaim, PartBuilder, Signer
from capsa.client.copies.replication import list_claimed_blocks
from capsa.client.files.blocks import blocks_of
from capsa.client.link import ControlClient
from capsa.core.catalog.entries import VersionEntry
from capsa.core.claims import PART_BLOCKS_MAX
from capsa.core.control.claims import RestoreBlocks
from capsa.core.files.pages import Shape
from capsa.core.ids import BlockId, ClaimId
from capsa.errors import IntegrityError, NotFoundError, UnreachableError


class ClaimRequest(Struct, frozen=True):
    """A stored version, and the new claim that is to keep it."""

    version: VersionEntry
    claim: ClaimId


class ClaimResult(Struct, frozen=True):
    """The outcome of pinning stored file versions with additional claims: how many lack copies, and which failed."""

    lacking: int
    """The number of versions that have too few copies. The local node makes the missing copies when it can."""
    failed: frozenset[ClaimId]
    """The new claims for which not all blocks could be listed. The caller must release them."""


class Claimer:
    """Makes additional claims on the blocks of stored versions, without uploading the blocks again.

    It lists a version's blocks from the existing claim if the local node knows it, and otherwise from the file's Merkle
    tree.
    """

    def __init__(self, link: ControlClient, signer: Signer, shape: Shape, goal: Callable[[int], int]) -> None:
        """Prepare to pin stored file versions with additional claims.

        `goal` maps the number of remote copies that a claim asks for to the number that counts as enough.
        """
        self._goal = goal
        self._link = link
        self._signer = signer
        self._shape = shape

    async def claim(self, requests: Sequence[ClaimRequest]) -> ClaimResult:
        """Pin the blocks of up to `LIST_MAX` stored file versions under new claims, without uploading them again."""
        claims = [OpenClaim(request.claim, request.version.copies) for request in requests]
        parts, listed, failed = self._signer.adopting(listed=False), Counter[int](), set[ClaimId]()
        async for told in list_claimed_blocks(self._link, [request.version.claim for request in requests]):
            if told.is_damaged:
                failed.add(claims[told.place].id)
            else:
                await parts.add(claims[told.place], told.blocks, elsewhere=told.is_offloaded)
                listed[told.place] += len(told.blocks)
        for place, (request, claim) in enumerate(zip(requests, claims, strict=True)):
            if place not in listed:
                # The local node does not know the existing claim, because another device stored this version.
                if not await self._walk(request.version, claim, parts):
                    failed.add(claim.id)
            elif listed[place] < request.version.blocks:
                # The claim was inherited from a revoked computer, and some of its parts were not found.
                failed.add(claim.id)
        await parts.finish()
        lacking = sum(one.id in failed or one.durable <= self._goal(one.copies) for one in claims)
        return ClaimResult(lacking, frozenset(failed))

    async def _walk(self, version: VersionEntry, claim: OpenClaim, parts: PartBuilder) -> bool:
        """Add the blocks of another device's file to a claim by walking its tree; return whether all were listed.

        The pages of the tree are kept on the local node.
        """

        async def fetch(block: BlockId) -> memoryview:
            taken = await self._link.ask(RestoreBlocks(claim.id, (block,)))
            if not taken.sizes[0]:
                raise NotFoundError("A block of this version is lost, or no node that answers has it.")
            return await self._link.fetch(block)

        if version.packing and version.blocks == 1:
            await parts.add(claim, [(version.root, version.packing.pack_size)], elsewhere=True)
            return True
        found = abatched(blocks_of(version.cap, fetch, self._shape), PART_BLOCKS_MAX)
        while True:
            # Only errors of the tree walk are caught. If a failure to sign a claim part were ignored, the other claims
            # in that part would seem to have their copies.
            try:
                infos = await anext(found, None)
            except IntegrityError, NotFoundError, UnreachableError:
                return False
            if infos is None:
                return True
            await parts.add(claim, [(one.block, one.size) for one in infos], elsewhere=version.blocks > 1)
