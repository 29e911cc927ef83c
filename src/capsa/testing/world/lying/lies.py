"""The lies that a member may tell, and how a liar chooses one."""

from __future__ import annotations

import random
from collections.abc import Callable, Container
from dataclasses import dataclass, field
from enum import StrEnum

from capsa.core.keys import OwnerKeys
from capsa.node.settings import NodeConfig


class Lie(StrEnum):
    """A misbehaviour of a Byzantine node. If several apply to a request, one is chosen randomly."""

    FALSE_ACKNOWLEDGEMENT = "false acknowledgement"
    """Throws blocks away, and gives a valid receipt for them."""
    FALSE_HAVE = "false have"
    """The node pretends to store every block, with invented proofs of storage and unsigned lists of claimed blocks."""
    GARBAGE = "garbage"
    """Sends bytes that are no block, no answer to this question, or no message at all."""
    WRONG_BLOCK = "wrong block"
    """Sends a genuine block or claim part, but not the one that was asked for."""
    OLD_HEAD = "old head"
    """The node sends the oldest known catalog head of each device, and withholds newer heads."""
    FORKED_HEAD = "forked head"
    """The node signs two different catalog heads with the same sequence number."""
    SLOW_DRIP = "slow drip"
    """Sends answers a few bytes every few seconds; most never end."""
    FORGOTTEN_CLAIMS = "forgotten claims"
    """Accepts claims, and denies having any."""
    OVERSIZED = "oversized"
    """Sends lists, values, bodies and payloads beyond every limit, as answers and as requests."""
    FLOOD = "flood"
    """Sends statements, node records and requests by the hundred."""


@dataclass(slots=True)
class Liar:
    """The state of a Byzantine node."""

    config: NodeConfig
    keys: OwnerKeys | None
    """The keys of the node's owner, which are needed to sign forked catalog heads."""
    lies: Container[Lie]
    rng: random.Random
    on_lie: Callable[[Lie], None]
    """A callback for each lie that the node sends."""
    kept_waiting: set[str] = field(default_factory=set)
    """Addresses that get longer messages very slowly, until their session ends."""

    def choose(self, *fitting: Lie) -> Lie | None:
        """Return which of these lies to tell now; None for the truth."""
        now = [lie for lie in fitting if lie in self.lies]
        return self.rng.choice(now) if now else None
