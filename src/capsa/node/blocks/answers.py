"""Collect the holders' receipts for the blocks of one claim part."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from msgspec import Struct

from capsa.core.claims import ClaimPart
from capsa.core.copies.holder_status import bits_of
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.node.state.copies import HeldBlocks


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


class Answers:
    """All answers; `failed` are the nodes that gave no receipt in the end."""

    def __init__(self) -> None:
        self.failed: set[NodeId] = set()
        self._asked: defaultdict[NodeId, int] = defaultdict(int)
        self._held: defaultdict[NodeId, int] = defaultdict(int)

    def note(self, node: NodeId, asked: Iterable[int], held: Iterable[int]) -> None:
        """Note that a node was asked for the blocks at some indexes, and gave a receipt for some."""
        self._asked[node] |= bits_of(asked)
        self._held[node] |= bits_of(held)

    def forget(self, node: NodeId, indexes: Iterable[int]) -> None:
        """Note that a node gave up blocks after its receipt for them."""
        self._held[node] &= ~bits_of(indexes)

    def held_of(self, node: NodeId, indexes: Iterable[int]) -> list[int]:
        """Return those of the indexes for which a node gave a receipt."""
        held = self._held[node]
        return [index for index in indexes if held >> index & 1]

    @property
    def holders(self) -> set[NodeId]:
        """Return the nodes that gave a receipt for anything."""
        return {node for node, held in self._held.items() if held}

    def noted(self) -> dict[NodeId, HeldBlocks]:
        """Return all answers."""
        return {node: HeldBlocks(asked, self._held[node]) for node, asked in self._asked.items()}
