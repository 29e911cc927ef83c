"""Random access to the files in a mount, with read-ahead and one bounded cache of decrypted content."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from typing import Final, TypeAlias

from capsa.client.gets.reader import FileReader
from capsa.core.files.pages import CHUNK_SIZE, Root
from capsa.core.ids import Buffer
from capsa.errors import CapsaError
from capsa.runtime import TaskGroup

SPAN_SIZE: Final = CHUNK_SIZE
"""The size in bytes of a span, the unit in which files are fetched and cached. It is usually one block."""
CACHE_SIZE: Final = 32 * 1024 * 1024
_SPANS_MAX: Final = 1024
_AHEAD_MAX: Final = 16
"""The maximum number of spans to read ahead, shared among all open files."""
_RUN_MAX: Final = 4
"""The maximum number of consecutive spans to fetch in one traversal of a file's Merkle tree."""
_RUNS_AT_ONCE: Final = 12

_Name: TypeAlias = tuple[bytes, int]
_Run: TypeAlias = asyncio.Task[list[bytes] | CapsaError]


class OpenFile:
    """A file version that is open in a mount, with its read-ahead state."""

    def __init__(self, name: bytes, root: Root) -> None:
        self.name = name
        self.root = root
        self.index = -2
        """The index of the span (cache unit) that was read last."""
        self.window = 0
        """The current number of spans to read ahead."""
        self.ahead: set[_Run] = set()

    def spans(self, offset: int, size: int) -> range:
        """Return the indices of the fixed-size spans that cover a byte range of the file."""
        stop = min(offset + size, self.root.size)
        return range(offset // SPAN_SIZE, -(-stop // SPAN_SIZE)) if offset < stop else range(0)


class SpanCache:
    """An LRU cache of decrypted file content in fixed-size spans, with read-ahead. Fetches run in `tasks`."""

    def __init__(self, reader: FileReader, tasks: TaskGroup) -> None:
        self._reader = reader
        self._tasks = tasks
        self._spans: OrderedDict[_Name, bytes] = OrderedDict()
        self._size = 0
        self._in_flight: dict[_Name, tuple[_Run, range]] = {}
        self._streams: set[OpenFile] = set()
        self._slots = asyncio.Semaphore(_RUNS_AT_ONCE)

    def peek(self, file: OpenFile, offset: int, size: int) -> bytes | None:
        """Return a byte range from the cache if no fetch or read-ahead is needed, or else None. This is thread-safe."""
        if not file.root.entries:
            return file.root.inline[offset : offset + size]
        wanted = file.spans(offset, size)
        if len(wanted) != 1 or not 0 <= file.index - wanted.start <= 1:
            return None
        span, start = self._spans.get((file.name, wanted.start)), offset % SPAN_SIZE
        return None if span is None else span[start : start + size]

    async def read(self, file: OpenFile, offset: int, size: int) -> bytes:
        """Return exactly these bytes, fewer only at the file's end; raises as `FileReader.read`."""
        if not file.root.entries:
            return file.root.inline[offset : offset + size]
        pieces = []
        for index in file.spans(offset, size):
            if (name := (file.name, index)) not in self._spans and name not in self._in_flight:
                self._fetch(file, range(index, index + 1))
            self._read_ahead(file, index)
            start = offset - index * SPAN_SIZE
            pieces.append((await self._span(file, index))[max(start, 0) : start + size])
        return b"".join(pieces)

    def leave(self, file: OpenFile) -> None:
        """Cancel the read-ahead for a file."""
        self._streams.discard(file)
        file.window = 0
        for run in file.ahead:
            run.cancel()

    def close(self) -> None:
        """End all fetches."""
        for run, _ in self._in_flight.values():
            run.cancel()

    async def _span(self, file: OpenFile, index: int) -> bytes:
        name = file.name, index
        while (span := self._spans.get(name)) is None:
            run, spans = self._in_flight.get(name) or self._fetch(file, range(index, index + 1))
            await asyncio.wait([run])
            if run.cancelled():
                continue
            if not isinstance(found := run.result(), CapsaError):
                return found[index - spans.start]
            # If several spans were fetched together, another span may have failed, so this span is retried alone.
            if len(spans) == 1:
                raise found
            self.leave(file)
        self._spans.move_to_end(name)
        return span

    def _read_ahead(self, file: OpenFile, index: int) -> None:
        """Prefetch a file's next spans (cache units) if it is read sequentially. `index` is the span being read."""
        step = index - file.index
        # The kernel's own read-ahead requests can arrive out of order, so one step back is not a seek.
        if step in (-1, 0):
            return
        file.index = index
        if step != 1:
            self.leave(file)
            return
        self._streams.add(file)
        file.window = max(1, min(2 * file.window, _AHEAD_MAX // len(self._streams)))
        ahead = file.spans((index + 1) * SPAN_SIZE, file.window * SPAN_SIZE)
        missing = [
            one for one in ahead if (file.name, one) not in self._spans and (file.name, one) not in self._in_flight
        ]
        length = min(_RUN_MAX, (file.window + 1) // 2)
        if missing and (len(missing) >= length or len(ahead) < file.window):
            first = missing[0]
            count = sum(one == first + place for place, one in enumerate(missing[:length]))
            run, _ = self._fetch(file, range(first, first + count))
            file.ahead.add(run)
            run.add_done_callback(file.ahead.discard)

    def _fetch(self, file: OpenFile, spans: range) -> tuple[_Run, range]:
        def end(run: _Run) -> None:
            for index in spans:
                del self._in_flight[file.name, index]

        coming = self._tasks.create_task(self._run(file, spans)), spans
        self._in_flight |= {(file.name, index): coming for index in spans}
        coming[0].add_done_callback(end)
        return coming

    async def _run(self, file: OpenFile, spans: range) -> list[bytes] | CapsaError:
        cutter = _SpanSplitter()
        try:
            async with self._slots:
                await self._reader.read(file.root, cutter, start=spans.start * SPAN_SIZE, stop=spans.stop * SPAN_SIZE)
        except CapsaError as error:
            return error.with_traceback(None)
        except Exception as error:  # noqa: BLE001 - one file's failure must not end the whole mount
            return CapsaError(f"Something went wrong inside capsa: {error!r}.")
        for index, span in zip(spans, found := cutter.finish(), strict=True):
            self._size += len(span)
            self._spans[file.name, index] = span
        while self._size > CACHE_SIZE or len(self._spans) > _SPANS_MAX:
            self._size -= len(self._spans.popitem(last=False)[1])
        return found


class _SpanSplitter:
    """A writable sink that splits its input into pieces of `SPAN_SIZE` bytes."""

    def __init__(self) -> None:
        self._spans: list[bytes] = []
        self._pieces: list[Buffer] = []
        self._room = SPAN_SIZE

    def write(self, data: memoryview, /) -> None:
        while data:
            piece, data = data[: self._room], data[self._room :]
            self._room -= len(piece)
            # A piece that is kept beyond this call is copied, because the writer reuses its buffer.
            self._pieces.append(bytes(piece) if self._room else piece)
            if not self._room:
                self.finish()

    def finish(self) -> list[bytes]:
        if self._pieces:
            self._spans.append(b"".join(self._pieces))
        self._pieces, self._room = [], SPAN_SIZE
        return self._spans
