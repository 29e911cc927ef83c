"""Where the blocks of a made-up network lie, by the real placement."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from random import Random
from typing import Final

from capsa.core.copies.placement import GROUP_BITS, Candidate, NodeRankings, picks
from capsa.core.ids import NodeId, OwnerId

PATTERN: Final = (
    ("ann", "hill", 4000),
    ("ann", "hill", 500),
    ("ben", "lake", 1000),
    ("cat", "lake", 1000),
    ("dan", "mill", 250),
    ("eve", "park", 2000),
    ("fay", "pier", 2000),
    ("gus", "yard", 3000),
)
"""Owner, house, and gigabytes for others of eight nodes. Larger networks repeat them."""

_FIRST: Final = 16
"""Nodes of each order that are kept: they have eight owners or more, so no block needs those behind them."""


class Spread:
    """A network, and which of its nodes come first for each group of blocks."""

    def __init__(self, nodes: int, rng: Random, groups: int = 1 << GROUP_BITS) -> None:
        self.nodes = [_node(number, rng) for number in range(nodes)]
        orders = NodeRankings(self.nodes)
        self._orders = [orders.of_group(group)[:_FIRST] for group in range(groups)]

    @property
    def houses(self) -> list[list[NodeId]]:
        """The nodes of each house."""
        houses = defaultdict[str, list[NodeId]](list)
        for node in self.nodes:
            houses[node.zone].append(node.node)
        return [*houses.values()]

    def holders(self, home: Candidate, copies: int) -> set[frozenset[NodeId]]:
        """Return all different sets of nodes, the home included, that hold blocks of a home with very many files."""
        return {frozenset([home.node, *_others(order, home, copies)]) for order in self._orders}

    def fullest(self, copies: int, rng: Random) -> float:
        """Return how full the fullest node is, relative to all nodes together, if each home stores as much.

        Nodes of the same capacity get the same share on average. How many groups each really gets is drawn, so that
        some groups are enough to tell how uneven all of them are.
        """
        share = Counter[int]()
        capacity = {node.node: node.capacity for node in self.nodes}
        for group, order in enumerate(self._orders):
            share.update(capacity[node] for node in _others(order, self.nodes[group % len(self.nodes)], copies))
        alike = Counter(capacity.values())
        weights = [share[size] / alike[size] for size in capacity.values()]
        placed = (copies - 1) << GROUP_BITS
        stored = Counter(rng.choices([*capacity], weights, k=placed))
        return max(stored[node] / size for node, size in capacity.items()) * sum(capacity.values()) / placed


def _node(number: int, rng: Random) -> Candidate:
    street, place = divmod(number, len(PATTERN))
    owner, house, gigabytes = PATTERN[place]
    return Candidate(
        NodeId(rng.randbytes(32)), OwnerId(f"{owner} {street}".encode()), f"{house} {street}", gigabytes * 10**9
    )


def _others(order: Sequence[Candidate], home: Candidate, copies: int) -> list[NodeId]:
    return picks(order, copies=copies - 1, home=home.node, home_owner=home.owner, home_zone=home.zone)
