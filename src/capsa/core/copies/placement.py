"""Placement: compute which nodes hold a block, from its id and the known nodes. All nodes get the same result.

Weighted rendezvous hashing in integers only: a node's score for a group of blocks is −log2 of a keyed hash,
divided by its weight; the lowest scores come first, and a node is first in proportion to its weight (Schindelhauer
and Schomaker, "Weighted Distributed Hash Tables", SPAA 2005). Adding or losing a node moves only its own share.
This is a constant of the network, frozen by `tests/vectors/placement.json`.
"""

from __future__ import annotations

import math
from collections.abc import Container, Iterable, Sequence
from operator import itemgetter
from typing import Final, NamedTuple

from blake3 import blake3
from msgspec import Struct

from capsa.core.ids import BlockId, NodeId, OwnerId
from capsa.core.keys import Label, length_prefixed

GROUP_BITS: Final = 16
ORDERS_KEPT_MAX: Final = 4096
"""The maximum number of placement groups whose node ranking is cached. With 50 nodes this takes about 2 MB."""

_LABEL: Final = Label.PLACEMENT.encode()
_HASH_BITS: Final = 64
_FRACTION_BITS: Final = 32
_WEIGHT_TO_MEDIAN_LOG2_MAX: Final = 2
"""Limits a node's placement weight to four times the median weight, given as a base-2 logarithm."""
_ROUNDING_ERROR: Final = 2.0**-24
"""A safe bound on a placement score's rounding error. `_log2` errs by under 2^-31, and a float by under 2^-44."""
_first = itemgetter(0)


class Candidate(Struct, frozen=True):
    """A node on which blocks may be placed, with the capacity in bytes and the fullness that it last announced."""

    node: NodeId
    owner: OwnerId
    zone: str
    capacity: int
    full: bool = False


def group_of(block: BlockId) -> int:
    """Return the placement group of a block: the first 16 bits of its id."""
    return int.from_bytes(block[: GROUP_BITS // 8], "big")


class NodeRankings:
    """Ranks a fixed set of nodes for each placement group by rendezvous hashing, and caches the rankings."""

    def __init__(self, candidates: Iterable[Candidate]) -> None:
        self._weighted = _weigh(candidates)
        self._kept: dict[int, tuple[Candidate, ...]] = {}

    def of_group(self, group: int) -> tuple[Candidate, ...]:
        """Rank all nodes that have capacity for a placement group, the preferred holder first."""
        order = self._kept.get(group)
        if order is None:
            while len(self._kept) >= ORDERS_KEPT_MAX:
                del self._kept[next(iter(self._kept))]
            order = self._kept[group] = _rank(group, self._weighted)
        return order

    def of(self, block: BlockId) -> tuple[Candidate, ...]:
        """Rank all nodes that have capacity for a block, the preferred holder first."""
        return self.of_group(group_of(block))


def picks(
    order: Iterable[Candidate],
    *,
    copies: int,
    home: NodeId,
    home_owner: OwnerId,
    home_zone: str,
    holds: Container[NodeId] = (),
    avoid: Container[NodeId] = (),
) -> list[NodeId]:
    """Choose a block's holders from its node ranking, preferring different owners, and then different zones.

    The owner's node (`home`) is skipped, and its owner and zone count as used. A full node is chosen only if it is in
    `holds`, the nodes known to have the block already. Nodes in `avoid` are skipped. The result is shorter than
    `copies` if there are too few nodes. The choice for fewer copies is a prefix of the choice for more.
    """
    left = [c for c in order if c.node != home and c.node not in avoid and (not c.full or c.node in holds)]
    owners, zones = {home_owner}, {home_zone}
    picked: list[NodeId] = []
    for candidate in left:
        if candidate.owner not in owners:
            picked.append(candidate.node)
            owners.add(candidate.owner)
            zones.add(candidate.zone)
    if len(picked) < min(copies, len(left)):
        for candidate in left:
            if candidate.zone not in zones:
                picked.append(candidate.node)
                zones.add(candidate.zone)
        taken = set(picked)
        picked += [candidate.node for candidate in left if candidate.node not in taken]
    return picked[:copies]


class _WeightedNode(NamedTuple):
    """A node that may hold blocks, with its weight for the rendezvous hashing that chooses the holders.

    Its score is −log2 of its hash, shifted left by `shift`.
    """

    shift: int
    doubt: float
    """The largest possible rounding error of the node's score in floating point."""
    drawn: bytes
    """The node's length-prefixed id, which rendezvous hashing appends to the number of a group of blocks."""
    candidate: Candidate


def _weigh(candidates: Iterable[Candidate]) -> list[_WeightedNode]:
    """Weight the nodes by their capacity, rounded down to a power of two and capped relative to the lower median."""
    exponents = [(c.capacity.bit_length() - 1, c) for c in candidates if c.capacity > 0]
    if not exponents:
        return []
    median = sorted(exponent for exponent, _ in exponents)[(len(exponents) - 1) // 2]
    highest = min(max(exponent for exponent, _ in exponents), median + _WEIGHT_TO_MEDIAN_LOG2_MAX)
    shifts = [(max(highest - exponent, 0), c) for exponent, c in exponents]
    return [_WeightedNode(shift, math.ldexp(_ROUNDING_ERROR, shift), length_prefixed(c.node), c) for shift, c in shifts]


def _rank(group: int, weighed: Sequence[_WeightedNode]) -> tuple[Candidate, ...]:
    """Rank nodes as holders for a group of blocks by rendezvous hashing, the preferred holder first.

    Scores are computed in floating point, and in exact integers only if rounding could change the order.
    """
    head = length_prefixed(_LABEL, group.to_bytes(GROUP_BITS // 8, "big"))
    drawn = [(_hash_to_number(head + one.drawn), one) for one in weighed]
    rough = sorted([(math.ldexp(_HASH_BITS - math.log2(luck), one.shift), one) for luck, one in drawn], key=_first)
    # The highest value that the previous node's score could have without rounding.
    reached = -math.inf
    for score, one in rough:
        if score - one.doubt <= reached:
            scored = [(((_HASH_BITS << _FRACTION_BITS) - _log2(u)) << o.shift, o.candidate.node, o) for u, o in drawn]
            return tuple([one.candidate for _, _, one in sorted(scored, key=lambda entry: entry[:2])])
        reached = score + one.doubt
    return tuple([one.candidate for _, one in rough])


def _hash_to_number(drawn: bytes) -> int:
    """Hash a group and a node to a pseudo-random number from 1 to 2^64. Zero is excluded, as it has no logarithm."""
    return int.from_bytes(blake3(drawn).digest(_HASH_BITS // 8), "big") + 1


def _log2(value: int) -> int:
    """Return log2 of a positive integer below 2^65 with 32 fractional bits, rounded down.

    One squaring a bit (Turner, "A Fast Binary Logarithm Algorithm", IEEE Signal Processing Magazine, 2010); the
    mantissa keeps 64 fractional bits, cut after each squaring, which is part of the definition.
    """
    exponent = value.bit_length() - 1
    # The mantissa is a fixed-point number in [1, 2) with 64 fractional bits.
    mantissa = value << (_HASH_BITS - exponent)
    result = exponent
    for _ in range(_FRACTION_BITS):
        mantissa = mantissa * mantissa >> _HASH_BITS
        carry = mantissa >> (_HASH_BITS + 1)
        mantissa >>= carry
        result = result << 1 | carry
    return result
