"""Estimate how many bytes each node stores for this computer. A block counts once, however many claims list it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Mapping
from typing import Final

from capsa.core.claims import ClaimPart
from capsa.core.ids import ClaimId, NodeId

REMEMBERED: Final = 65_536
"""The maximum number of block copies that are tracked to detect duplicates.

Beyond this, blocks are sampled by id, so that either all copies of a block are in the sample or none is.
"""
READ_MAX: Final = 1 << 20
"""The number of block copies to examine before the bytes that each node stores are extrapolated from them."""
_REPEATS_PER_COPY: Final = 8
"""The discount for repeated blocks in the work limit (`READ_MAX`) of estimating each node's stored bytes.

This many references to the same block in one list count as examining one copy.
"""


class HeldSizes:
    """Estimates the bytes that each node stores for this computer, from its signed lists of blocks (claim parts).

    `receipts` is the number of blocks, over all claim parts, for which each node gave a receipt.
    """

    def __init__(self, receipts: Mapping[NodeId, int], remembered: int = REMEMBERED, read_max: int = READ_MAX) -> None:
        self._receipts = receipts
        self._read_max = read_max
        self._remembered = remembered
        self._one_in = 1
        self._work = 0
        self._read = Counter[NodeId]()
        self._sampled: dict[NodeId, dict[bytes, int]] = {}

    @property
    def has_enough(self) -> bool:
        """Whether enough blocks were examined to extrapolate how many bytes each node stores."""
        return self._work >= self._read_max

    def add(self, part: ClaimPart, held: Mapping[NodeId, int], released: Container[ClaimId]) -> None:
        """Add a signed list of blocks to the estimate of how many bytes each node stores.

        `held` has a bit mask of the listed blocks that each node has. Blocks of the claims in `released` add no bytes.
        """
        places = dict.fromkeys(part.sizes, 0)
        for index, (block, _, item) in enumerate(part.blocks):
            places[block] |= (item.claim not in released) << index
        sample = list(filter(self._is_sampled, places))
        for node, bits in held.items():
            self._read[node] += bits.bit_count()
            self._work += max(min(len(places), bits.bit_count()), bits.bit_count() // _REPEATS_PER_COPY)
            self._sampled.setdefault(node, {}).update({one: part.sizes[one] for one in sample if bits & places[one]})
        while sum(map(len, self._sampled.values())) > self._remembered:
            self._one_in *= 2
            for node, sizes in self._sampled.items():
                self._sampled[node] = {block: size for block, size in sizes.items() if self._is_sampled(block)}

    def _is_sampled(self, block: bytes) -> bool:
        return int.from_bytes(block[:4], "big") % self._one_in == 0

    def result(self) -> dict[NodeId, int]:
        """Return the estimated bytes on each node. For a node outside the sample, the average block size is used."""
        sizes = {node: sum(blocks.values()) * self._one_in for node, blocks in self._sampled.items()}
        return {
            node: blocks * sizes[node] // self._read[node]
            if self._read[node]
            else blocks * sum(sizes.values()) // max(1, self._read.total())
            for node, blocks in self._receipts.items()
        }
