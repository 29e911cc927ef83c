"""How far this node is with the copies that it makes."""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Final

_WINDOW_SECONDS: Final = 300.0
_STEP_SECONDS: Final = 5.0
_TELLING: Final = 8 * 1024 * 1024
"""So many bytes tell how fast the rest goes, or one in `_SHARE` if that is less: the first few come slowly."""
_SHARE: Final = 50


class CopyProgress:
    """Bytes that are `left` to send, and that were `sent` since this began."""

    def __init__(self) -> None:
        self.left = 0
        self.sent = 0
        self.total = 0
        """Bytes sent since the node started."""
        self._last = 0.0
        self._samples: deque[tuple[float, int]] = deque()
        """What was sent at some times of the last minutes."""

    def begin(self, left: int) -> None:
        """Begin anew, or end with 0."""
        self.left, self.sent = left, 0
        self._samples.clear()
        self._note(0)

    def add(self, size: int) -> None:
        """Note that so many bytes were sent."""
        self.left = max(0, self.left - size)
        before = self.sent
        self.sent += size
        self.total += size
        self._note(before)

    def _note(self, sent: int) -> None:
        self._last = now = asyncio.get_running_loop().time()
        if not self._samples or now - self._samples[-1][0] >= _STEP_SECONDS:
            self._samples.append((now, sent))
        while len(self._samples) > 1 and now - self._samples[1][0] >= _WINDOW_SECONDS:
            self._samples.popleft()

    @property
    def remaining_s(self) -> int:
        """Return the seconds that the rest takes at the rate of the last minutes; 0 if too little was sent in these."""
        now = asyncio.get_running_loop().time()
        if not self._samples or now - self._last >= _WINDOW_SECONDS:
            return 0
        then, before = self._samples[0]
        sent = self.sent - before
        return round(self.left * (now - then) / sent) if sent and sent >= min(_TELLING, self.left // _SHARE) else 0
