"""A seekable file object for reading a stored file, with read-ahead."""

from __future__ import annotations

import asyncio
import io
import os
from collections import deque
from collections.abc import AsyncGenerator, Sequence
from types import TracebackType
from typing import Final, NoReturn, Self

from capsa.api.home.read_ahead import ReadAheadBudget
from capsa.client.gets.reader import FileReader, check_is_file
from capsa.core.files.pages import PackedRoot, Root
from capsa.core.ids import Buffer
from capsa.errors import UsageError
from capsa.runtime import start_task

_FIRST_SIZE: Final = 1024 * 1024
"""The bytes to fetch after a seek. The read-ahead window then doubles with each fetch, up to `_WINDOW_MAX`."""
_WINDOW_MAX: Final = 12 * 1024 * 1024
_FETCH_SIZE_MAX: Final = 4 * 1024 * 1024
"""The window is filled by several fetches, so that one is read and verified while another is decrypted."""
_PACKED_FETCH_SIZE_MAX: Final = 8 * 1024 * 1024
"""The largest fetch of a packed file, in bytes. Smaller fetches could download the same packs more often."""
_PIECE_SIZE: Final = 256 * 1024
"""The maximum size of the pieces that an iteration yields."""
_IDLE_SECONDS: Final = 5.0
"""The idle time after which an open file frees its buffers, for example when a video is paused."""


class AsyncStoredFile:
    """A stored file, open for reading. One task at a time may read.

    `async for` yields the rest of the file in pieces of at most 256 KiB, not in lines.
    """

    def __init__(self, reader: FileReader, root: Root, room: ReadAheadBudget) -> None:
        check_is_file(root, "Open a file in it.")
        self._reader = reader
        self._root = root
        self._budget = room
        self._position = 0
        self._end = root.size
        self._buffer: Buffer = b""
        """The read buffer, with the file's bytes from the offset `_start`."""
        self._start = 0
        self._held = 0
        """The bytes of the shared read-ahead budget that the read buffer occupies."""
        self._window = _FIRST_SIZE
        self._fetch_size_max = _PACKED_FETCH_SIZE_MAX if isinstance(root, PackedRoot) else _FETCH_SIZE_MAX
        self._ahead: deque[tuple[asyncio.Task[Buffer], int]] = deque()
        """The tasks that prefetch the ranges after the buffer, in order, with the budget's bytes that each occupies."""
        self._busy = False
        self._read_at = 0.0
        self._idle: asyncio.TimerHandle | None = None
        self._closed = False
        self._process = os.getpid()

    def __reduce__(self) -> NoReturn:
        raise TypeError("An open file cannot be pickled. Pass its stored path, and open it in the other process.")

    @property
    def closed(self) -> bool:
        """Whether the file is closed, so that reading raises `ValueError`."""
        return self._closed

    @property
    def size(self) -> int:
        """Return the size of the file in bytes."""
        return self._root.size

    @property
    def name(self) -> str:
        """Return the file name, without folders, under which the file was stored."""
        return self._root.name

    @property
    def media_type(self) -> str:
        """Return the file's media type, such as `image/jpeg`."""
        return self._root.media_type

    def tell(self) -> int:
        """Return the current read position."""
        return self._position

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        """Set the read position, which may be beyond the end of the file, and return it."""
        base = {io.SEEK_SET: 0, io.SEEK_CUR: self._position, io.SEEK_END: self.size}.get(whence)
        if base is None:
            raise ValueError(f"invalid whence {whence}")
        if base + offset < 0:
            raise ValueError(f"negative seek position {base + offset}")
        self._position = base + offset
        return self._position

    async def pieces(self, wanted: range, size_max: int) -> AsyncGenerator[memoryview]:
        """Yield a range of the file's bytes in pieces, and close the file. Nothing beyond the range is fetched."""
        async with self:
            self._position, self._end = wanted.start, wanted.stop
            while self._position < wanted.stop:
                piece = await self.read_some(min(wanted.stop - self._position, size_max))
                if len(self._buffer) > _FIRST_SIZE:
                    # A download that hangs would keep the whole buffer in memory through a view of it.
                    piece = memoryview(piece.tobytes())
                yield piece

    async def read(self, size: int | None = -1) -> bytes:
        """Read `size` bytes, or fewer at the end of the file. By default, read to the end."""
        self._check_readable()
        start = self._position
        stop = self.size if size is None or size < 0 else min(start + size, self.size)
        pieces = []
        try:
            while self._position < stop:
                piece = (await self._piece())[: stop - self._position]
                pieces.append(piece)
                self._position += len(piece)
        except BaseException:
            # A read that is repeated after a timeout or an error must not skip the bytes that were never returned.
            self._position = start
            raise
        return b"".join(pieces)

    async def read_some(self, size: int) -> memoryview:
        """Read up to `size` bytes, fetching more only if none are buffered. The result is empty only at the end."""
        self._check_readable()
        if self._position >= self.size:
            return memoryview(b"")
        piece = (await self._piece())[:size]
        self._position += len(piece)
        return piece

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes:
        if piece := await self.read_some(_PIECE_SIZE):
            return bytes(piece)
        raise StopAsyncIteration

    def _check_readable(self) -> None:
        if self._closed:
            raise ValueError("I/O operation on closed file.")
        if self._process != os.getpid():
            raise UsageError(
                "This file was opened before the process was forked, and works only in the parent.",
                "Open it again with a new AsyncClient.",
            )

    async def _piece(self) -> memoryview:
        """Return the buffered bytes from the read position on, after filling the buffer if there are none."""
        if not self._root.entries:
            return memoryview(self._root.inline)[self._position :]
        loop = asyncio.get_running_loop()
        self._busy = True
        try:
            return await self._fill_buffer()
        finally:
            self._busy, self._read_at = False, loop.time()
            if self._idle is None:
                self._idle = loop.call_later(_IDLE_SECONDS, self._drop_idle, loop)

    async def _fill_buffer(self) -> memoryview:
        offset = self._position - self._start
        if not 0 <= offset < len(self._buffer):
            goes_on = bool(self._buffer) and offset == len(self._buffer)
            self._drop()
            if not goes_on:
                await self._cancel_read_ahead()
            self._window = min(2 * self._window, _WINDOW_MAX) if goes_on else _FIRST_SIZE
            start, size = self._position, min(self._window, self._fetch_size_max)
            if self._ahead:
                task, self._held = self._ahead.popleft()
                here = await task
            else:
                self._held = self._budget.take(size)
                if not goes_on and self._held == _FIRST_SIZE:
                    # Align the fetch with the start of a block.
                    start -= start % _FIRST_SIZE
                here = await self._fetch(start, self._held)
            self._buffer, self._start = here, start
            # Read ahead only during sequential reads, because the next read after a seek may be anywhere.
            if goes_on:
                self._read_ahead(size)
        return memoryview(self._buffer)[self._position - self._start :]

    def _read_ahead(self, size: int) -> None:
        """Fill the window with fetches of up to `size` bytes, or start only one if half of the budget is in use."""
        start = self._start + len(self._buffer) + sum(taken for _, taken in self._ahead)
        while start < self._end and len(self._ahead) < (self._window // size if self._budget.is_ample else 1):
            taken = self._budget.take(size)
            self._ahead.append((start_task(self._fetch(start, taken)), taken))
            start += taken

    async def _fetch(self, start: int, size: int) -> Buffer:
        async with self._budget.fetches:
            return await self._reader.read_range(self._root, start, min(start + size, self._end))

    def _drop_idle(self, loop: asyncio.AbstractEventLoop) -> None:
        """Free the buffers if the file was not read recently, or else schedule another check."""
        until = self._read_at + _IDLE_SECONDS
        if self._busy or until > loop.time() or not all(task.done() for task, _ in self._ahead):
            self._idle = loop.call_at(max(until, loop.time() + 1), self._drop_idle, loop)
            return
        self._idle = None
        self._drop()
        while self._ahead:
            task, taken = self._ahead.popleft()
            self._budget.give(taken)
            _ignore(task)

    def _drop(self) -> None:
        """Free the read buffer, and return its bytes to the read-ahead budget."""
        self._buffer = b""
        self._budget.give(self._held)
        self._held = 0

    async def _cancel_read_ahead(self) -> None:
        """Cancel the read-ahead tasks, and return their bytes to the budget."""
        if self._ahead:
            ahead, self._ahead = self._ahead, deque()
            try:
                await _end([task for task, _ in ahead])
            finally:
                self._budget.give(sum(taken for _, taken in ahead))

    async def close(self) -> None:
        """Cancel the read-ahead, and free the buffers. Further calls do nothing."""
        self._closed = True
        if self._process != os.getpid():  # the tasks belong to the parent's event loop
            return
        if self._idle is not None:
            self._idle.cancel()
            self._idle = None
        self._drop()
        await self._cancel_read_ahead()

    aclose = close
    """The name under which `contextlib.aclosing` calls `close`."""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()


def duplicate(file: AsyncStoredFile, reader: FileReader, room: ReadAheadBudget) -> AsyncStoredFile:
    """Open the content of a file again, with another client's reader, and at the same position."""
    again = AsyncStoredFile(reader, file._root, room)
    again.seek(file.tell())
    return again


async def _end(tasks: Sequence[asyncio.Task[Buffer]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    for task in tasks:
        _ignore(task)


def _ignore(task: asyncio.Task[Buffer]) -> None:
    if not task.cancelled():
        # Nobody awaits the task, so retrieve its exception to keep asyncio from logging it.
        task.exception()
