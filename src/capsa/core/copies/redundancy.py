"""How many copies of a block are wanted, how many are enough, and when one may be dropped.

There is one kind of redundancy: whole copies of each block. A second kind, "any k of these n blocks", belongs here,
beside `Redundancy` and with the same questions, asked of a stripe. `capsa.core.copies.plan` would get one `Need` for
each of its blocks, and `capsa.core.copies.holder_status.count_copies` would count by stripe.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct


class CopyStatus(Struct, frozen=True):
    """The copies of a claim's worst block: how many are durable, how many are wanted, and how many are offline.

    Both counts include the home's own copy if that block is `at_home`. Of a claim with several parts, some may be at
    home while others are offloaded. Surplus copies are not counted.
    """

    durable: int
    wanted: int
    offline: int = 0
    at_home: bool = True

    @property
    def under_replicated(self) -> bool:
        """Whether copies are missing."""
        return self.durable < self.wanted


class Redundancy(Struct, frozen=True, gc=False):
    """A claim's `copies` on other nodes, and one at its home.

    Unless `at_home`, another node holds the home's copy: the home offloaded it, is lost, or cannot be relied on.
    If it is `without_local_copy`, none does: the file in the owner's folder stands for the home's copy, and is in no
    count.
    """

    copies: int
    at_home: bool = True
    without_local_copy: bool = False

    @property
    def wanted(self) -> int:
        """Return the number of all copies, the home's included."""
        return self.copies + (not self.without_local_copy)

    @property
    def elsewhere(self) -> int:
        """Return how many nodes other than the home should hold a block."""
        return self.wanted - self.at_home

    @property
    def before_drop(self) -> int:
        """Return how many other nodes must prove that they hold a block before a node deletes its own copy.

        The home's word alone is never enough.
        """
        return max(1, self.elsewhere)

    def may_drop(self, proven: int) -> bool:
        """Whether a node may delete its copy, now that so many nodes besides it and the home proved theirs."""
        return proven >= self.before_drop

    def status(self, holders: int, online: int) -> CopyStatus:
        """Return the copies of a block with so many `holders` besides the home, of which some are `online`."""
        durable = min(holders, self.elsewhere)
        return CopyStatus(durable + self.at_home, self.wanted, durable - min(online, durable), self.at_home)


def worst(statuses: Iterable[CopyStatus]) -> CopyStatus:
    """Return the worst of several, at least one: of one claim's parts, or of a file and its pages."""
    return min(statuses, key=lambda each: (each.durable - each.wanted, each.durable, -each.at_home, -each.offline))
