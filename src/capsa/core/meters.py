"""Totals and rates of what a node counts."""

from __future__ import annotations

import math
from collections import deque
from typing import Final

_WINDOW_SECONDS: Final = 5.0


class Meter:
    """Tracks a counter's total growth since a starting value, and its rate per second over a recent window."""

    def __init__(self, start: int = 0, window: float = _WINDOW_SECONDS) -> None:
        self.total = 0
        self.rate = 0.0
        self._last = start
        self._window = window
        self._samples: deque[tuple[float, int]] = deque()

    def note(self, now: float, count: int) -> None:
        """Record a reading of the counter. A lower reading means that the counter has restarted from zero."""
        self.total += count - self._last if count >= self._last else count
        self._last = count
        self._samples.append((now, self.total))
        while len(self._samples) > 2 and now - self._samples[1][0] >= self._window:
            self._samples.popleft()
        then, before = self._samples[0]
        self.rate = (self.total - before) / (now - then) if now > then else 0.0


class RecentRate:
    """An exponentially weighted moving average of a transfer rate. `seconds` is its time constant.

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
        """Return the current rate in bytes per second; 0 if nothing was transferred yet."""
        return self._rate * math.exp((self._at - now) / self._seconds)
