"""The last stage of reading a file: decrypt its chunks in a worker thread, hash them, and write them in order."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from itertools import cycle
from typing import Final, Protocol, TypeAlias

from blake3 import blake3

from capsa.client.gets.target_file import PartFile
from capsa.core.batches import BATCH_MAX
from capsa.core.encryption import padme
from capsa.core.files.chunks import open_chunk, open_packed_chunk
from capsa.core.files.pages import BlockRef, PieceRef, Root
from capsa.platform.direct_io.buffers import allocate_aligned
from capsa.runtime import Lane, Workers, start_task, wait_uncancelled

_OPENED_TOGETHER: Final = 6
_WRITES_AT_ONCE: Final = 3

Fetched: TypeAlias = Sequence[tuple[BlockRef, memoryview, slice]]
"""Consecutive chunks: for each, its entry in the file's tree, its block, and the wanted part of its plaintext."""
FetchedPieces: TypeAlias = Sequence[tuple[PieceRef, tuple[bytes, bytes], slice]]
"""Consecutive chunks of a packed file, as in `Fetched`, with the nonce and the piece in place of the block."""


class Writable(Protocol):
    """A destination for a file's decrypted bytes. `write` is called in order, in a worker thread.

    It must copy what it keeps, because the buffer is reused.
    """

    def write(self, data: memoryview, /) -> object: ...


class Sink:
    """Decrypts and hashes a file's chunks, and passes them to a `Writable`. One call may run at a time."""

    def __init__(self, out: Writable, root: Root, digest: blake3 | None, workers: Workers) -> None:
        self.together = _OPENED_TOGETHER if isinstance(out, PartFile) else 1
        """The maximum number of blocks for one job of the worker thread.

        It is 1 for a pipe, which may block, as jobs cannot be cancelled.
        """
        self.digest = digest
        """The hash of the bytes so far, if the whole file is read."""
        self._out = out
        self._root = root
        self._workers = workers
        self._buffer = memoryview(b"")

    async def take(self, chunks: Fetched) -> None:
        await self._workers.run(Lane.SEAL, self._write_chunks, chunks)

    async def take_pieces(self, pieces: FetchedPieces) -> None:
        await self._workers.run(Lane.SEAL, self._write_pieces, pieces)

    async def take_inline(self, start: int, stop: int) -> None:
        await self._workers.run(Lane.SEAL, self._write, memoryview(self._root.inline)[start:stop])

    def _write_chunks(self, chunks: Fetched) -> None:
        for chunk in chunks:
            self._write_chunk(*chunk)

    def _write_chunk(self, entry: BlockRef, block: memoryview, wanted: slice) -> None:
        self._buffer = self._buffer or memoryview(bytearray(padme(min(self._root.chunk_size, self._root.size))))
        self._write(open_chunk(entry, block, self._buffer)[wanted])

    def _write_pieces(self, pieces: FetchedPieces) -> None:
        for entry, piece, wanted in pieces:
            self._write(memoryview(open_packed_chunk(entry, *piece))[wanted])

    def _write(self, plain: memoryview) -> None:
        if self.digest is not None:
            self.digest.update(plain)
        self._out.write(plain)


class _Filling:
    """A `Writable` that fills a buffer from its start."""

    def __init__(self, buffer: memoryview) -> None:
        self._room = buffer

    def take(self, size: int) -> memoryview:
        """Return the next `size` bytes of the buffer, which the caller must fill."""
        taken, self._room = self._room[:size], self._room[size:]
        return taken

    def write(self, data: memoryview, /) -> None:
        self.take(len(data))[:] = data


class MemorySink(Sink):
    """Collects a range of a file in `content`. Chunks that lie wholly in it are decrypted in place, without a copy."""

    def __init__(self, size: int, root: Root, digest: blake3 | None, workers: Workers) -> None:
        self.content = memoryview(bytearray(size))
        self._filling = _Filling(self.content)
        super().__init__(self._filling, root, digest, workers)
        self.together = BATCH_MAX

    def _write_chunk(self, entry: BlockRef, block: memoryview, wanted: slice) -> None:
        if wanted.stop - wanted.start < padme(entry.length):
            super()._write_chunk(entry, block, wanted)
            return
        plain = open_chunk(entry, block, self._filling.take(entry.length))
        if self.digest is not None:
            self.digest.update(plain)


class DirectSink(Sink):
    """Decrypts whole chunks into aligned buffers, from which a second thread appends them to a part file.

    That thread uses direct I/O where possible, which waits for the drive, so the next chunks are decrypted meanwhile.
    Use this sink only within `writing`.
    """

    def __init__(self, part: PartFile, root: Root, digest: blake3, workers: Workers) -> None:
        super().__init__(part, root, digest, workers)
        self.together = BATCH_MAX
        self._part = part
        self._end = part.size
        size = self.together * padme(root.chunk_size)
        memory = allocate_aligned(_WRITES_AT_ONCE * size)
        self._buffers = cycle([memory[start : start + size] for start in range(0, len(memory), size)])
        self._writes = deque[asyncio.Future[None]]()

    @asynccontextmanager
    async def writing(self) -> AsyncIterator[None]:
        """Wait for all writes when the context ends, and raise the first failure unless another error ends it.

        The writes are never cancelled, because the caller closes the file next, and the next get resumes after them.
        """
        try:
            yield
        finally:
            outcomes = asyncio.gather(*self._writes, return_exceptions=True)
            await wait_uncancelled(outcomes)
        for write in self._writes:
            write.result()

    async def take(self, chunks: Fetched) -> None:
        if len(self._writes) == _WRITES_AT_ONCE:
            await asyncio.wait([self._writes[0]])
        while self._writes and self._writes[0].done():
            self._writes.popleft().result()
        plain = await self._workers.run(Lane.SEAL, self._decrypt, chunks, next(self._buffers))
        self._writes.append(start_task(self._workers.run(Lane.CIPHER, self._append, self._end, plain)))
        self._end += len(plain)

    def _decrypt(self, chunks: Fetched, buffer: memoryview) -> memoryview:
        assert self.digest is not None
        size = 0
        for entry, block, _ in chunks:
            self.digest.update(open_chunk(entry, block, buffer[size:]))
            size += entry.length
        return buffer[:size]

    def _append(self, offset: int, plain: memoryview) -> None:
        # After a failed write, the queued writes must not land in its place.
        if self._part.size == offset:
            self._part.write_aligned(plain)
