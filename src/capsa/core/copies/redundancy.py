"""How many copies of a block are wanted, how many are enough, and when one may be dropped.

There is one kind of redundancy: whole copies of each block. A second kind, "any k of these n blocks", belongs here,
beside `Redundancy` and with the same questions, asked of a stripe. `capsa.core.copies.plan` would get one `Need` for
each of its blocks, and `capsa.core.copies.holder_status.count_copies` would count by stripe.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct


class CopyStatus(Struct, frozen=True):
    """The copies of a claim's worst block: how many are durable, wanted and offline. Surplus copies are not counted."""

    durable: int
    wanted: int
    offline: int = 0
    at_home: bool = True
    """Whether the block has a local copy, which the counts then include. This may differ between a claim's parts."""

    @property
    def under_replicated(self) -> bool:
        """Whether copies are missing."""
        return self.durable < self.wanted


class Redundancy(Struct, frozen=True, gc=False):
    """The copies that a claim should have: a number of remote copies, and normally a local copy."""

    copies: int
    at_home: bool = True
    """Whether the owner's node keeps a local copy.

    If that node has offloaded the claim, is lost or is unreliable, an additional remote copy replaces the local copy.
    """
    without_local_copy: bool = False
    """Whether the owner keeps no encrypted local copy, and wants no additional remote copy in its place.

    The original file stands in for the local copy, but is not counted.
    """

    @property
    def wanted(self) -> int:
        """Return the total number of wanted copies, including the local copy."""
        return self.copies + (not self.without_local_copy)

    @property
    def elsewhere(self) -> int:
        """Return how many nodes other than the owner's node should store each block."""
        return self.wanted - self.at_home

    @property
    def before_drop(self) -> int:
        """Return how many other nodes must prove that they store a block before a node deletes its own copy.

        This is at least one, because a copy on the owner's node alone is never enough.
        """
        return max(1, self.elsewhere)

    def may_drop(self, proven: int) -> bool:
        """Whether a node may delete its copy, given how many other remote holders have proved their copies."""
        return proven >= self.before_drop

    def status(self, holders: int, online: int) -> CopyStatus:
        """Return a block's copy status, given the number of its remote holders and how many of them are online."""
        durable = min(holders, self.elsewhere)
        return CopyStatus(durable + self.at_home, self.wanted, durable - min(online, durable), self.at_home)


def worst(statuses: Iterable[CopyStatus]) -> CopyStatus:
    """Return the status that lacks the most copies, for example among a claim's parts. At least one must be given."""
    return min(statuses, key=lambda each: (each.durable - each.wanted, each.durable, -each.at_home, -each.offline))
