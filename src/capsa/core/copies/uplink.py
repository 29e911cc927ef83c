"""Decide by measurement whether this node uploads every copy of a block, or one copy that the holders forward.

Both modes are measured by how fast blocks reach all their holders, and the faster mode is used. So the bandwidth need
not be configured, and changes are noticed.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

FAST_RATE: Final = 20e6
"""The speed, in bytes per second, from which direct uploads are so fast that forwarding by holders is not tried."""
PERIOD_SIZE: Final = 4 * 1024 * 1024
"""The number of uploaded bytes over which one speed measurement is taken."""
_FAST_PERIODS: Final = 8
"""How many times longer a measurement is on a fast connection, so that one disk stall does not make it look slow."""
MEASUREMENT_LIFETIME_SECONDS: Final = 600.0
"""How long a measurement of the upload speed stays valid."""
_BRIEF_SECONDS: Final = 0.05
"""The duration below which an upload consists mostly of its requests' fixed costs.

Forwarding saves no time for such an upload, and its duration says little about the connection.
"""


class Period(Struct, eq=False):
    """One measurement of the upload speed. `passes_on` says whether the holders forward the blocks during it."""

    passes_on: bool
    under_way: int = 0
    idle_until: float = 0.0
    """The last time at which an upload began while no other was under way."""
    since: float = 0.0
    busy: float = 0.0
    size: int = 0


class Uplink:
    """Measures upload speeds, and chooses between uploading to every holder and letting the holders forward blocks.

    `now` is always in seconds of a monotonic clock.
    """

    def __init__(self, *, fast_rate: float = FAST_RATE, period_size: int = PERIOD_SIZE) -> None:
        self._fast_rate = fast_rate
        self._period_size = period_size
        self._rates: dict[bool, tuple[float, float]] = {}
        """The last speed in bytes per second, and its time, keyed by whether holders forwarded the blocks."""
        self._period = Period(passes_on=False)
        self._before: Period | None = None

    @property
    def passes_on(self) -> bool:
        """Whether the next blocks should be uploaded once, and forwarded by the holders."""
        return self._period.passes_on

    def is_known(self, now: float) -> bool:
        """Whether the speed of uploading directly to every holder was measured recently."""
        return self._lasting(False, now) is not None

    def favours_direct(self, size: int, now: float) -> bool:
        """Whether `size` bytes are best uploaded to each holder: forwarding is off, or would save little time."""
        return not self.passes_on or size <= _BRIEF_SECONDS * (self._lasting(False, now) or 0.0)

    def begin(self, now: float) -> Period:
        """Record the start of an upload. Return the current measurement, which must be passed to `end`."""
        period = self._period
        if not period.under_way:
            period.idle_until = period.since = now
        period.under_way += 1
        return period

    def end(self, period: Period, now: float, size: int) -> None:
        """Record the end of an upload. `size` is the number of bytes that arrived, or 0 if the upload failed."""
        period.under_way -= 1
        if period is self._before:
            # The newer measurement starts again, because only now does it have the connection to itself.
            if not period.under_way:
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

    def end_with_receipts(self, period: Period, now: float, size: int) -> None:
        """Record the end of an upload whose duration includes the holders' work on their receipts.

        That work makes a small upload look slow even on a fast connection. So an upload that ends a brief use of the
        connection counts only if it was fast.
        """
        ends_brief_use = period.under_way == 1 and now - period.idle_until <= _BRIEF_SECONDS
        if ends_brief_use and size < (now - period.since) * self._fast_rate:
            period.since, size = now, 0
        self.end(period, now, size)

    def _enough(self, period: Period, now: float) -> float:
        """Return the number of uploaded bytes after which the current measurement of the upload speed ends."""
        if self._is_slow(period):
            return self._period_size / 2
        was_fast = (self._lasting(False, now) or 0.0) >= self._fast_rate
        return self._period_size * (_FAST_PERIODS if was_fast else 1)

    def _is_slow(self, period: Period) -> bool:
        """Whether uploading to each peer is so slow that its speed test ends early, to try forwarding by peers."""
        return not period.passes_on and period.size < period.busy * self._fast_rate / 4

    def _better(self, now: float) -> bool:
        """Choose the next upload mode: True to send one copy that peers forward, False to send each copy directly.

        Forwarding is chosen if direct uploads were measured as slow, and forwarding is faster or untried.
        """
        each, passed_on = (self._lasting(way, now) for way in (False, True))
        if each is None or each >= self._fast_rate:
            return False
        return passed_on is None or passed_on > each

    def _lasting(self, way: bool, now: float) -> float | None:
        rate, at = self._rates.get(way, (0.0, float("-inf")))
        return rate if now - at < MEASUREMENT_LIFETIME_SECONDS else None
