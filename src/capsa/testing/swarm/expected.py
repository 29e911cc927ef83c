"""Compute how many copies each block must have after healing.

That is the number that its claim wants, with two exceptions, which last until other nodes repair the block:

- A node that stored a block in place of an offline holder, and then lost it, does not get it again. It is not a regular
  holder, and the regular holder was never asked.
- After a power failure, a record may be missing from the index. If its header is damaged too, or a faulty disk never
  wrote it, nothing says which block the record had.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping

from capsa.core.copies.placement import Candidate, NodeRankings, picks
from capsa.core.ids import BlockId
from capsa.testing.swarm.promises import Promise
from capsa.testing.world.members import Grid


def expected_copies(
    grid: Grid, promises: Iterable[Promise], lost_store: Collection[str], forgotten: Mapping[BlockId, int]
) -> Iterator[tuple[Promise, BlockId, int]]:
    """Yield (acknowledged write, block, copies): how many copies each block must have once faults are repaired.

    `lost_store` names the nodes that lost their whole store. `forgotten` gives, for each block, the number of nodes
    that may no longer know that they should hold it.
    """
    members = {member.device.node: member for member in grid.members.values()}
    orders = NodeRankings(Candidate(node, one.keys.owner, "", one.config.capacity) for node, one in members.items())
    nodes = {grid.members[name].device.node for name in lost_store}
    for promise in promises:
        owner = members[promise.home].keys.owner
        for block in promise.blocks:
            right = picks(
                orders.of(block), copies=promise.wanted - 1, home=promise.home, home_owner=owner, home_zone=""
            )
            yield promise, block, promise.wanted - len(nodes - {promise.home, *right}) - forgotten[block]
