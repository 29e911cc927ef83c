"""Decide which copies of a block stay when it has more than are wanted.

All servers come to the same result from the same holders, so they do not get in each other's way. What makes a deletion
safe is the proofs of `capsa.node.copies.rebalancer`.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from capsa.core.ids import NodeId, OwnerId


class Holder(Struct, frozen=True):
    """A node that has a copy of a block."""

    node: NodeId
    owner: OwnerId
    zone: str
    is_server: bool = False
    """Whether the node is a server of the cluster, and so is expected to stay online."""
    is_full: bool = False


def choose_keepers(ranked: Sequence[Holder], *, wanted: int, home: Holder | None = None) -> set[NodeId]:
    """Return the holders whose copies stay. `ranked` has them in placement order, and `wanted` counts all copies.

    `home` is the node that stored the block, if its copy counts. That copy always stays, and is not in `ranked`.

    Full nodes give up their copies first, and then those that placement prefers least. So the copies that stay are
    those that readers ask for first, and that repair would make again. More than `wanted` stay if the block would
    otherwise lose an owner or a zone that so many copies can cover, or its last copy on a server.
    """
    keepers = [*([home] if home else []), *ranked]
    spread = _measure_spread(keepers, wanted)
    for holder in sorted(ranked, key=lambda one: one.is_full)[::-1]:
        others = [one for one in keepers if one is not holder]
        if len(others) >= wanted and _measure_spread(others, wanted) == spread:
            keepers = others
    return {one.node for one in keepers}


def _measure_spread(holders: Sequence[Holder], wanted: int) -> tuple[int, int, bool]:
    """Return the numbers of owners and of zones, each up to `wanted`, and whether any holder is a server."""
    owners, zones = {one.owner for one in holders}, {one.zone for one in holders}
    return min(len(owners), wanted), min(len(zones), wanted), any(one.is_server for one in holders)
