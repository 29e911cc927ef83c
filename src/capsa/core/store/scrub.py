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
"""The minimum speed of scrubbing in bytes per second, so that a small store is read within hours."""
METERED_RATE_MIN: Final = 4096
"""The minimum speed of scrubbing a bucket in bytes per second. It is low, as daily requests may be limited."""
SPEEDUP_MAX: Final = 8
"""The maximum factor by which scrubbing may exceed its even pace, for nodes that run only a few hours a day."""
_PORTION: Final = 0.7
"""The fraction of the scrubbing period within which a pass should finish, if the node always runs."""
_JITTER: Final = 0.125
"""The fraction of the period by which a node may start its next scrub early, so that not all read at once."""

_Count = Annotated[int, Meta(ge=0, le=2**63 - 1)]
_Seconds = Annotated[float, Meta(ge=0.0)]


class ScrubProgress(msgspec.Struct, frozen=True, array_like=True):
    """The progress of scrubbing (reading all blocks to find damage), which is kept across restarts."""

    under_way: bool = False
    position: _Count = 0
    """The position in the store at which reading continues."""
    read: _Count = 0
    """The bytes that this pass has read so far."""
    damaged: _Count = 0
    """The number of damaged blocks that this pass has found."""
    elapsed: _Seconds = 0.0
    """The seconds since this pass began."""
    began: _Count = 0
    """The Unix time at which this pass began."""
    finished: _Count = 0
    """The Unix time at which the last complete pass ended; 0 if none has."""
    noted: _Count = 0
    """The Unix time at which this progress was saved."""

    def passed(self, seconds: float) -> ScrubProgress:
        """Return the progress with some more seconds added to the elapsed time."""
        return replace(self, elapsed=self.elapsed + max(0.0, seconds))

    def resumed(self, now: float, period: float) -> ScrubProgress:
        """Return the progress after a restart, counting the downtime as elapsed time, up to one period."""
        return self.passed(min(max(0.0, now - self.noted), period)) if self.noted else self

    def due_in(self, period: float, node: NodeId) -> float:
        """Return the seconds until the next pass begins; 0 while one is under way."""
        if self.under_way or not self.began:
            return 0.0
        early = int.from_bytes(node[:2], "big") / 2**16 * _JITTER
        return max(0.0, period * (1.0 - early) - self.elapsed)

    def begun(self, now: float) -> ScrubProgress:
        """Return the progress at the start of a new pass, at the given Unix time."""
        return ScrubProgress(under_way=True, began=max(1, int(now)), finished=self.finished)

    def stepped(self, position: int, size: int, damaged: int, now: float) -> ScrubProgress:
        """Return the progress after a step, given its bytes and its damaged blocks. Position 0 ends the pass."""
        after = replace(self, position=position, read=self.read + size, damaged=self.damaged + damaged)
        return after if position else replace(after, under_way=False, finished=max(1, int(now)))

    def written(self, now: float) -> ScrubProgress:
        """Return the progress stamped with the Unix time at which it is saved."""
        return replace(self, noted=max(1, int(now)))

    def rate(self, held: int, period: float, least: float = RATE_MIN) -> float:
        """Return the bytes a second at which the current pass should go on, in a store that holds `held` bytes."""
        left_seconds = max(1.0, period * _PORTION - self.elapsed)
        wanted = max(0, held - self.read) / left_seconds
        return max(least, min(wanted, SPEEDUP_MAX * held / period))

    def percent(self, held: int) -> int:
        """Return how much of the pass is done: 100 once it is over, 0 before the first."""
        if not self.under_way:
            return 100 if self.began else 0
        return min(99, 100 * self.read // max(1, held))
