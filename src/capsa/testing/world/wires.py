"""How bytes travel between two simulated hosts: latency, bandwidth, order, loss and partitions.

A `Wire` is what all connections from one host to another share; a `Pipe` is one direction of one connection.
"""

from __future__ import annotations

import asyncio
import random
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from typing import Final

WINDOW_BYTES: Final = 256 * 1024
"""Bytes that one direction of a connection accepts before the reader reads: about what kernels buffer."""

SEGMENT_BYTES_MAX: Final = 64 * 1024
_PACKET_BYTES: Final = 1500
_SEGMENT_SECONDS: Final = 0.05
_WINDOW_SEGMENTS: Final = 12
"""The segments that a connection accepts behind a bottleneck, as TCP adapts its window to the bandwidth."""
# This share of the segments is cut at a random place, because readers must not rely on receiving whole writes.
_SHORT_SEGMENTS: Final = 1 / 16
# A connection whose data cannot be delivered is reset after a random time in this range.
_PATIENCE_SECONDS: Final = (15.0, 60.0)


@dataclass(frozen=True, slots=True)
class Link:
    """The latency, bandwidth and reliability of the simulated path between two hosts."""

    latency_s: float
    jitter: float = 0.1
    """Up to this share of the latency is added at random."""
    bandwidth_bytes_per_s: float | None = None
    """The link's bandwidth; None if it is unlimited."""
    reset_chance: float = 0.0
    """The probability that a segment breaks its connection."""


class Bottleneck:
    """A host's limited bandwidth in one direction, which its connections to several other hosts share."""

    def __init__(self, bandwidth_bytes_per_s: float) -> None:
        self._bandwidth = bandwidth_bytes_per_s
        self._free_at = 0.0
        self.segment_size = max(_PACKET_BYTES, int(bandwidth_bytes_per_s * _SEGMENT_SECONDS))
        """The largest segment, so that data arrives steadily and connections take turns."""

    def passed(self, size: int, now: float) -> float:
        """Queue `size` bytes, and return the time at which they will have passed."""
        self._free_at = max(self._free_at, now) + size / self._bandwidth
        return self._free_at


Tap = Callable[[str, str, bytes], None]
"""Sees all sent bytes, with the sending and the receiving host."""


class Mark(Enum):
    """A control event (open, close or reset) that travels through a connection in order with its data."""

    OPEN = "open"
    END = "end"
    RESET = "reset"


Item = bytes | Mark


class Wire:
    """The one-way network path between two simulated hosts, which all their connections share."""

    def __init__(self, source: str, target: str, link: Link, rng: random.Random, tap: Tap) -> None:
        self.source = source
        self.target = target
        self.link = link
        self.uplink: Bottleneck | None = None
        self.downlink: Bottleneck | None = None
        self.cut = False
        self.tap = tap
        self._rng = rng
        self._free_at = 0.0

    def arrival(self, size: int) -> float:
        """Return when `size` bytes sent now arrive; they occupy the wire according to its bandwidth."""
        now = asyncio.get_running_loop().time()
        self._free_at = max(self._free_at, now, *(one.passed(size, now) for one in self._bottlenecks()))
        if self.link.bandwidth_bytes_per_s is not None:
            self._free_at += size / self.link.bandwidth_bytes_per_s
        return self._free_at + self.link.latency_s * (1 + self._rng.random() * self.link.jitter)

    def room(self, unread: int) -> int:
        """Return how many more bytes a connection accepts, if the reader has not taken `unread` bytes yet."""
        if not (sizes := [one.segment_size for one in self._bottlenecks()]):
            return WINDOW_BYTES - unread
        room = min(WINDOW_BYTES, _WINDOW_SEGMENTS * min(sizes)) - unread
        # Filling every small gap would split the stream into ever smaller segments.
        return room if room >= min(SEGMENT_BYTES_MAX, *sizes) else 0

    def _bottlenecks(self) -> list[Bottleneck]:
        return [one for one in (self.uplink, self.downlink) if one is not None]

    def segment_size(self, size: int) -> int:
        """Choose how many of `size` bytes are sent in the next network segment."""
        size = min(size, SEGMENT_BYTES_MAX, *(one.segment_size for one in self._bottlenecks()))
        return self._rng.randint(1, size) if self._rng.random() < _SHORT_SEGMENTS else size

    def breaks(self) -> bool:
        """Whether a segment breaks its connection."""
        return self.link.reset_chance > 0 and self._rng.random() < self.link.reset_chance

    def patience(self) -> float:
        """Return after how many seconds unanswered bytes end a connection."""
        return self._rng.uniform(*_PATIENCE_SECONDS)


class Pipe:
    """One direction of one connection: items arrive in the order in which they were sent.

    While its wire is cut, items are held; they arrive after `resume`, or `give_up` is called when the sender's
    patience ends.
    """

    def __init__(self, wire: Wire, arrive: Callable[[Item], None], give_up: Callable[[], None]) -> None:
        self._wire = wire
        self._arrive = arrive
        self._give_up = give_up
        self._unread = 0
        self._under_way: deque[tuple[float, Item]] = deque()
        self._timer: asyncio.TimerHandle | None = None
        self._held: asyncio.TimerHandle | None = None

    def take(self, data: memoryview) -> memoryview:
        """Send as much data as the flow control window allows, and return the rest."""
        while len(data) and (room := self._wire.room(self._unread)):
            size = self._wire.segment_size(min(len(data), room))
            segment, data = bytes(data[:size]), data[size:]
            self._unread += size
            self._send(segment, size)
            self._wire.tap(self._wire.source, self._wire.target, segment)
            if self._wire.breaks():
                asyncio.get_running_loop().call_soon(self._give_up)
        return data

    def mark(self, mark: Mark) -> None:
        """Send a control event after the data that is already queued."""
        self._send(mark, 0)

    def reset(self) -> None:
        """Drop what has not arrived and send a `RESET`."""
        self.stop()
        self.mark(Mark.RESET)

    def free(self, size: int) -> None:
        """Note that the reader has taken `size` bytes."""
        self._unread -= size

    def resume(self) -> None:
        """Send what was held, after the wire was repaired."""
        if self._held is not None:
            self._held.cancel()
            self._held = None
            self._await_head(self._wire.arrival(0))

    def stop(self) -> None:
        """Drop everything; nothing more arrives unless it is sent from now on."""
        for timer in (self._timer, self._held):
            if timer is not None:
                timer.cancel()
        self._timer = self._held = None
        self._under_way.clear()

    def _send(self, item: Item, size: int) -> None:
        last = self._under_way[-1][0] if self._under_way else 0.0
        self._under_way.append((max(last, self._wire.arrival(size)), item))
        if self._timer is None and self._held is None:
            self._await_head(self._under_way[0][0])

    def _await_head(self, when: float) -> None:
        self._timer = asyncio.get_running_loop().call_at(when, self._head_arrives)

    def _head_arrives(self) -> None:
        self._timer = None
        if self._wire.cut:
            self._held = asyncio.get_running_loop().call_later(self._wire.patience(), self._give_up)
            return
        _, item = self._under_way.popleft()
        if self._under_way:
            self._await_head(self._under_way[0][0])
        self._arrive(item)
