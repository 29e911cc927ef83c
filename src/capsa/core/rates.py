"""Measure how fast bytes have moved lately."""

from __future__ import annotations

import math


class RecentRate:
    """An average in which bytes count less the longer ago they moved: by a factor of e in `seconds`.

    `now` is in seconds, of a clock that never goes back.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._rate = 0.0
        self._at = -math.inf

    def note(self, size: int, now: float) -> None:
        """Note that `size` bytes have moved."""
        self._rate, self._at = self.at(now) + size / self._seconds, now

    def at(self, now: float) -> float:
        """Return the bytes a second; 0 before any moved."""
        return self._rate * math.exp((self._at - now) / self._seconds)
