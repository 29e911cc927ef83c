"""Seal the frames that wait into records, as many for one write as suit the speed of the line.

Large writes and records cost less processor time, but a small message waits for the end of a write, and of a frame.
"""

from __future__ import annotations

from typing import Final

from capsa.core.meters import RecentRate
from capsa.core.wire.frames import FrameWriter
from capsa.core.wire.records import (
    LARGE_PLAINTEXT_SIZE_MAX,
    LENGTH_SIZE,
    PLAINTEXT_SIZE_MAX,
    RECORD_SIZE_MAX,
    TAG_SIZE,
    NoiseSealer,
)
from capsa.net.memory import BulkMemory

FAST_RATE: Final = 16e6
"""Bytes a second from which on records are large: one of them leaves within 65 ms."""
_MEASURED_SECONDS: Final = 0.25
_SLOW_SECONDS: Final = 0.25
"""If a write takes longer than this, the next ones are smaller."""
_SIZE_MIN: Final = 8 * 1024
_SIZE_WITHOUT_BULK: Final = 24 * 1024
_SIZE_MAX: Final = 5 * RECORD_SIZE_MAX
_LARGE_SIZE: Final = LARGE_PLAINTEXT_SIZE_MAX + 32 * 1024


class Outbound:
    """One direction of a session. Its buffer grows with use; memory for a large record is only borrowed."""

    def __init__(self, key: bytes, writer: FrameWriter, memory: BulkMemory, size_max: int | None = None) -> None:
        """Write at most `size_max` bytes at once, if given."""
        self.sealer = NoiseSealer(key)
        self.may_switch = False
        """Whether the other side takes large records."""
        self._writer = writer
        self._memory = memory
        self._size = self._size_max = min(size_max or _SIZE_MAX, _SIZE_MAX)
        self._own = memoryview(b"")
        self._rate = RecentRate(_MEASURED_SECONDS)
        self._wrote_at = 0.0

    def next(self, now: float) -> memoryview:
        """Return what to write next; empty when nothing is pending. `ProtocolError` when the key is used up."""
        if not self._writer.pending:
            return self._own[:0]
        fast = self.may_switch and self._writer.bulky and self._size == _SIZE_MAX and self._rate.at(now) >= FAST_RATE
        data = self._large() if fast else self._usual()
        self._rate.note(len(data), now)
        self._wrote_at = now
        return data

    def left(self, now: float) -> None:
        """Note that the last write, which had clogged the connection, has left."""
        took = now - self._wrote_at
        if took > _SLOW_SECONDS:
            self._size = min(max(self._size // 4, _SIZE_MIN), self._size_max)
        elif took < _SLOW_SECONDS / 4:
            self._size = min(self._size * 2, self._size_max)

    def _usual(self) -> memoryview:
        wanted = self._size if self._writer.bulky else min(_SIZE_WITHOUT_BULK, self._size)
        if len(self._own) < wanted:
            self._own = memoryview(bytearray(wanted))
        self._writer.limit_frames(self._size)
        return self._fill(self._own[: self._size], 0, PLAINTEXT_SIZE_MAX)

    def _large(self) -> memoryview:
        out = self._memory.take(_LARGE_SIZE)
        self._writer.limit_frames(len(out), large=True)
        at = self.sealer.switch_into(out) if self.sealer.length_size == LENGTH_SIZE else 0
        return self._fill(out, at, LARGE_PLAINTEXT_SIZE_MAX)

    def _fill(self, out: memoryview, at: int, plaintext_size_max: int) -> memoryview:
        """Seal records into `out` from `at` on, while one of the usual size fits; return all that it holds then."""
        end = len(out) - self.sealer.length_size - TAG_SIZE
        last = end - min(PLAINTEXT_SIZE_MAX, end)
        while at <= last and (plaintext := self._writer.next(min(plaintext_size_max, end - at))):
            at += self.sealer.seal_into(out[at:], plaintext)
        return out[:at]
