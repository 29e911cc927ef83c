"""Decide what may be deleted from a target."""

from __future__ import annotations

from collections.abc import Sequence, Set
from typing import Final

from capsa.core.catalog.old_heads import thin_by_age
from capsa.core.targets.layout import StateName

SPARE_STATES: Final = 2
"""The number of newest state files that are always kept, so that one damaged file does not ruin a target."""
_RESERVE_SIZE_MIN: Final = 32 * 1024
_DAY_SECONDS: Final = 86400
_ROUNDING_SECONDS: Final = 2


def reserve_size(store_size: int, segment_size: int) -> int:
    """Return the bytes to reserve beside a store: for the releases of all its claims, and for compacting objects.

    Compaction copies up to half of each object that it frees, and at most one segment at a time.
    """
    return max(_RESERVE_SIZE_MIN, min(store_size * 9 // 16, segment_size * 5 // 4 + store_size // 4096))


def binning_time(now: float, states: Sequence[StateName]) -> float:
    """Return the Unix time at which the bin's period starts: a clock that has fallen behind must not shorten it."""
    return max([now, *(state.time for state in states)])


def find_never_listed(
    on_target: Set[bytes], at_home: Set[bytes], listed: Set[bytes], states: Sequence[StateName]
) -> set[bytes]:
    """Return the digests of the claim parts on a target that certainly no state has ever listed.

    `listed` has the parts of all `states` that the target still has, which are given with the oldest first. If thinning
    has deleted a state, that state may have listed further parts. But an update lists every part that this computer
    has signed and still has, so those parts, which are given as `at_home`, are not among them.
    """
    has_all_states = [state.number for state in states] == list(range(1, len(states) + 1))
    return {part for part in on_target if part not in listed and (has_all_states or part in at_home)}


def outdated_states(states: Sequence[StateName], *, now: float, ripe: float) -> list[StateName]:
    """Select which of one computer's state files to delete from a target, given the oldest first.

    They are thinned by age like a holder's old catalog heads. Those that were superseded at or before the Unix time
    `ripe` have expired.
    """
    older = states[:-SPARE_STATES]
    return [
        state
        for state, after in zip(older, states[1:], strict=False)
        if thin_by_age([state.time, after.time], now=now, ripe=ripe)
    ]


def reaches_back(states: Sequence[StateName], complete: StateName | None, *, before: float, ripe: float) -> bool:
    """Whether a target still has the state file that was one computer's newest just before a time, if any was.

    `states` are given with the oldest first. They expire in that order, except for the last `complete` one.
    """
    last = next((state for state in reversed(states) if state.time < before), None)
    following = next((state for state in states if state.time >= before), None)
    # Thinning keeps the last state of each day, so a day's margin ensures that the earlier state has not expired.
    if following is None or following.time > ripe + _DAY_SECONDS:
        return True
    if last is None:
        return following.number == 1
    return last != complete or following.number == last.number + 1 or before - last.time <= _ROUNDING_SECONDS
