"""Decide what may be deleted from a target."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.core.catalog.old_heads import thin
from capsa.core.targets.layout import StateName

SPARE_STATES: Final = 2
"""The newest states always stay, so that one damaged file does not make the whole target useless."""
_RESERVE_SIZE_MIN: Final = 32 * 1024


def reserve_size(store_size: int, segment_size: int) -> int:
    """Return the bytes to reserve beside a store: for the releases of all its claims, and for compacting objects.

    Compaction copies up to half of each object that it frees, and at most one segment at a time.
    """
    return max(_RESERVE_SIZE_MIN, min(store_size * 9 // 16, segment_size * 5 // 4 + store_size // 4096))


def binning_time(now: float, states: Sequence[StateName]) -> float:
    """Return the Unix time at which the bin's period starts: a clock that has fallen behind must not shorten it."""
    return max([now, *(state.time for state in states)])


def ripe_before(now: float, last_upkeep: float, bin_days: int) -> float:
    """Return the Unix time before which a block must have come into the bin to be deleted.

    The time counts only as far as the upkeep before this one saw it pass, so a clock that jumps once deletes nothing.
    """
    return min(now, last_upkeep) - bin_days * 86400


def outdated_states(states: Sequence[StateName], *, now: float, ripe: float) -> list[StateName]:
    """Return which states of one prefix go, given the oldest first. They are thinned as a holder's old heads are."""
    older = states[:-SPARE_STATES]
    return [
        state
        for state, after in zip(older, states[1:], strict=False)
        if thin([state.time, after.time], now=now, ripe=ripe)
    ]
