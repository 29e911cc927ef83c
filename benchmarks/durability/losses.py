"""A model of nodes that are lost for good: how often all copies of a block are lost.

What a node held is back on others after a fixed time, the window. A block is lost when all its holders were lost within
one window. Nodes are lost alone, or together with all others of their house.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from random import Random

from msgspec import Struct


class Losses(Struct, frozen=True):
    """How nodes are lost: `alone` and `together` are yearly rates of each node and of each house; `window` in years."""

    alone: float
    together: float
    window: float

    def a_year(self, holders: Sequence[int]) -> float:
        """Return how often a year a block is lost that has so many holders in each of its houses.

        Exact, so that rare losses need no simulation: each house lost its holders within the last window with a
        probability that grows with the window. The product of these is the part of the time in which all are lost, and
        its derivative by the window is how often that begins. Unlike a Markov chain, this does not take repair for
        memoryless (Greenan, Plank and Wylie, "Mean Time to Meaningless", HotStorage 2010).
        """
        lost, rate = 1.0, 0.0
        spared = math.exp(-self.together * self.window)
        one = -math.expm1(-self.alone * self.window)
        for number in holders:
            here = -math.expm1(-self.together * self.window) + spared * one**number
            growth = self.together * (1 - one**number) + self.alone * number * one ** (number - 1) * (1 - one)
            lost, rate = lost * here, rate * here + lost * spared * growth
        return rate

    def simulate[Node](
        self, houses: Sequence[Collection[Node]], blocks: Collection[frozenset[Node]], years: float, rng: Random
    ) -> int:
        """Return how many losses of `blocks`, given by their holders, there are in so many years."""
        nodes = [node for house in houses for node in house]
        alone, together = self.alone * len(nodes), self.together * len(houses)
        lost_at = dict.fromkeys(nodes, -math.inf)
        losses, now = 0, rng.expovariate(alone + together)
        while now < years:
            before = {node for node, at in lost_at.items() if at > now - self.window}
            hit = [rng.choice(nodes)] if rng.random() * (alone + together) < alone else rng.choice(houses)
            after = before.union(hit)
            losses += sum(block <= after and not block <= before for block in blocks)
            lost_at.update(dict.fromkeys(hit, now))
            now += rng.expovariate(alone + together)
        return losses
