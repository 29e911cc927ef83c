"""Read ranges of objects, and read ahead where nearly all blocks are asked for in order, as in a restore.

Downloads cost money. A reader that takes every other block from another holder gets exactly what it asks for.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from typing import Final, TypeAlias

from capsa.core.bucket.objects import ObjectName
from capsa.core.ids import Buffer
from capsa.runtime import TaskOwner, loop_time
from capsa.stores.bucket.base import BucketError
from capsa.stores.bucket.requests import Requests
from capsa.stores.bucket.table import StoredObject

_WINDOW_SIZE: Final = 4 * 1024 * 1024
_WINDOWS_AHEAD: Final = 6
_WINDOWS_BEHIND: Final = 5
"""How far the reads may be ahead of a window that still has unread blocks, before it is dropped."""
_USED_UP_SHARE: Final = 0.98
"""The fraction of a window from which it counts as completely read. The rest is the headers of records."""
_WINDOWS_MAX: Final = 8
_WIDE_WINDOWS_MAX: Final = 16
"""The maximum number of read-ahead windows if `is_wide` is set: twice the 32 MiB that a restore requests at once."""
OBJECTS_AHEAD: Final = 2
_IDLE_SECONDS: Final = 5.0
"""The minimum time for which a downloaded read-ahead window is kept while no read comes near it."""
_IDLE_SECONDS_MAX: Final = 120.0
"""The maximum time for which an unused read-ahead window is kept, even if its download waited out an outage."""
_HISTORY: Final = 128
_HISTORY_SECONDS: Final = 10.0
_WINDOWS_JUDGED: Final = 4
_DENSE_SHARE: Final = 0.7
"""The fraction of the preceding `_WINDOWS_JUDGED` windows that must have been read for read-ahead to start."""

_Key: TypeAlias = tuple[ObjectName, int]
"""The identity of a read-ahead window: the name of its object, and its offset in that object."""


@dataclass(slots=True)
class _Window:
    """A read-ahead window. It uses memory, and counts towards the limit, from the start of its download."""

    position: int
    """The byte position of its start across all objects."""
    download: asyncio.Task[bytes]
    idle_seconds: float = _IDLE_SECONDS
    expiry: asyncio.TimerHandle | None = None
    """The timer that drops the window; None until the download has ended."""
    used_by: set[int] = field(default_factory=set)
    """The positions of the blocks that were read from this window."""


class RangeReader(TaskOwner):
    """Reads byte ranges of objects, and prefetches fixed-size windows of them during sequential reads.

    A few windows stay in memory. When all are in use, a block outside them costs a request of its own. `is_wide`
    avoids that with twice the memory, but does not download more windows at once.
    """

    def __init__(self, requests: Requests, segment_size: int, *, is_wide: bool = False) -> None:
        self._requests = requests
        self._segment_size = segment_size
        self._size = min(_WINDOW_SIZE, segment_size // _WINDOWS_JUDGED)
        self._windows_max = _WIDE_WINDOWS_MAX if is_wide else _WINDOWS_MAX
        self._trail_size = self._size * (2 * _WIDE_WINDOWS_MAX if is_wide else _WINDOWS_BEHIND + 2)
        """How many bytes behind the current read the prefetched data is evicted as already consumed.

        Data further back stays, since it may serve other reads.
        """
        self._downloading = asyncio.Semaphore(_WINDOWS_MAX)
        self._history = deque[tuple[int, int, float]](maxlen=_HISTORY)
        """The recent reads as (byte position across all objects, size, time), used to detect sequential reading."""
        self._windows: dict[_Key, _Window] = {}

    async def read(self, stored: StoredObject, start: int, stop: int) -> bytes:
        """Ask the bucket for a range; fewer bytes mean that the object is gone or too short."""
        found = await self._requests.get(str(stored.name), start, stop) if start < stop else None
        return found[0] if found else b""

    async def read_block(
        self, stored: StoredObject, start: int, stop: int, following: Sequence[StoredObject]
    ) -> Buffer:
        """Read a block's byte range, from the read-ahead windows if possible, and prefetch if reads are sequential.

        `following` contains the next objects, into which read-ahead may continue. A window gives each block only once,
        so that a caller who doubts the bytes gets them from a new download.
        """
        position, now = self._position(stored, start), loop_time()
        recent = {at: size for at, size, then in self._history if now - then < _HISTORY_SECONDS}
        self._history.append((position, stop - start, now))
        offsets, span = range(start - start % self._size, stop, self._size), _WINDOWS_JUDGED * self._size
        self._evict_behind(position, recent)
        if sum(size for at, size in recent.items() if -self._size < position - at <= span) >= _DENSE_SHARE * span:
            for one, offset in islice(self._windows_after(stored, start, following), _WINDOWS_AHEAD):
                # Reads come out of order, so most of a window ahead may have been downloaded block by block already.
                is_read = 2 * _size_read(recent, self._position(one, offset), self._size) > self._size
                if (one.name, offset) in self._windows or not is_read:
                    self._prefetch(one, offset)
        windows = [window for offset in offsets if (window := self._windows.get((stored.name, offset)))]
        if windows and len(windows) == len(offsets) and position not in windows[0].used_by:
            windows[0].used_by.add(position)
            tasks = [window.download for window in windows]
            if pending := [task for task in tasks if not task.done()]:
                await asyncio.wait(pending)
            pieces = [
                memoryview(task.result())[max(0, start - offset) : stop - offset]
                for offset, task in zip(offsets, tasks, strict=True)
            ]
            if sum(map(len, pieces)) == stop - start:
                return pieces[0] if len(pieces) == 1 else b"".join(pieces)
        return await self.read(stored, start, stop)

    def _evict_behind(self, position: int, recent: Mapping[int, int]) -> None:
        """Drop the windows that the reads have passed, but wait a while for blocks that are requested out of order."""
        for key, window in list(self._windows.items()):
            at = window.position
            if position - self._trail_size < at <= position - 2 * self._size and window.expiry is not None:
                size = len(window.download.result())
                is_used_up = _size_read(recent, at, size) >= _USED_UP_SHARE * size
                if is_used_up or at <= position - _WINDOWS_BEHIND * self._size:
                    window.expiry.cancel()
                    del self._windows[key]

    def _position(self, stored: StoredObject, offset: int) -> int:
        return stored.number * self._segment_size + offset

    def _windows_after(
        self, stored: StoredObject, start: int, following: Sequence[StoredObject]
    ) -> Iterator[tuple[StoredObject, int]]:
        """Yield the object and offset of each read-ahead window that begins after the offset `start`."""
        for one in (stored, *following):
            first = (start // self._size + 1) * self._size if one is stored else 0
            yield from ((one, offset) for offset in range(first, one.name.segment_size, self._size))

    def _prefetch(self, stored: StoredObject, offset: int) -> None:
        """Start to download a read-ahead window if the limit allows, or extend its lifetime if it exists."""
        key = (stored.name, offset)
        if (window := self._windows.get(key)) is not None:
            if window.expiry is not None:
                window.expiry.cancel()
                self._expire_later(key)
        elif self._tasks is not None and len(self._windows) < self._windows_max:
            download = self._tasks.create_task(self._fetch(stored, offset))
            self._windows[key] = _Window(self._position(stored, offset), download)
            download.add_done_callback(partial(self._note_downloaded, key, loop_time()))

    def _note_downloaded(self, key: _Key, began: float, _download: asyncio.Task[bytes]) -> None:
        # On a slow connection, the reader has to wait for other downloads before it reaches this window. They may
        # have begun later, and take longer, so twice the time of this download is allowed for them.
        self._windows[key].idle_seconds = min(_IDLE_SECONDS + 2 * (loop_time() - began), _IDLE_SECONDS_MAX)
        self._expire_later(key)

    def _expire_later(self, key: _Key) -> None:
        window = self._windows[key]
        window.expiry = asyncio.get_running_loop().call_later(window.idle_seconds, self._windows.pop, key)

    async def _fetch(self, stored: StoredObject, offset: int) -> bytes:
        try:
            async with self._downloading:
                return await self.read(stored, offset, min(offset + self._size, stored.name.segment_size))
        # `read_block` then makes a request of its own, which raises the error if it persists.
        except BucketError:
            return b""


def _size_read(recent: Mapping[int, int], start: int, size: int) -> int:
    """Return how many bytes of a range some reads have covered. `recent` maps their positions to their sizes."""
    return sum(max(0, min(at + length, start + size) - max(at, start)) for at, length in recent.items())
