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
"""For each node, the indexes of the blocks of a claim part that are to be sent to it."""


class Need(Struct, frozen=True, gc=False):
    """The replication state of a block: its wanted remote copies, its holders, and the candidates, best first."""

    wanted: int
    holders: Collection[NodeId]
    preferred: Sequence[NodeId]

    @property
    def missing(self) -> int:
        """Return how many holders the block lacks."""
        return max(0, self.wanted - len(self.holders))


def plan(needs: Mapping[int, Need], takers: Container[NodeId], *, hand_off: bool = False) -> Plan:
    """Assign each block's missing copies to the best nodes that accept blocks (`takers`) and do not have it yet.

    If `hand_off` is true, a block is also sent to its preferred holders when other nodes have stood in for them.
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


def choose_repairer(ranked: Sequence[NodeId], holders: Container[NodeId], servers: Set[NodeId]) -> NodeId | None:
    """Return the one server that makes the missing copies of a revoked computer's block; None if none is online.

    `ranked` is the block's placement order, and `servers` are those that are online. A holder comes first, because it
    has nothing to download.
    """
    candidates = [node for node in (*ranked, *sorted(servers)) if node in servers]
    return next(iter(holders_first(candidates, holders)), None)


def group_alike(
    part: ClaimPart,
    claims: Container[ClaimId],
    offloaded: Set[ClaimId],
    without_local_copy: Set[ClaimId],
    holders: Collection[int],
) -> dict[int, list[int]]:
    """Group the block indexes of a claim part that can share one replication decision, keyed by each group's first.

    The indexes of a group refer to the same block, want the same copies, and have the same holders. `holders` has a bit
    mask of blocks for each node. Only the given claims are included.
    """
    groups: defaultdict[object, list[int]] = defaultdict(list)
    for index, (block, _, item) in enumerate(part.blocks):
        if item.claim in claims:
            held = tuple([bits >> index & 1 for bits in holders]) if holders else ()
            groups[block, item.copies, item.claim in offloaded, item.claim in without_local_copy, held].append(index)
    return {indexes[0]: indexes for indexes in groups.values()}


def holders_first(preferred: Sequence[NodeId], having: Container[NodeId]) -> list[NodeId]:
    """Reorder nodes so that those which already have a block come first, otherwise keeping the order of placement."""
    return sorted(preferred, key=lambda node: node not in having)


def full_nodes_last(preferred: Sequence[NodeId], full: Sequence[NodeId], refusing: Container[NodeId]) -> list[NodeId]:
    """Rank the nodes that could store a block, putting last those that are full or refuse blocks.

    Such nodes would have to exceed their storage limits, as they may for a catalog page.
    """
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
    """Return the bytes that must still be uploaded to fully replicate the blocks that `part` lists for `claims`.

    `takers` is the number of nodes that accept blocks, which caps the copies. `holders` has a bit mask of stored blocks
    for each node whose copies count. Offloaded claims need one more remote copy. Equal blocks are counted once, and the
    blocks in `seen` were counted by earlier calls.
    """
    missing: dict[BlockId, int] = {}
    for index, (block, size, item) in enumerate(part.blocks):
        if item.claim in claims:
            wanted = Redundancy(item.copies, at_home=item.claim not in offloaded).elsewhere
            copies = min(wanted, takers) - sum(bits >> index & 1 for bits in holders)
            missing[block] = max(missing.get(block, 0), size * copies)
    return sum_once(part, missing, set() if seen is None else seen)


def sum_once(part: ClaimPart, sizes: Mapping[BlockId, int], seen: set[BlockId]) -> int:
    """Add up the sizes of a claim part's blocks, skipping the blocks in `seen`, which were counted before.

    To save memory, only the blocks that the part lists more than once are added to `seen`.
    """
    new = {block: size for block, size in sizes.items() if size and block not in seen}
    seen |= part.shared & new.keys()
    return sum(new.values())
