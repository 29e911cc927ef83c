"""Decide which block of a claim part goes to which node.

Facts go in (how many nodes should hold a block, who does, who takes blocks), a plan comes out;
`capsa.node.copies.copy_sender` carries it out. Blocks are named by their index within the part (`ClaimPart.blocks`).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Container, Mapping, Sequence, Set
from itertools import islice
from typing import TypeAlias

from msgspec import Struct

from capsa.core.claims import ClaimPart
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import BlockId, ClaimId, NodeId

Plan: TypeAlias = dict[NodeId, list[int]]
"""The blocks that each node gets."""


class Need(Struct, frozen=True, gc=False):
    """A block that so many nodes besides its home should hold, its `holders`, and all that may hold it, best first."""

    wanted: int
    holders: Collection[NodeId]
    preferred: Sequence[NodeId]

    @property
    def missing(self) -> int:
        """Return how many holders the block lacks."""
        return max(0, self.wanted - len(self.holders))


def plan(needs: Mapping[int, Need], takers: Container[NodeId], *, hand_off: bool = False) -> Plan:
    """Give each block the holders that it lacks, as far as there are `takers`. No node gets a block that it has.

    With `hand_off`, a block also goes to its picks, the first `wanted` preferred nodes, if others stood in for them.
    """
    planned: Plan = {}
    for index, need in needs.items():
        missing = need.missing
        if hand_off:
            picks = need.preferred[: need.wanted]
            missing = max(missing, sum(node in takers and node not in need.holders for node in picks))
        for node in islice((node for node in need.preferred if node in takers and node not in need.holders), missing):
            planned.setdefault(node, []).append(index)
    return planned


def group_alike(
    part: ClaimPart,
    claims: Container[ClaimId],
    offloaded: Set[ClaimId],
    without_local_copy: Set[ClaimId],
    holders: Collection[int],
) -> dict[int, list[int]]:
    """Group the indexes of these claims for which one decision holds, under the first of each group.

    They name one block, want the same copies of it, and have the same `holders`, which are as for `missing_size`.
    """
    groups: defaultdict[object, list[int]] = defaultdict(list)
    for index, (block, _, item) in enumerate(part.blocks):
        if item.claim in claims:
            held = tuple([bits >> index & 1 for bits in holders]) if holders else ()
            groups[block, item.copies, item.claim in offloaded, item.claim in without_local_copy, held].append(index)
    return {indexes[0]: indexes for indexes in groups.values()}


def holders_first(preferred: Sequence[NodeId], having: Container[NodeId]) -> list[NodeId]:
    """Put the nodes that have a block before those that would have to get it, each in the order of placement."""
    return sorted(preferred, key=lambda node: node not in having)


def room_first(preferred: Sequence[NodeId], full: Sequence[NodeId], refusing: Container[NodeId]) -> list[NodeId]:
    """Order the nodes for a catalog page: those that take it only beyond their limits come last."""
    return list(dict.fromkeys([*(node for node in preferred if node not in refusing), *preferred, *full]))


def missing_size(
    part: ClaimPart,
    claims: Container[ClaimId],
    holders: Collection[int],
    *,
    takers: int,
    offloaded: Container[ClaimId] = (),
    seen: set[BlockId] | None = None,
) -> int:
    """Return the bytes to send until the blocks of these claims have their copies, or one on each of the `takers`.

    `holders` has, for each node that counts, the blocks that it holds, as set bits by index. Of `offloaded` claims, one
    more node gets a copy. Equal blocks are sent once; `seen` is as for `sum_once`.
    """
    missing: dict[BlockId, int] = {}
    for index, (block, size, item) in enumerate(part.blocks):
        if item.claim in claims:
            wanted = Redundancy(item.copies, at_home=item.claim not in offloaded).elsewhere
            copies = min(wanted, takers) - sum(bits >> index & 1 for bits in holders)
            missing[block] = max(missing.get(block, 0), size * copies)
    return sum_once(part, missing, set() if seen is None else seen)


def sum_once(part: ClaimPart, sizes: Mapping[BlockId, int], seen: set[BlockId]) -> int:
    """Add up sizes of a part's blocks, but not those `seen` before. Only shared ones are added: all are too many."""
    new = {block: size for block, size in sizes.items() if size and block not in seen}
    seen |= part.shared & new.keys()
    return sum(new.values())
