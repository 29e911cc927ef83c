"""Count the blocks exchanged with each other node since this one started."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Set
from contextlib import contextmanager
from typing import Final

from msgspec import Struct

from capsa.core.claims import ClaimPart
from capsa.core.ids import BlockId, Buffer, NodeId

NODES_MAX: Final = 1024
"""Nodes that are told apart; what further ones send and get is not counted."""
_PACKS_MAX: Final = 8192


class PeerTotals(Struct):
    """Totals with one node, which only grow while this process lives; sizes are bytes of blocks.

    `copies` are blocks of this home's own puts that the node acknowledged as durable, `promised` such that it gave
    receipts for, whether or not they had to be sent. The tally with this very node has its own copies.
    """

    copies: int = 0
    copies_size: int = 0
    promised: int = 0
    promised_size: int = 0
    served_size: int = 0
    """Given to it because it asked."""
    taken_size: int = 0
    """Stored here because it put them."""
    fetched_size: int = 0
    """Got from it, and found right."""
    under_way: int = 0
    """Blocks that are being sent to it now, or that it is asked for."""


class TransferTotals:
    """The tallies of all nodes that anything was exchanged with."""

    def __init__(self) -> None:
        self._tallies: dict[NodeId, PeerTotals] = {}
        self._packs: dict[tuple[NodeId, BlockId], None] = {}

    def tallies(self) -> dict[NodeId, PeerTotals]:
        """Return all of them, as they are now."""
        return dict(self._tallies)

    @contextmanager
    def under_way(self, node: NodeId, blocks: int = 1) -> Iterator[None]:
        """Count blocks that are being sent to a node, or asked of it, within the context."""
        tally = self._of(node)
        tally.under_way += blocks
        try:
            yield
        finally:
            tally.under_way -= blocks

    @contextmanager
    def copying(self, node: NodeId, blocks: Collection[tuple[object, Buffer]]) -> Iterator[None]:
        """Count blocks of our own puts that a node stores within the context, unless that raises."""
        with self.under_way(node, len(blocks)):
            yield
        self.copied(node, blocks)

    def copied(self, node: NodeId, blocks: Collection[tuple[object, Buffer]]) -> None:
        """Count blocks of our own puts that a node has."""
        tally = self._of(node)
        tally.copies += len(blocks)
        tally.copies_size += sum(len(data) for _, data in blocks)

    def promised(self, node: NodeId, part: ClaimPart, blocks: Set[BlockId]) -> None:
        """Count blocks of a part that a node gave a receipt for; a pack only with the first of its parts."""
        sizes = [part.sizes[block] for block in blocks if (node, block) not in self._packs]
        self._packs |= {(node, block): None for block in part.shared & blocks}
        while len(self._packs) > _PACKS_MAX:
            del self._packs[next(iter(self._packs))]
        tally = self._of(node)
        tally.promised += len(sizes)
        tally.promised_size += sum(sizes)

    def fetched(self, node: NodeId, size: int) -> None:
        """Count a block that a node gave, and that is what its id says."""
        self._of(node).fetched_size += size

    def served(self, node: NodeId, size: int) -> None:
        """Count blocks that were read for a node."""
        self._of(node).served_size += size

    def taken(self, node: NodeId, size: int) -> None:
        """Count blocks that were stored for a node."""
        self._of(node).taken_size += size

    def _of(self, node: NodeId) -> PeerTotals:
        tally = self._tallies.get(node)
        if tally is None:
            tally = PeerTotals()
            if len(self._tallies) < NODES_MAX:
                self._tallies[node] = tally
        return tally
