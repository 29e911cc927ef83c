"""Estimate how long some work will still take, and say nothing where an estimate would be a guess."""

from __future__ import annotations

import math
from typing import Final

from capsa.core.meters import Meter

_WINDOWS_S: Final = (30.0, 300.0)
"""The short and the long window, in seconds, over which the speed is measured to give a range of estimates.

One speed would mislead, because deduplicated files go much faster than new files.
"""
_OBSERVED_S_MIN: Final = 10.0
_SPREAD_MAX: Final = 10
"""The maximum ratio between the short-term and the long-term speed for which an estimate is still given."""
_SECONDS_MAX: Final = 365 * 86400


class TimeLeft:
    """Estimates the remaining time of work on a known number of bytes. Times are monotonic seconds."""

    def __init__(self, total: int, now: float) -> None:
        self._total = total
        self._began = now
        self._meters = [Meter(window=window) for window in _WINDOWS_S]
        self.estimate(0, now)

    def estimate(self, done: int, now: float) -> tuple[int, int] | None:
        """Note the bytes that are `done`; return the fewest and the most seconds that the rest takes, if known."""
        for meter in self._meters:
            meter.note(now, done)
        slow, fast = sorted(meter.rate for meter in self._meters)
        left = self._total - done
        if left <= 0 or now - self._began < _OBSERVED_S_MIN or slow * _SPREAD_MAX < fast or left > slow * _SECONDS_MAX:
            return None
        return math.ceil(left / fast), math.ceil(left / slow)
