"""Decide which blocks of a claim part lack copies, and which nodes they are sent to.

Facts go in (who proved to hold which block, who should, who can be reached), a plan comes out;
`capsa.node.copies.replicator` carries it out. Blocks are named by their index within the part (`ClaimPart.blocks`).
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Mapping, Sequence

from msgspec import Struct

from capsa.core.claims import ClaimPart
from capsa.core.ids import BlockId, ClaimId, NodeId


class Push(Struct, frozen=True):
    """Send the blocks at these indexes, and the part, to this node."""

    node: NodeId
    indexes: tuple[int, ...]


def plan(
    part: ClaimPart,
    *,
    preferences: Sequence[Sequence[NodeId]],
    holders: Mapping[int, Collection[NodeId]],
    reachable: Container[NodeId],
    offloaded: Container[ClaimId] = (),
) -> list[Push]:
    """Decide which blocks to send to which node, so that each gets its copies as far as reachable nodes allow.

    `preferences` has for each block the nodes that may hold it, best first (`placement.picks` for as many copies as
    there are nodes): the first `copies` of a claim are its picks, and the next replace picks that neither hold the
    block nor can be reached. `holders` are the nodes other than the home that proved to hold a block. Those of
    `offloaded` claims get one copy more, in place of the home's. No node gets a block that it has, or gets it twice.
    """
    pushes: dict[NodeId, list[int]] = {}
    for index, (_, _, item) in enumerate(part.blocks):
        copies = item.copies + (item.claim in offloaded)
        for node in _targets(preferences[index], copies, holders.get(index, ()), reachable):
            pushes.setdefault(node, []).append(index)
    return [Push(node, tuple(indexes)) for node, indexes in pushes.items()]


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
) -> int:
    """Return the bytes to send until the blocks of these claims have their copies, or one on each of the `takers`.

    `holders` has, for each node that counts, the blocks that it holds, as set bits by index. Of `offloaded` claims, one
    more node gets a copy. Equal blocks are sent once.
    """
    missing: dict[BlockId, int] = {}
    for index, (block, size, item) in enumerate(part.blocks):
        if item.claim in claims:
            copies = min(item.copies + (item.claim in offloaded), takers) - sum(bits >> index & 1 for bits in holders)
            missing[block] = max(missing.get(block, 0), size * copies)
    return sum(missing.values())


def distinct_size(part: ClaimPart, indexes: Iterable[int]) -> int:
    """Return the bytes of the blocks at these indexes; equal blocks count once."""
    return sum(dict(part.blocks[index][:2] for index in indexes).values())


def _targets(
    preferred: Sequence[NodeId], copies: int, holders: Collection[NodeId], reachable: Container[NodeId]
) -> list[NodeId]:
    picks, others = preferred[:copies], preferred[copies:]
    targets = [node for node in picks if node not in holders and node in reachable]
    if len(targets) == copies:  # as at first, where all are there
        return targets
    kept = sum(node in holders for node in picks)
    standing_in = sum(node not in picks for node in holders)
    short = copies - kept - len(targets) - standing_in
    free = (node for node in others if node not in holders and node in reachable)
    return targets + [node for _, node in zip(range(short), free, strict=False)]
