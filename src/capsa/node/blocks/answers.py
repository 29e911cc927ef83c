"""Collect the holders' receipts for the blocks of one claim part."""

from __future__ import annotations

from msgspec import Struct

from capsa.core.claims import ClaimPart
from capsa.core.ids import BlockId, ClaimId


class PartBlock(Struct, frozen=True):
    """One block of a part, and its place there."""

    index: int
    block: BlockId
    size: int
    claim: ClaimId

    @classmethod
    def of(cls, part: ClaimPart, index: int) -> PartBlock:
        block, size, item = part.blocks[index]
        return cls(index, block, size, item.claim)
