"""Remember until when this node is away, by its own word."""

from __future__ import annotations

import asyncio

from capsa.core.peers.absences import check_absence, is_back
from capsa.runtime import Clock


class OwnAbsence:
    """Until when this node is away. It ends with the process: a node that starts again is back."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._until = 0
        self._said_at = self._ran_at = 0.0

    def until(self) -> int:
        """Return a Unix time, or 0 if this node is back or never was away."""
        now, ran = self._clock.now(), asyncio.get_running_loop().time()
        if self._until and is_back(self._until, now, clock_passed_s=now - self._said_at, ran_s=ran - self._ran_at):
            self._until = 0
        return self._until

    def set(self, until: int) -> None:
        """Note an absence from now on; 0 ends it."""
        self._until = until and check_absence(until, self._clock.now())
        self._said_at, self._ran_at = self._clock.now(), asyncio.get_running_loop().time()
