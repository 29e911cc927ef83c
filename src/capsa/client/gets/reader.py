"""Read a file: walk its tree, fetch a window of blocks at a time, decrypt, check, and write them in order."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from functools import partial
from pathlib import Path

from blake3 import blake3
from msgspec.structs import replace

from capsa.advice import Hint, at_terminal
from capsa.client.gets.blocks import BlockSource, PageCache
from capsa.client.gets.runs import WINDOW, RunFetcher
from capsa.client.gets.sinks import DirectSink, MemorySink, Sink, Writable
from capsa.client.gets.target_file import PartFile
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import Cap
from capsa.core.files.chunks import is_chunk, open_packed_chunk, open_root
from capsa.core.files.packs import extract_piece
from capsa.core.files.pages import DEFAULT_SHAPE, BlockRef, Kind, PackedRoot, PieceRef, Root, Shape, parse_root
from capsa.core.files.tree import TreeWalk, WantedPage
from capsa.core.ids import BlockId, Buffer
from capsa.errors import IntegrityError, RefusedError
from capsa.runtime import Lane, TaskGroup, Workers, flat_task_group, start_task, wait_uncancelled

_PACKS_AT_ONCE = WINDOW // 2
_STRETCH_SIZE = 24 * 1024 * 1024
"""The memory budget for a packed file's fetched chunks, in bytes. Each chunk also counts `_PIECE_COST`."""
_PIECE_COST = 1024
_DIRECT_CHUNKS_MIN = 32
"""The number of chunks from which a file gets a `DirectSink`. Smaller files do not repay its buffers."""
FLUSH_SIZE = 32 * 1024 * 1024
"""The number of bytes by which a partly downloaded file grows between two flushes to the disk."""


class Discard:
    """A sink that discards the bytes written to it, and only tracks the current offset."""

    place = 0

    def write(self, data: memoryview, /) -> None:
        self.place += len(data)


class FileReader:
    """Reads files by cap, from any source of blocks. Returns exactly the bytes that were put, or raises an error."""

    def __init__(
        self, blocks: BlockSource, *, workers: Workers, shape: Shape = DEFAULT_SHAPE, run_rate: int | None = None
    ) -> None:
        """Create a reader. `run_rate` replaces `RUN_RATE`, the speed from which blocks are requested in runs."""
        self._blocks = blocks
        self._runs = RunFetcher(blocks, run_rate)
        self._pages = PageCache(blocks)
        self._workers = workers
        self._shape = shape

    async def open(self, cap: Cap, block: Buffer | None = None) -> Root:
        """Fetch and decrypt the root page of a file, link or folder. Pass `block` if it is already fetched.

        Raises `NotFoundError`, `UnreachableError`, or `IntegrityError` if the cap's key is wrong.
        """
        if block is None and not cap.stored:
            return parse_root(await self._pages.open(cap.root, cap.key), self._shape)
        return open_root(cap, await self._blocks.fetch(cap.root) if block is None else block, self._shape)

    async def inlined(self, root: Root) -> Root:
        """Return the root of a small file's Merkle tree with the content embedded, fetching its only chunk if needed.

        The root of a larger file is returned unchanged. Raises the errors of `read`.
        """
        if root.size > self._shape.inline_max or len(root.entries) != 1 or root.height:
            return root
        if not isinstance(entry := root.entries[0], PieceRef):
            return root
        pack = await self._blocks.fetch(entry.id, entry.pack_size)
        content = open_packed_chunk(entry, *extract_piece(pack, entry.offset, entry.stored))
        check_digest(root, blake3(content))
        return replace(root, inline=content, entries=())

    async def read(
        self,
        root: Root,
        out: Writable,
        *,
        start: int = 0,
        stop: int | None = None,
        progress: Progress = ignore_progress,
    ) -> None:
        """Write the bytes from `start` up to `stop` (default: the end) of a file to `out`, in order.

        When the whole file was read, its digest is checked, after all bytes were written.
        """
        stop = root.size if stop is None else min(stop, root.size)
        whole = start == 0 and stop == root.size
        await self._copy(root, Sink(out, root, blake3() if whole else None, self._workers), start, stop, progress)

    async def read_range(self, root: Root, start: int, stop: int) -> memoryview:
        """Return the bytes from `start` up to `stop` of a file, with fewer copies than `read`. Raises like `read`."""
        stop = min(stop, root.size)
        whole = start == 0 and stop == root.size
        sink = MemorySink(max(0, stop - start), root, blake3() if whole else None, self._workers)
        await self._copy(root, sink, start, stop, ignore_progress)
        return sink.content.toreadonly()

    async def read_back(self, cap: Cap) -> None:
        """Read all of a file, link or folder, and discard it; raise as `open` and `read` if that is impossible now."""
        if (root := await self.open(cap)).kind is Kind.FILE:
            await self.read(root, Discard())

    async def fetch_to(
        self,
        cap: Cap,
        root: Root,
        target: Path,
        span: tuple[int, int] | None = None,
        *,
        overwrite: bool = False,
        progress: Progress = ignore_progress,
    ) -> None:
        """Download a file, or the byte range `span`, to `target` atomically, with its time and permissions.

        An interrupted download of the whole file is resumed after its partial file is verified. A download of a range
        starts again.
        """
        check_is_file(root, at_terminal("Restore it with `capsa get -r PATH`."))
        tag = "" if span is None else f".{span[0]}-{span[1]}"
        make = partial(PartFile, target, cap.root, overwrite=overwrite, tag=tag)
        part = await open_part(self._workers, Lane.SEAL, make)
        try:
            if span is None:
                await self.fill(part, root, progress=progress)
            else:
                await self._workers.run(Lane.SEAL, part.truncate, 0)
                await self._workers.run(Lane.SEAL, part.expect, span[1] - span[0])
                await self.read(root, part, start=span[0], stop=span[1], progress=progress)
            await self._workers.run(Lane.SEAL, part.finish, mtime_ns=root.mtime_ns, mode=root.mode)
        finally:
            await wait_uncancelled(start_task(self._workers.run(Lane.SEAL, part.close)))

    async def fill(self, part: PartFile, root: Root, *, progress: Progress = ignore_progress) -> None:
        """Download a file into its partial file, resuming after the bytes that are already correct."""
        digest = blake3()
        kept = await self._check_part(root, part, digest)
        await self._workers.run(Lane.SEAL, part.expect, root.size)
        progress(kept)
        is_large = not isinstance(root, PackedRoot) and root.size - kept >= _DIRECT_CHUNKS_MIN * root.chunk_size
        async with flat_task_group() as group:
            progress = _Flusher(part, self._workers, group).following(progress)
            if is_large:
                sink = DirectSink(part, root, digest, self._workers)
                async with sink.writing():
                    await self._copy(root, sink, kept, root.size, progress)
            else:
                await self._copy(root, Sink(part, root, digest, self._workers), kept, root.size, progress)

    async def _check_part(self, root: Root, part: PartFile, digest: blake3) -> int:
        """Verify a partial download, truncate it at the first wrong chunk, and return its remaining size."""
        kept = 0
        if part.size and root.entries:
            buffer = memoryview(bytearray(root.chunk_size))
            async with aclosing(self._chunks(root, 0, root.size)) as chunks:
                async for entry, offset in chunks:
                    if not await self._workers.run(Lane.SEAL, _is_kept, part, entry, offset, buffer, digest):
                        break
                    kept = offset + entry.length
        await self._workers.run(Lane.SEAL, part.truncate, kept)
        return kept

    async def _copy(self, root: Root, sink: Sink, start: int, stop: int, progress: Progress) -> None:
        if root.inline or not root.entries:
            await sink.take_inline(start, stop)
            progress(max(0, stop - start))
        else:
            copy = self._copy_pieces if isinstance(root, PackedRoot) else self._copy_chunks
            async with flat_task_group() as group:
                await copy(root, sink, start, stop, progress, group)
        if sink.digest is not None:
            check_digest(root, sink.digest)

    async def _copy_chunks(
        self, root: Root, sink: Sink, start: int, stop: int, progress: Progress, group: TaskGroup
    ) -> None:
        window = deque[tuple[Sequence[tuple[BlockRef, slice]], asyncio.Task[list[memoryview]]]]()
        run: list[tuple[BlockRef, slice]] = []

        def request() -> None:
            window.append((run.copy(), group.create_task(self._runs.fetch([entry for entry, _ in run]))))
            run.clear()

        async def take_next() -> None:
            """Wait for the next run, and decrypt and write it with any later blocks that have arrived."""
            came: list[tuple[BlockRef, memoryview, slice]] = []
            while window and (not came or (window[0][1].done() and len(came) + len(window[0][0]) <= sink.together)):
                chunks, task = window.popleft()
                came += [(entry, block, wanted) for (entry, wanted), block in zip(chunks, await task, strict=True)]
            for some in batched(came, sink.together):
                await sink.take(some)
                progress(sum(wanted.stop - wanted.start for _, _, wanted in some))

        async with aclosing(self._chunks(root, start, stop)) as chunks:
            async for entry, offset in chunks:
                low, high = max(start - offset, 0), min(stop - offset, entry.length)
                run.append((entry, slice(low, high)))
                run_length, blocks_max = self._runs.plan(root.chunk_size)
                if len(run) >= run_length:
                    request()
                    while sum(len(requested) for requested, _ in window) >= blocks_max:
                        await take_next()
        if run:
            request()
        while window:
            await take_next()

    async def _copy_pieces(
        self, root: Root, sink: Sink, start: int, stop: int, progress: Progress, group: TaskGroup
    ) -> None:
        """Fetch and write a byte range of a packed file, in segments of bounded size.

        Consecutive chunks may alternate between many packs, so each pack is fetched only once per segment.
        """
        stretch: list[tuple[PieceRef, slice]] = []
        size = 0
        async with aclosing(self._chunks(root, start, stop)) as chunks:
            async for entry, offset in chunks:
                assert isinstance(entry, PieceRef)
                stretch.append((entry, slice(max(start - offset, 0), min(stop - offset, entry.length))))
                if (size := size + entry.stored + _PIECE_COST) >= _STRETCH_SIZE:
                    await self._copy_stretch(stretch, sink, progress, group)
                    stretch, size = [], 0
        await self._copy_stretch(stretch, sink, progress, group)

    async def _copy_stretch(
        self, stretch: Sequence[tuple[PieceRef, slice]], sink: Sink, progress: Progress, group: TaskGroup
    ) -> None:
        by_pack: dict[BlockId, set[PieceRef]] = {}
        for entry, _ in stretch:
            by_pack.setdefault(entry.id, set()).add(entry)
        pieces: dict[PieceRef, tuple[bytes, bytes]] = {}
        slots = asyncio.Semaphore(_PACKS_AT_ONCE)

        async def fetch(pack: BlockId, entries: set[PieceRef]) -> None:
            async with slots:
                block = await self._blocks.fetch(pack, next(iter(entries)).pack_size)
            pieces.update((one, extract_piece(block, one.offset, one.stored)) for one in entries)

        fetching = {pack: group.create_task(fetch(pack, entries)) for pack, entries in by_pack.items()}
        for some in batched(stretch, sink.together * sink.together):
            for entry, _ in some:
                await fetching[entry.id]
            await sink.take_pieces([(one, pieces[one], part) for one, part in some])
            progress(sum(part.stop - part.start for _, part in some))

    async def _chunks(self, root: Root, start: int, stop: int) -> AsyncGenerator[tuple[BlockRef, int]]:
        """Yield the chunks that overlap a range, in order, and where each begins."""
        walk = TreeWalk(root, start=start, stop=stop, shape=self._shape)
        while (wanted := walk.next()) is not None:
            if isinstance(wanted, WantedPage):
                walk.feed(await self._pages.open_inner(wanted.entry))
            else:
                yield wanted.entry, wanted.offset


async def open_part(workers: Workers, lane: Lane, make: Callable[[], PartFile]) -> PartFile:
    """Open a partial download by calling `make` in a worker thread.

    If the caller is cancelled meanwhile, the file is closed again, which frees its lock.
    """
    opening = start_task(workers.run(lane, make))
    try:
        await wait_uncancelled(opening)
    except asyncio.CancelledError:
        if opening.exception() is None:
            opening.result().close()
        raise
    return opening.result()


class _Flusher:
    """Flushes a file to the disk while it is being downloaded, so that little is left to sync at the end."""

    def __init__(self, part: PartFile, workers: Workers, tasks: TaskGroup) -> None:
        self._part = part
        self._workers = workers
        self._tasks = tasks
        self._flushed = part.size
        self._flushing: asyncio.Task[None] | None = None

    def following(self, progress: Progress) -> Progress:
        """Return a progress callback that also starts a flush after each `FLUSH_SIZE` bytes."""

        def follow(size: int) -> None:
            progress(size)
            grown = self._part.size
            if grown - self._flushed >= FLUSH_SIZE and (self._flushing is None or self._flushing.done()):
                self._flushed = grown
                flush = self._workers.run(Lane.DISK, self._part.flush)
                self._flushing = self._tasks.create_task(flush)

        return follow


def check_root(root: Root, version: VersionEntry) -> None:
    """Raise `IntegrityError` unless the kind, size and digest in a file's root block match its catalog entry."""
    same = (root.kind, root.size) == (version.kind, version.size)
    if not same or (root.kind is Kind.FILE and root.digest != version.digest):
        raise IntegrityError("The catalog and the stored file contradict each other.", "Put the file again.")


def check_digest(root: Root, digest: blake3) -> None:
    """Raise `IntegrityError` unless this is the digest of all bytes of a file."""
    if digest.digest() != root.digest:
        raise IntegrityError("The file does not match its digest.", "Ask the person who gave you the cap.")


def check_is_file(root: Root, hint: Hint) -> None:
    """Raise `RefusedError` for a link or a folder."""
    if root.kind is not Kind.FILE:
        raise RefusedError(f"{root.name} is a {root.kind.name.lower()}, not a file.", hint)


def _is_kept(part: PartFile, entry: BlockRef, offset: int, buffer: memoryview, digest: blake3) -> bool:
    plain = buffer[: entry.length]
    if part.read_into(plain, offset) != entry.length or not is_chunk(entry, plain):
        return False
    digest.update(plain)
    return True
