"""Count the blocks exchanged with each other node since this one started."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Set
from contextlib import contextmanager
from typing import Final

from msgspec import Struct

from capsa.core.claims import ClaimPart
from capsa.core.ids import BlockId, Buffer, NodeId

NODES_MAX: Final = 1024
"""The maximum number of nodes with transfer statistics. Traffic with further nodes is not counted."""
_PACKS_MAX: Final = 8192


class PeerTotals(Struct):
    """Transfer statistics for one peer since this process started. Sizes are in bytes.

    The local node has an entry too, which counts the local copies.
    """

    copies: int = 0
    """The number of blocks from this node's puts that the peer acknowledged as stored durably."""
    copies_size: int = 0
    promised: int = 0
    """The number of blocks for which the peer signed receipts, whether or not they had to be uploaded."""
    promised_size: int = 0
    served_size: int = 0
    """The bytes that the peer downloaded from this node."""
    taken_size: int = 0
    """The bytes that the peer uploaded to this node."""
    fetched_size: int = 0
    """The bytes that this node downloaded from the peer and verified."""
    under_way: int = 0
    """The number of blocks that are currently being uploaded to the peer or requested from it."""


class TransferTotals:
    """The transfer statistics of all peers with which this node has exchanged blocks."""

    def __init__(self) -> None:
        self._tallies: dict[NodeId, PeerTotals] = {}
        self._packs: dict[tuple[NodeId, BlockId], None] = {}

    def tallies(self) -> dict[NodeId, PeerTotals]:
        """Return the current transfer statistics of each peer."""
        return dict(self._tallies)

    def has_blocks_under_way(self, *, but: NodeId) -> bool:
        """Whether blocks are being sent to any node or asked of it, not counting the node `but`."""
        return any(tally.under_way for node, tally in self._tallies.items() if node != but)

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
        """Count an upload of this node's blocks as in flight within the context, and as completed if it succeeds."""
        with self.under_way(node, len(blocks)):
            yield
        self.copied(node, blocks)

    def copied(self, node: NodeId, blocks: Collection[tuple[object, Buffer]]) -> None:
        """Add a completed upload of this node's blocks to a peer's statistics."""
        tally = self._of(node)
        tally.copies += len(blocks)
        tally.copies_size += sum(len(data) for _, data in blocks)

    def promised(self, node: NodeId, part: ClaimPart, blocks: Set[BlockId]) -> None:
        """Add the blocks of a receipt to a peer's statistics. A pack that several claim parts share counts once."""
        sizes = [part.sizes[block] for block in blocks if (node, block) not in self._packs]
        self._packs |= {(node, block): None for block in part.shared & blocks}
        while len(self._packs) > _PACKS_MAX:
            del self._packs[next(iter(self._packs))]
        tally = self._of(node)
        tally.promised += len(sizes)
        tally.promised_size += sum(sizes)

    def fetched(self, node: NodeId, size: int) -> None:
        """Add the size of a verified download to a peer's statistics."""
        self._of(node).fetched_size += size

    def served(self, node: NodeId, size: int) -> None:
        """Add the bytes that a peer has downloaded from this node to its statistics."""
        self._of(node).served_size += size

    def taken(self, node: NodeId, size: int) -> None:
        """Add the bytes that a peer has uploaded to this node to its statistics."""
        self._of(node).taken_size += size

    def _of(self, node: NodeId) -> PeerTotals:
        tally = self._tallies.get(node)
        if tally is None:
            tally = PeerTotals()
            if len(self._tallies) < NODES_MAX:
                self._tallies[node] = tally
        return tally
