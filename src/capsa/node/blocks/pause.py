"""The owner's pause: for some hours this node sends no copies. It answers others as ever."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.errors import DiskError, NoSpaceError
from capsa.node.context import Component, NodeContext
from capsa.runtime import loop_time, wait_at_most

_KEY: Final = "pause"


class _Span(Struct, frozen=True, array_like=True):
    """Unix times."""

    began: float = 0.0
    until: float = 0.0


class Pause(Component):
    """Ends by the clock or by the time that ran, whichever is first: a clock may jump, and a computer sleep."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._span = _Span()
        self._ends_at = -math.inf
        self._changed = asyncio.Event()

    async def open(self) -> None:
        """Go on with the pause of the last start, unless the clock now shows a time before it."""
        self._span = span = await self._load_value(_KEY, _Span, size_max=64) or _Span()
        if span.began <= (now := self._clock.now()) < span.until:
            self._ends_at = loop_time() + span.until - now

    def seconds_left(self) -> float:
        """Return how long the pause lasts; 0 if there is none."""
        return max(0.0, min(self._ends_at - loop_time(), self._span.until - self._clock.now()))

    async def set(self, seconds: float) -> None:
        """Pause from now on; 0 ends that. On a full disk this holds until the node ends."""
        now = self._clock.now()
        self._span, self._ends_at = _Span(now, now + seconds) if seconds else _Span(), loop_time() + seconds
        self._changed.set()
        with suppress(NoSpaceError, DiskError):
            await self._save_value(_KEY, self._span)

    async def run(self, on_end: Callable[[], None]) -> None:
        """Call `on_end` after each pause, and forget that, so that no clock brings it back; until cancelled."""
        while True:
            if self._span.until and not self.seconds_left():
                await self.set(0)
            await wait_at_most(self._timing.replicate if self._span.until else None, self._changed)
            self._changed.clear()
            if not self._span.until:
                on_end()
