"""Totals and rates of what a node counts."""

from __future__ import annotations

from collections import deque
from typing import Final

_WINDOW_SECONDS: Final = 5.0


class Meter:
    """How much a count grew since `start`, and by how much a second during the last `window` seconds or so."""

    def __init__(self, start: int = 0, window: float = _WINDOW_SECONDS) -> None:
        self.total = 0
        self.rate = 0.0
        self._last = start
        self._window = window
        self._samples: deque[tuple[float, int]] = deque()

    def note(self, now: float, count: int) -> None:
        """Add the count at `now`, in seconds. One that shrank began again at zero, as when the node was restarted."""
        self.total += count - self._last if count >= self._last else count
        self._last = count
        self._samples.append((now, self.total))
        while len(self._samples) > 2 and now - self._samples[1][0] >= self._window:
            self._samples.popleft()
        then, before = self._samples[0]
        self.rate = (self.total - before) / (now - then) if now > then else 0.0
