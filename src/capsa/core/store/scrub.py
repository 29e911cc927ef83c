"""Schedule scrubbing: every block is read again once in a period, in small steps spread over it.

The functions take the progress, the seconds that passed (by a clock that never jumps) and the size of the store, and
return what to read next and when. The wall clock is only shown to people, and covers the time in which the node did not
run; however wrong it is, a pass neither stops nor runs too fast.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from capsa.core.ids import NodeId

PERIOD_SECONDS: Final = 30 * 86400.0
RATE_MIN: Final = 1024 * 1024
"""Bytes a second at the least, so that a small store is read within hours."""
METERED_RATE_MIN: Final = 4096
"""The same for a store in a bucket, whose service may allow only so many requests a day."""
HASTE_MAX: Final = 8
"""A pass may be so many times faster than an even one, since a home may run only a few hours a day."""
_PORTION: Final = 0.7
"""The share of the period that a pass takes at most, if the node always runs."""
_JITTER: Final = 0.125
"""The next pass begins earlier by up to this share of the period, so that members do not all read at once."""

_Count = Annotated[int, Meta(ge=0, le=2**63 - 1)]
_Seconds = Annotated[float, Meta(ge=0.0)]


class ScrubProgress(msgspec.Struct, frozen=True, array_like=True):
    """The progress of scrubbing, kept across restarts.

    `position` is where reading continues, `read` the bytes read so far, `damaged` the number of damaged blocks among
    them, all in the pass that began `elapsed` seconds ago. `began`, `finished` (the last whole pass; 0: none) and
    `noted` (when this was written) are Unix times.
    """

    under_way: bool = False
    position: _Count = 0
    read: _Count = 0
    damaged: _Count = 0
    elapsed: _Seconds = 0.0
    began: _Count = 0
    finished: _Count = 0
    noted: _Count = 0

    def passed(self, seconds: float) -> ScrubProgress:
        """Return this after so many more seconds."""
        return replace(self, elapsed=self.elapsed + max(0.0, seconds))

    def resumed(self, now: float, period: float) -> ScrubProgress:
        """Return this after a restart at Unix time `now`; at most a period counts of the time since."""
        return self.passed(min(max(0.0, now - self.noted), period)) if self.noted else self

    def due_in(self, period: float, node: NodeId) -> float:
        """Return the seconds until the next pass begins; 0 while one is under way."""
        if self.under_way or not self.began:
            return 0.0
        early = int.from_bytes(node[:2], "big") / 2**16 * _JITTER
        return max(0.0, period * (1.0 - early) - self.elapsed)

    def begun(self, now: float) -> ScrubProgress:
        """Return this at the beginning of a pass, at Unix time `now`."""
        return ScrubProgress(under_way=True, began=max(1, int(now)), finished=self.finished)

    def stepped(self, position: int, size: int, damaged: int, now: float) -> ScrubProgress:
        """Return this after a step that read `size` bytes, so many blocks of them damaged; position 0 ends the pass."""
        after = replace(self, position=position, read=self.read + size, damaged=self.damaged + damaged)
        return after if position else replace(after, under_way=False, finished=max(1, int(now)))

    def written(self, now: float) -> ScrubProgress:
        """Return this as it is stored at Unix time `now`."""
        return replace(self, noted=max(1, int(now)))

    def rate(self, held: int, period: float, least: float = RATE_MIN) -> float:
        """Return the bytes a second at which the current pass should go on, in a store that holds `held` bytes."""
        left_seconds = max(1.0, period * _PORTION - self.elapsed)
        wanted = max(0, held - self.read) / left_seconds
        return max(least, min(wanted, HASTE_MAX * held / period))

    def percent(self, held: int) -> int:
        """Return how much of the pass is done: 100 once it is over, 0 before the first."""
        if not self.under_way:
            return 100 if self.began else 0
        return min(99, 100 * self.read // max(1, held))
