"""Decide when garbage collection may delete blocks from the bin, although the local clock may be wrong.

Deletion is final, and clocks can be wrong by years. So this node's clock is compared with those of other owners before
each step. If no other owner's node can confirm it, blocks that were ever retained stay, and the days in the bin are
counted in the uptime of this node (`UnconfirmedBinTimes`). In a network without other owners, a node may run only for
the seconds of a command. There, the days also count once two collections have seen them pass (`ClockHistory`), as they
do on a target. The end of a retention is then confirmed in the same way or, in a cluster, by a majority of the servers.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from enum import StrEnum
from itertools import groupby
from statistics import median, median_high, median_low
from typing import Annotated, Final, TypeAlias

import msgspec
from msgspec import Meta, Struct

from capsa.core.ids import OwnerId

CONFIRMING_OWNERS: Final = 3
"""The number of other owners whose clocks must be compared with ours before deleting; all, if there are fewer."""
SKEW_SECONDS_MAX: Final = 3600.0
FRESH_SECONDS: Final = 600.0
"""The maximum age of a reading of another node's clock that may confirm the local clock."""
UPKEEP_SECONDS: Final = 20 * 3600
"""The minimum interval of daily maintenance. It is under a day, so that an early nightly backup still runs it."""

_LEAD_SECONDS_MIN: Final = 2.0
"""A clock that seems to be ahead by less counts as right, because the other node's reading took time to arrive."""
_LEAD_SECONDS_MAX: Final = 2.0**40
_SETBACK_SECONDS_MAX: Final = 86400
"""A clock may be put back by this much without consequences, as when a wrong time zone is corrected."""
STEP_SECONDS_MAX: Final = 365 * 86400
"""The longest gap between two garbage collections that is believed to be real time.

A longer gap counts as the correction of a clock that was behind, even if that clock was never seen to jump back.
"""
_FALLS_MAX: Final = 8
_SLOTS_IN_A_BIN: Final = 8
_SLOTS_MAX: Final = 64


class Allowance(StrEnum):
    """Which blocks garbage collection may delete, depending on whether other nodes confirm the local clock."""

    NOTHING = "nothing"
    """Delete nothing, because other nodes' clocks contradict ours, or have not confirmed it yet."""
    UNRETAINED = "unretained"
    """Do not trust our clock with the end of a retention, because no other owner's clock confirms it."""
    ALL = "all"


class Observation(Struct, frozen=True):
    """By how many seconds another node's clock was ahead of ours, and how many seconds ago we learnt that."""

    owner: OwnerId
    ahead_seconds: float
    age_seconds: float


def compute_allowance(observations: Iterable[Observation], *, owners: int) -> Allowance:
    """Decide which expired blocks garbage collection may delete, by whether other owners' clocks agree with ours.

    `owners` is the number of other owners whose nodes are expected to answer. Each owner has one vote, however many
    nodes it has. With an even number of votes, both in the middle must agree with our clock: so half of the owners
    cannot confirm a wrong clock by lying, and one of two can only prevent collecting.
    """
    if not owners:
        return Allowance.UNRETAINED
    fresh = sorted(
        ((one.owner, one.ahead_seconds) for one in observations if 0 <= one.age_seconds <= FRESH_SECONDS),
    )
    voices = [median(ahead for _, ahead in group) for _, group in groupby(fresh, key=lambda one: one[0])]
    if len(voices) < min(owners, CONFIRMING_OWNERS):
        return Allowance.NOTHING
    agrees = max(abs(median_low(voices)), abs(median_high(voices))) <= SKEW_SECONDS_MAX
    return Allowance.ALL if agrees else Allowance.NOTHING


def is_confirmed_by_majority(observations: Iterable[Observation], *, others: int) -> bool:
    """Whether the clocks of most of an owner's servers, including this one, are within an hour of ours.

    `others` is the number of the other servers, and `observations` has at most one reading for each of them. A computer
    without other servers cannot confirm its own clock.
    """
    fresh = (one for one in observations if 0 <= one.age_seconds <= FRESH_SECONDS)
    agreeing = 1 + sum(abs(one.ahead_seconds) <= SKEW_SECONDS_MAX for one in fresh)
    return others > 0 and 2 * agreeing > others + 1


def compute_clock_lead(ahead: Sequence[float]) -> int:
    """Return by how many whole seconds our clock is ahead of more than half of the other clocks; 0 if it is not.

    `ahead` has the seconds by which each other clock is ahead of ours. Retention ends by our clock less this lead.
    """
    lead = -median_high(ahead) if ahead else 0.0
    return math.ceil(min(lead, _LEAD_SECONDS_MAX)) if lead >= _LEAD_SECONDS_MIN else 0


def is_upkeep_due(now: float, last: float) -> bool:
    """Whether daily maintenance is due, given when it last ran. It is also due if the clock was put back."""
    return not 0 <= now - last < UPKEEP_SECONDS


class ClockHistory(Struct, frozen=True, array_like=True):
    """The times of the last daily garbage collections, kept to detect jumps of a clock that nobody can confirm.

    Times are Unix times, and 0 means never.

    Two rules follow from it. Time counts only as far as the collection before the last one saw it pass, so a clock that
    jumps ahead once deletes nothing. And the bin's period starts again when a clock that was behind is corrected,
    because the blocks that went to the bin in the meantime seem older than they are.
    """

    previous: int = 0
    """The time of the collection before the last one."""
    last: int = 0
    """The time of the last collection. Further collections within `UPKEEP_SECONDS` count as the same one."""
    corrected: int = 0
    """The time of the first collection after the last change of the clock that may have been a correction."""
    fell_from: Annotated[tuple[int, ...], Meta(max_length=_FALLS_MAX)] = ()
    """The times from which the clock has jumped back, and which it has not reached again, in ascending order.

    There can be several, because a clock also jumps back when it was ahead, and may then never reach that time."""

    def seen(self, now: float) -> ClockHistory:
        """Return the history after recording a garbage collection at the given Unix time."""
        time, step = int(now), now - self.last
        if step < -_SETBACK_SECONDS_MAX:
            fell_from = tuple(sorted({*self.fell_from, self.last}))[-_FALLS_MAX:]
            return ClockHistory(min(self.previous, time), time, min(self.corrected, time), fell_from)
        if step < UPKEEP_SECONDS:
            return self
        not_reached = tuple(one for one in self.fell_from if one > time)
        is_corrected = not_reached != self.fell_from or (self.last != 0 and step > STEP_SECONDS_MAX)
        return ClockHistory(self.last, time, time if is_corrected else self.corrected, not_reached)

    def ripe(self, now: float, bin_seconds: float) -> float:
        """Return the Unix time before which blocks must have gone to the bin to be discarded at `now`."""
        ripe = min(now, self.previous) - bin_seconds
        return -1.0 if ripe < self.corrected else ripe


_Slots: TypeAlias = Annotated[tuple[tuple[int, int], ...], Meta(max_length=_SLOTS_MAX)]


class UnconfirmedBinTimes(msgspec.Struct, frozen=True, array_like=True):
    """Tracks when blocks entered the bin under an unconfirmed clock, so that they expire by the node's uptime.

    If the clock was behind and has been corrected since, their time in the bin would otherwise be over at once.
    """

    up_seconds: float = 0.0
    """The total time for which this node has been running."""
    slots: _Slots = ()
    """When blocks entered the bin (trash), by the node's uptime and by its possibly wrong clock.

    Uptime is divided into intervals of an eighth of the bin's period. Each pair has an interval's number, and the
    earliest Unix time at which blocks entered the bin in that interval.
    """

    def passed(self, seconds: float, bin_seconds: float) -> UnconfirmedBinTimes:
        """Return a copy with `seconds` more uptime, which no longer protects blocks whose time in the bin is over.

        `bin_seconds` is the uptime for which removed blocks must stay in the bin (trash).
        """
        up = self.up_seconds + max(0.0, seconds)
        width = bin_seconds / _SLOTS_IN_A_BIN
        slots: dict[int, int] = {}
        for slot, earliest in self.slots:
            # If the bin's period was lengthened, old slot numbers point into the future, so they are capped.
            number = min(slot, int(up / width))
            if up - (number + 1) * width < bin_seconds:
                slots[number] = min(earliest, slots.get(number, earliest))
        return UnconfirmedBinTimes(up, tuple(slots.items()))

    def binning(self, now: float, bin_seconds: float) -> UnconfirmedBinTimes:
        """Return a copy which records that blocks entered the bin (trash) while no other node confirmed our clock.

        These blocks expire only after `bin_seconds` of the node's uptime.
        """
        slot = int(self.up_seconds / (bin_seconds / _SLOTS_IN_A_BIN))
        slots = dict(self.slots)
        slots[slot] = min(int(now), slots.get(slot, int(now)))
        return UnconfirmedBinTimes(self.up_seconds, tuple(sorted(slots.items())))

    def ripe(self, now: float, bin_seconds: float) -> float:
        """Return the Unix time before which blocks must have gone to the bin to be discarded at `now`."""
        return min([now - bin_seconds, *(earliest - 1.0 for _, earliest in self.slots)])
