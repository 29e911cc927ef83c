"""Measure how fast each node sends blocks, to decide whether asking a second node for a block can help.

If this computer's own connection is the bottleneck, a second request only makes the same bytes cross it twice.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from capsa.core.ids import NodeId
from capsa.core.wire.frames import SHORT_SIZE_MAX
from capsa.net.channel import Channel
from capsa.runtime import loop_time

_MEASURED_SECONDS: Final = 1.0
"""A rate is known after this time, or after `SHORT_SIZE_MAX` bytes. Before that, it mostly reflects the latency."""
_REMEMBERED_SECONDS: Final = 300.0
_FASTER: Final = 2
"""A further node is asked only if it has sent this many times as fast as all nodes together do now."""
_FAST_RATE: Final = 8e6
"""The rate, in bytes per second, from which the connection does not explain a late answer."""


class _BusyPeriod:
    """A time during which downloads from one node were always outstanding."""

    def __init__(self, channel: Channel) -> None:
        self.channel = channel
        self.downloads = 0
        self._began_at = loop_time()
        self._received_before = channel.moved_in()

    @property
    def received(self) -> int:
        return self.channel.moved_in() - self._received_before

    @property
    def rate(self) -> float | None:
        """Return the average rate in bytes per second; None if it is too early to tell."""
        seconds = loop_time() - self._began_at
        is_measured = seconds >= _MEASURED_SECONDS or (seconds > 0 and self.received > SHORT_SIZE_MAX)
        return self.received / seconds if is_measured else None


class DownloadRates:
    """The current or last download rate from each node."""

    def __init__(self) -> None:
        self._busy: dict[NodeId, _BusyPeriod] = {}
        self._received_earlier = 0
        """The bytes of the busy periods that have ended."""
        self._last: dict[NodeId, tuple[float, float]] = {}
        """For each node, the time of the last measurement and its rate."""

    @contextmanager
    def measuring(self, node: NodeId, channel: Channel) -> Iterator[None]:
        """Count a download from a node as outstanding within the context."""
        period = self._busy.get(node)
        if period is None or period.channel is not channel:
            self._end_period(node)
            period = self._busy[node] = _BusyPeriod(channel)
        period.downloads += 1
        try:
            yield
        finally:
            period.downloads -= 1
            if not period.downloads and self._busy.get(node) is period:
                self._end_period(node)

    @property
    def received(self) -> int:
        """Return the bytes that all nodes have sent while they were asked for blocks."""
        return self._received_earlier + sum(period.received for period in self._busy.values())

    def is_sending(self, node: NodeId) -> bool:
        """Whether a node that is asked for blocks is in the middle of a message."""
        return node in self._busy and self._busy[node].channel.is_receiving

    def try_also(self, other: NodeId | None, total_rate: float) -> bool:
        """Return whether to ask the node `other`, if any, for a block although another node is sending.

        `total_rate` is the recent rate of all downloads. A single node's rate would mislead, because TCP connections
        share a bottleneck unevenly. A node with an unknown rate is tried with one block, which measures it.
        """
        if not 0 < total_rate < _FAST_RATE:
            return True
        if other is None:
            return False
        if (rate := self._rate(other)) is None:
            self._last[other] = (loop_time(), 0.0)
            return True
        return rate > _FASTER * total_rate

    def _end_period(self, node: NodeId) -> None:
        if (period := self._busy.pop(node, None)) is not None:
            self._received_earlier += period.received
            if (rate := period.rate) is not None:
                self._last[node] = (loop_time(), rate)

    def _rate(self, node: NodeId) -> float | None:
        if (period := self._busy.get(node)) is not None:
            return period.rate or 0.0
        measured_at, rate = self._last.get(node, (float("-inf"), 0.0))
        return rate if loop_time() - measured_at < _REMEMBERED_SECONDS else None
