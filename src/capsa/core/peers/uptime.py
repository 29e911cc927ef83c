"""Learn how long nodes are usually up and away at a stretch, and tell which of them will leave or be back first."""

from __future__ import annotations

import math
from statistics import median
from typing import Annotated, Final, TypeAlias

from msgspec import Meta, Struct

STRETCHES_MAX: Final = 12
_KNOWN: Final = 3
"""The number of completed online or offline periods that are needed to estimate their usual length."""

_Seconds: TypeAlias = Annotated[int, Meta(ge=0, lt=2**48)]
_SECONDS_MAX: Final = 2**48 - 1


class Uptime(Struct, frozen=True, array_like=True):
    """The lengths in seconds of a node's recent, alternating online and offline periods. The last is ongoing.

    Only time in which the observing node was up counts. So a node that is up whenever the observer is has never left.
    """

    up: bool = True
    """Whether the node is online in the current period."""
    stretches: Annotated[tuple[_Seconds, ...], Meta(max_length=STRETCHES_MAX)] = ()

    def after(self, seconds: float, *, up: bool, brief_s: float) -> Uptime:
        """Return the history after the node has been online or offline for some more seconds.

        A period shorter than `brief_s`, such as a restart or a brief wake-up, is merged into its neighbours.
        """
        more = min(max(0, round(seconds)), _SECONDS_MAX)
        if not self.stretches:
            return Uptime(up, (more,))
        *before, current = self.stretches
        if up is self.up:
            return Uptime(up, (*before, min(current + more, _SECONDS_MAX)))
        if current >= brief_s:
            return Uptime(up, (*self.stretches, more)[-STRETCHES_MAX:])
        if before:
            *before, current = (*before[:-1], before[-1] + current)
        return Uptime(up, (*before, min(current + more, _SECONDS_MAX)))

    @property
    def stays_s(self) -> float:
        """Estimate how many more seconds an online node will stay online; infinity if that is unknown."""
        usual = self._usual(up=True)
        return math.inf if usual is None else max(0.0, usual - self.lasted(up=True))

    @property
    def returns_s(self) -> float:
        """Return after how long a node that is away will be back; infinity if that is not known, or it is late."""
        usual = self._usual(up=False)
        lasted = self.lasted(up=False)
        return math.inf if usual is None or usual < lasted else usual - lasted

    def leaves_within(self, seconds: float) -> bool:
        """Whether the node's last two online periods, and its current one, were all shorter than the given time."""
        lately = self._ended(up=True)[:2]
        return len(lately) == 2 and max(*lately, self.lasted(up=True)) < seconds

    def lasted(self, *, up: bool) -> int:
        """Return for how many seconds the node has been up, or away; 0 if it is not."""
        return self.stretches[-1] if self.stretches and up is self.up else 0

    def _usual(self, *, up: bool) -> float | None:
        """Return the median length of the completed online or offline periods; None if there are too few.

        The median is used because a jump of the clock distorts only one period.
        """
        ended = self._ended(up=up)
        return median(ended) if len(ended) >= _KNOWN else None

    def _ended(self, *, up: bool) -> tuple[int, ...]:
        """Return the lengths of the completed online or offline periods, the most recent first."""
        return self.stretches[-2::-2] if up is not self.up else self.stretches[-3::-2]


def is_back_late(observer: Uptime, other: Uptime, *, replaced_in_s: float) -> bool:
    """Whether a node that is away will be back only after the observer has left.

    `replaced_in_s` is the time after which its copies are made again in any case.
    """
    return observer.stays_s < min(other.returns_s, replaced_in_s)
