"""Decide what may be deleted from a target."""

from __future__ import annotations

from collections.abc import Sequence, Set
from typing import Final

from capsa.core.catalog.old_heads import thin_by_age
from capsa.core.targets.layout import StateName

SPARE_STATES: Final = 2
"""How many of the newest state files (manifests) a backup target always keeps, so that it survives a damaged one."""
_RESERVE_SIZE_MIN: Final = 32 * 1024
_DAY_SECONDS: Final = 86400
_ROUNDING_SECONDS: Final = 2


def reserve_size(store_size: int, segment_size: int) -> int:
    """Return the bytes to reserve on a backup target, so that data can still be deleted when the target is full.

    Deleting needs space to record the release of all claims, and to compact. Compaction copies up to half of each
    object that it frees, and at most one segment at a time.
    """
    return max(_RESERVE_SIZE_MIN, min(store_size * 9 // 16, segment_size * 5 // 4 + store_size // 4096))


def binning_time(now: float, states: Sequence[StateName]) -> float:
    """Return the Unix time from which data that enters a backup target's bin (trash) now counts towards its expiry.

    It is never before any of the target's state files (manifests), so a clock that is behind cannot hasten deletion.
    """
    return max([now, *(state.time for state in states)])


def find_never_listed(
    on_target: Set[bytes], at_home: Set[bytes], listed: Set[bytes], states: Sequence[StateName]
) -> set[bytes]:
    """Find the data on a backup target that certainly no state file (backup manifest) has ever listed.

    All sets hold digests of claim parts (signed block lists). `listed` has the parts of all remaining `states`, which
    are given with the oldest first. A deleted state file may have listed further parts. But an update lists every part
    that this computer has signed and still has, so those parts, which are given as `at_home`, are not among them.
    """
    has_all_states = [state.number for state in states] == list(range(1, len(states) + 1))
    return {part for part in on_target if part not in listed and (has_all_states or part in at_home)}


def outdated_states(states: Sequence[StateName], *, now: float, ripe: float) -> list[StateName]:
    """Select which of a computer's state files (backup manifests), given oldest first, to delete from a target.

    They are thinned to one per minute, hour or day, depending on their age. Those that were superseded at or before the
    Unix time `ripe` have expired.
    """
    older = states[:-SPARE_STATES]
    return [
        state
        for state, after in zip(older, states[1:], strict=False)
        if thin_by_age([state.time, after.time], now=now, ripe=ripe)
    ]


def reaches_back(states: Sequence[StateName], complete: StateName | None, *, before: float, ripe: float) -> bool:
    """Whether a target still has the last backup, if any, that a computer wrote before a given Unix time.

    `states` are the computer's state files (backup manifests), the oldest first. They expire in that order, except for
    the last complete one, `complete`. Those superseded at or before the Unix time `ripe` have expired.
    """
    last = next((state for state in reversed(states) if state.time < before), None)
    following = next((state for state in states if state.time >= before), None)
    # Thinning keeps the last state of each day, so a day's margin ensures that the earlier state has not expired.
    if following is None or following.time > ripe + _DAY_SECONDS:
        return True
    if last is None:
        return following.number == 1
    return last != complete or following.number == last.number + 1 or before - last.time <= _ROUNDING_SECONDS
