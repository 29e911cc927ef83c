"""Decide, by measured speed, whether this node sends all copies of a block itself, or one that the holders pass on.

Both ways are measured by how fast blocks reach all their holders, and the faster one is taken. So the speed of the line
need not be configured, and changes are noticed.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

FAST_RATE: Final = 20e6
"""Bytes a second to all holders; if sending each its copy is as fast, the other way is not tried."""
PERIOD_SIZE: Final = 4 * 1024 * 1024
"""Bytes of blocks in one measurement."""
_FAST_PERIODS: Final = 8
"""So many times as much on a line that was fast: a disk that pauses once does not make it a slow one."""
LASTING_SECONDS: Final = 600.0
"""How long a measurement counts."""


class Period(Struct, eq=False):
    """A measurement of one way: whether holders pass blocks on."""

    passes_on: bool
    under_way: int = 0
    since: float = 0.0
    busy: float = 0.0
    size: int = 0


class Uplink:
    """The measured speeds. `now` is in seconds, of a clock that never goes back."""

    def __init__(self, *, fast_rate: float = FAST_RATE, period_size: int = PERIOD_SIZE) -> None:
        self._fast_rate = fast_rate
        self._period_size = period_size
        self._rates: dict[bool, tuple[float, float]] = {}
        """For each way, bytes a second, and when they were measured."""
        self._period = Period(passes_on=False)
        self._before: Period | None = None

    @property
    def passes_on(self) -> bool:
        """Whether holders are to pass on the next blocks."""
        return self._period.passes_on

    def is_known(self, now: float) -> bool:
        """Whether it was measured lately what becomes of blocks that are sent to each holder."""
        return self._lasting(False, now) is not None

    def begin(self, now: float) -> Period:
        """Note that blocks begin to leave; `end` follows."""
        period = self._period
        if not period.under_way:
            period.since = now
        period.under_way += 1
        return period

    def end(self, period: Period, now: float, size: int) -> None:
        """Note that `size` bytes of them have arrived; 0 if they have not."""
        period.under_way -= 1
        if period is self._before:
            if not period.under_way:  # only now does the newer one use the line alone
                self._before = None
                self._period.since, self._period.busy, self._period.size = now, 0.0, 0
            return
        period.busy += now - period.since
        period.since = now
        period.size += size
        if period.size >= self._enough(period, now) and self._before is None:
            self._rates[period.passes_on] = (period.size / max(period.busy, 1e-9), now)
            self._period = Period(self._better(now))
            self._before = period if period.under_way else None

    def _enough(self, period: Period, now: float) -> float:
        """Return the bytes after which a measurement ends."""
        if self._is_slow(period):
            return self._period_size / 2
        was_fast = (self._lasting(False, now) or 0.0) >= self._fast_rate
        return self._period_size * (_FAST_PERIODS if was_fast else 1)

    def _is_slow(self, period: Period) -> bool:
        """Whether the line is so slow that the other way will be tried: all copies leave it until then."""
        return not period.passes_on and period.size < period.busy * self._fast_rate / 4

    def _better(self, now: float) -> bool:
        """Whether the next period's blocks are to be passed on."""
        each, passed_on = (self._lasting(way, now) for way in (False, True))
        if each is None or each >= self._fast_rate:
            return False
        return passed_on is None or passed_on > each

    def _lasting(self, way: bool, now: float) -> float | None:
        rate, at = self._rates.get(way, (0.0, float("-inf")))
        return rate if now - at < LASTING_SECONDS else None
