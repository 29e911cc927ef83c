"""Adapt an asynchronous stream of bytes to a blocking reader for a worker thread."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterable, AsyncIterator
from contextlib import asynccontextmanager
from threading import Condition
from typing import Final

from capsa.api.files.content import BytesLike
from capsa.api.runtime import ThreadWorkers
from capsa.client.encode.pace import PaceWatch
from capsa.client.encode.shared_writes import WHOLE_SIZE_MAX
from capsa.client.scan.sources import view_of_bytes
from capsa.errors import CapsaError, ChangedError
from capsa.runtime import start_task, wait_at_most

AHEAD_MAX: Final = WHOLE_SIZE_MAX
"""The maximum number of buffered bytes before the sender has to wait for the reader."""


@asynccontextmanager
async def bridge_stream(pieces: AsyncIterable[BytesLike]) -> AsyncIterator[tuple[StreamBridge, ThreadWorkers]]:
    """Provide a blocking reader for an asynchronous stream, and separate worker threads in which to read it.

    Separate threads keep a slow sender from blocking other work. Errors from `pieces` are raised by the reader.
    """
    stream, workers = StreamBridge(), ThreadWorkers()
    feeding = start_task(_feed(stream, pieces))
    try:
        yield stream, workers
    finally:
        stream.end(ChangedError("The data ended before it was complete.", "Send the data again."))
        feeding.cancel()
        await asyncio.wait([feeding])
        workers.close()
        stream.close()


async def _feed(stream: StreamBridge, pieces: AsyncIterable[BytesLike]) -> None:
    try:
        # Wait for the first read, so that the sender transmits nothing if the file's path is refused.
        await stream.wanted.wait()
        async for piece in pieces:
            await stream.add(piece)
    except Exception as error:  # noqa: BLE001 - the error is raised again in the reading thread
        stream.end(error)
    else:
        stream.end()
    finally:
        # This takes effect if the source was cancelled, for example because it has awaited a cancelled task.
        stream.end(ChangedError("The source of the data was cancelled before its end.", "Send the data again."))


class StreamBridge:
    """A stream that one thread reads, and the event loop fills."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._room = asyncio.Event()
        self.wanted = asyncio.Event()
        """Set when the reader begins."""
        self._stopped = asyncio.Event()
        """Set when the stream has ended, or the sender has had to wait for the reader."""
        self._ahead_max = AHEAD_MAX
        self._pace: PaceWatch | None = None
        self._changed = Condition()
        self._pieces: deque[memoryview] = deque()
        self._size = 0
        self._ended = False
        self._error: Exception | None = None

    async def add(self, piece: BytesLike) -> None:
        """Append bytes, and wait while the reader is too far behind. The caller may reuse its buffer on return."""
        view = view_of_bytes(piece)
        if not view.nbytes:
            return
        if isinstance(piece, bytes):
            await self._append(piece)
            return
        flat = view.cast("B") if view.c_contiguous else memoryview(view.tobytes())
        # A buffer is copied in parts, because it may be a memory map of a file that is larger than the memory.
        for start in range(0, len(flat), AHEAD_MAX):
            await self._append(flat[start : start + AHEAD_MAX].tobytes())

    async def _append(self, piece: bytes) -> None:
        with self._changed:
            self._pieces.append(memoryview(piece))
            self._size += len(piece)
            full = self._size > self._ahead_max
            if full:
                self._room.clear()
            self._changed.notify()
        if self._pace is not None:
            self._pace.note_received(len(piece))
        if full:
            self._stopped.set()
            await self._room.wait()

    def end(self, error: Exception | None = None) -> None:
        """Signal the end of the stream, or an error, to the reader. Only the first call has an effect."""
        with self._changed:
            if not self._ended:
                self._ended, self._error = True, error
                self._changed.notify()
        self._stopped.set()

    def close(self) -> None:
        """Free the unread bytes, and replace the sender's error, whose traceback refers to this object."""
        with self._changed:
            self._pieces.clear()
            self._ended, self._error = True, ChangedError("The data is no longer read.", "Send the data again.")

    # --- before the reader begins

    @property
    def has_ended(self) -> bool:
        """Whether the sender has delivered its last byte, or has failed."""
        return self._ended

    @property
    def size(self) -> int:
        """Return the number of buffered bytes."""
        return self._size

    async def buffer_more(self, size: int, seconds: float | None = None) -> None:
        """Let the sender add about `size` bytes, and wait for these or for the end, but for `seconds` at most."""
        self.allow(min(self._size + size, AHEAD_MAX))
        await wait_at_most(seconds, self._stopped)

    async def buffer_while_fast(self) -> None:
        """Buffer the stream until it has ended, the buffer is full, or the sender proves to be slow."""
        self._pace = PaceWatch(self._stopped.set)
        try:
            await self.buffer_more(AHEAD_MAX)
        finally:
            self._pace.stop()
            self._pace = None

    def allow(self, size: int) -> None:
        """Let the sender continue until more than `size` bytes are buffered."""
        self._ahead_max = size
        self.wanted.set()
        if not self._ended and self._size <= size:
            self._stopped.clear()
            self._room.set()

    def take_whole(self) -> bytes | None:
        """Return the whole stream if it has ended, and otherwise None.

        The sender's error is raised if it is a `CapsaError`. Any other is left to the reader, which converts it.
        """
        if isinstance(self._error, CapsaError):
            raise self._error
        if not self._ended or self._error is not None:
            return None
        whole = b"".join(self._pieces)
        self._pieces.clear()
        return whole

    # --- for the reader

    def readinto(self, buffer: memoryview) -> int:
        """Wait for bytes, and move some into the buffer; 0 at the end."""
        if not self.wanted.is_set():
            self._loop.call_soon_threadsafe(self.wanted.set)
        with self._changed:
            while not (self._pieces or self._ended):
                self._changed.wait()
            if self._error is not None:
                raise self._error
            count = 0
            while self._pieces and count < len(buffer):
                piece = self._pieces.popleft()
                taken = piece[: len(buffer) - count]
                buffer[count : count + len(taken)] = taken
                count += len(taken)
                if len(taken) < len(piece):
                    self._pieces.appendleft(piece[len(taken) :])
            was_full = self._size > AHEAD_MAX
            self._size -= count
            if was_full and self._size <= AHEAD_MAX:
                self._loop.call_soon_threadsafe(self._room.set)
        return count

    def read(self, size: int, /) -> bytes:
        """Return up to `size` bytes."""
        buffer = bytearray(size)
        return bytes(buffer[: self.readinto(memoryview(buffer))])
