"""Encrypt a stream of bytes as it arrives in the event loop, and store it on the local node as a new file version.

No thread waits for a sender. All senders share one pool of buffers, and only a slow sender gets buffers of its own.
A file that is shorter than a chunk stays in memory, and travels with its group commit.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, field
from typing import Final, Self, TypeAlias

from blake3 import blake3
from msgspec import Struct

from capsa.client.claim.signer import Block, OpenClaim
from capsa.client.commit.budgets import memory_budget
from capsa.client.commit.changes import NewVersion
from capsa.client.commit.writer import Catalog
from capsa.client.encode.pace import HEAD_SIZE_MAX, PaceWatch
from capsa.client.encode.sealer import Chunk, SealedFile, seal_chunk
from capsa.client.encode.upload import BUFFERS, Buffers, Upload
from capsa.client.files.media import HEAD_SIZE, media_type_of
from capsa.core.batches import BATCH_MAX
from capsa.core.control.commands import Route
from capsa.core.encryption import sealed_size
from capsa.core.files.names import last_part
from capsa.core.files.pages import MEDIA_TYPE_FOLDER, BlockRef, Root, Shape, name_on_page
from capsa.core.files.tree import Metadata, SealedPage, TreeBuilder, folder_root, inline_root, seal_page
from capsa.core.ids import Buffer, ClaimId
from capsa.runtime import Lane, Workers

PLAIN_BUFFERS: Final = 24
"""The number of plaintext chunk buffers that all concurrent uploads share. Further uploads wait for a buffer."""
FILE_MODE: Final = 0o644
FOLDER_MODE: Final = 0o755

Observer: TypeAlias = Callable[[Buffer], object]
"""A callback that gets all bytes of an upload in order, possibly in a worker thread, to compute checksums."""


@dataclass(frozen=True, slots=True)
class Destination:
    """The path, claim and storage options of a new file version."""

    path: str
    claim: ClaimId
    copies: int
    secret: bytes = field(repr=False)
    """The secret from which encryption keys are derived: the owner's convergence secret, unless the file is private."""
    retain_until: int = 0


class Content(Struct, frozen=True):
    """The received content of a file."""

    inline: bytes = b""
    """The whole content of a small file."""
    chunks: Sequence[BlockRef] = ()
    """The chunks of a large file. Those that are not in `unsent` are on the local node already."""
    digest: bytes = b""
    """The BLAKE3 hash of a large file."""
    head: bytes = b""
    """The first bytes of the file, from which its media type is detected."""
    unsent: Sequence[Block] = ()
    """The encrypted chunks that are still in memory."""

    @property
    def size(self) -> int:
        return len(self.inline) + sum(chunk.length for chunk in self.chunks)


class IntakeBuffers:
    """The buffer pools and other state that all concurrent uploads of one process share."""

    def __init__(self, shape: Shape) -> None:
        self.shape = shape
        self.plain = Buffers(PLAIN_BUFFERS, shape.chunk_size)
        self.sealed = Buffers(BUFFERS, sealed_size(shape.chunk_size))
        self.unsent = memory_budget()
        self.senders = 0
        self.slow_senders = 0
        """The number of those `senders` that did not keep pace when they last filled a buffer."""
        self._last_ns = 0

    def unique_time(self, now: float) -> int:
        """Convert a Unix time to nanoseconds, adjusted so that consecutive calls never return the same value.

        Labels are attached to a file's root page, so two uploads of the same content must get different root pages.
        """
        wanted = int(now * 1e9)
        self._last_ns = self._last_ns + 1 if 0 <= self._last_ns - wanted < 10**9 else wanted
        return self._last_ns


class _BorrowedBuffers:
    """Buffers borrowed from a pool.

    If their sender is slow, they do not count against the pool until they are full, and `note_slow` is called.
    """

    def __init__(self, pool: Buffers, buffers: Sequence[bytearray], note_slow: Callable[[bool], None]) -> None:
        self._pool = pool
        self._note_slow = note_slow
        self._is_counted = True
        self.buffers = buffers
        self.pace = PaceWatch(self._lapse)

    def _lapse(self) -> None:
        self._is_counted = False
        self._pool.give(self.buffers, reusable=False)
        self._note_slow(True)

    async def note_filled(self) -> None:
        """Stop watching the sender, and wait until the buffers count against the pool."""
        self.pace.stop()
        if self._is_counted:
            self._note_slow(False)
        else:
            await self._pool.adopt(len(self.buffers))
            self._is_counted = True

    def end(self, sending: asyncio.Task[None] | None = None) -> None:
        """Return the buffers to the pool, at most once. They are reused only if the task `sending` has succeeded."""
        self.pace.stop()
        if self._is_counted:
            is_done = sending is not None and not sending.cancelled() and sending.exception() is None
            self._pool.give(self.buffers, reusable=is_done)
        self._is_counted = False
        self.buffers = ()


class Intake:
    """Receives, encrypts and stores the bytes of one uploaded file, or of one part of a multipart upload.

    A caller of `take` uses it as a context manager until the file is committed, because it holds a share of the memory.
    """

    def __init__(self, catalog: Catalog, destination: Destination, room: IntakeBuffers, workers: Workers) -> None:
        self._link = catalog.recorder.link
        self._signer = catalog.recorder.signer
        self._journal = catalog.journal
        self._workers = workers
        self._room = room
        self._to = destination
        self._rest = memoryview(b"")
        self._is_slow = False
        self._unsent: list[Block] = []
        self._held = 0
        """The bytes of the shared memory budget that the unsent chunks occupy."""
        self.is_open = False
        """Whether this upload has been registered, by its claim id, in the node's journal of unfinished puts."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        if self._held:
            self._room.unsent.leave(self._held)
        self._unsent, self._held = [], 0

    async def take(self, pieces: AsyncIterator[Buffer], observe: Observer) -> Content:
        """Receive a whole file from `pieces`.

        A large file's chunks are stored on the local node, but not yet claimed. A single chunk stays in memory.

        Errors of `pieces` are raised.
        """
        first = bytearray()
        async for piece in pieces:
            if len(first) + len(piece) > self._room.shape.inline_max:
                break
            first += piece
        else:
            observe(first)
            return Content(bytes(first))
        # Avoid a copy where possible, because many uploads may hold these bytes while they wait for a buffer.
        self._rest = memoryview(first + piece if first else piece)
        digest, head = blake3(), bytes(self._rest[:HEAD_SIZE])
        del first, piece
        chunks = await self._take(pieces, lambda data: (digest.update(data), observe(data)), is_file=True)
        return Content(chunks=chunks, digest=digest.digest(), head=head, unsent=self._unsent)

    async def open(self) -> None:
        """Record the upload's claim in the journal of unfinished puts, unless it is recorded already."""
        if not self.is_open:
            await self._journal.note_open([self._to.claim])
            self.is_open = True

    async def give_up(self) -> None:
        """Abandon the upload, and have the local node free its blocks."""
        if self.is_open:
            await self._signer.give_up([self._to.claim])

    async def take_part(self, pieces: AsyncIterator[Buffer], observe: Observer, route: Route) -> list[BlockRef]:
        """Store a stream on the local node as encrypted chunks, however short it is, and return references to them."""
        return await self._take(pieces, observe, is_file=False, route=route)

    async def _take(
        self, pieces: AsyncIterator[Buffer], observe: Observer, *, is_file: bool, route: Route = Route.HOME
    ) -> list[BlockRef]:
        await self._receive_head(pieces)
        refs, to, room = list[BlockRef](), self._to, self._room
        upload = Upload(self._link, self._signer, OpenClaim(to.claim, to.copies), part_blocks=sys.maxsize, route=route)
        sending: asyncio.Task[None] | None = None
        room.senders += 1
        try:
            async with upload:
                while await self._has_more(pieces):
                    # Slow senders do not make the messages of a fast sender smaller.
                    rivals = room.senders if self._is_slow else room.senders - room.slow_senders
                    count = 1 if BATCH_MAX * rivals > PLAIN_BUFFERS else upload.per_message
                    loan = _BorrowedBuffers(room.plain, await room.plain.take(count), self._note_slow)
                    try:
                        chunks = [await self._fill(memoryview(buffer), pieces, loan.pace) for buffer in loan.buffers]
                        await loan.note_filled()
                        if sending is not None:
                            await sending
                        # A longer file is sent to its end, so that the connection to the holders is never idle.
                        is_kept = is_file and sending is None and chunks[-1].length < len(chunks[-1].buffer)
                        if is_file and not is_kept:
                            await self.open()
                    except BaseException:
                        loan.end()
                        raise
                    chunks = [one for one in chunks if one.length]
                    sending = upload.start(
                        self._keep(chunks, observe, refs) if is_kept else self._send(chunks, observe, upload, refs)
                    )
                    sending.add_done_callback(loan.end)
                    # The sender may pause now, and must not keep these buffers from being freed.
                    del chunks
        except BaseException:
            room.plain.free_unused()
            room.sealed.free_unused()
            raise
        finally:
            self._note_slow(False)
            room.senders -= 1
            # A failed task refers to its error, whose traceback refers to this frame.
            sending = None
        return refs

    def _note_slow(self, is_slow: bool) -> None:
        self._room.slow_senders += is_slow - self._is_slow
        self._is_slow = is_slow

    async def _receive_head(self, pieces: AsyncIterator[Buffer]) -> None:
        """Collect the first bytes in a growing buffer, so that an upload that soon hangs or breaks needs no other."""
        if await self._has_more(pieces) and len(self._rest) < HEAD_SIZE_MAX // 2:
            head = bytearray(self._rest)
            self._rest = memoryview(b"")
            while len(head) < HEAD_SIZE_MAX and (piece := await anext(pieces, None)) is not None:
                head += piece
            self._rest = memoryview(head)

    async def _has_more(self, pieces: AsyncIterator[Buffer]) -> bool:
        while not self._rest:
            if (piece := await anext(pieces, None)) is None:
                return False
            self._rest = memoryview(piece)
        return True

    async def _fill(self, buffer: memoryview, pieces: AsyncIterator[Buffer], pace: PaceWatch) -> Chunk:
        filled = 0
        while filled < len(buffer) and await self._has_more(pieces):
            taken, self._rest = self._rest[: len(buffer) - filled], self._rest[len(buffer) - filled :]
            buffer[filled : filled + len(taken)] = taken
            filled += len(taken)
            pace.note_received(len(taken))
        return Chunk(buffer, filled)

    async def _keep(self, chunks: Sequence[Chunk], observe: Observer, refs: list[BlockRef]) -> None:
        """Encrypt a whole file, once the memory budget has space for it."""

        def seal() -> list[tuple[Block, BlockRef]]:
            for chunk in chunks:
                observe(chunk.buffer[: chunk.length])
            return [seal_chunk(chunk, bytearray(sealed_size(chunk.length)), self._to.secret) for chunk in chunks]

        size = sum(sealed_size(chunk.length) for chunk in chunks)
        await self._room.unsent.enter(size)
        self._held = size
        for block, ref in await self._workers.run(Lane.SEAL, seal):
            self._unsent.append(block)
            refs.append(ref)

    async def _send(self, chunks: Sequence[Chunk], observe: Observer, upload: Upload, refs: list[BlockRef]) -> None:
        def add_up() -> None:
            for chunk in chunks:
                observe(chunk.buffer[: chunk.length])

        def seal(chunks: Sequence[Chunk], buffers: Sequence[bytearray]) -> tuple[list[Block], list[BlockRef]]:
            sealed = [seal_chunk(chunk, buffer, self._to.secret) for chunk, buffer in zip(chunks, buffers, strict=True)]
            return [block for block, _ in sealed], [ref for _, ref in sealed]

        await self._workers.run(Lane.SEAL, add_up)
        refs += await upload.seal_and_add(chunks, seal, self._room.sealed, self._workers)

    # --- making the new version

    def folder(self, mtime_ns: int) -> NewVersion:
        """Return a new version for an empty folder, ready to be committed."""
        metadata = Metadata(name_on_page(last_part(self._to.path)), MEDIA_TYPE_FOLDER, mtime_ns, FOLDER_MODE)
        return self._arrival(folder_root(metadata, self._room.shape))

    async def file(self, content: Content, mtime_ns: int) -> NewVersion:
        """Return a new file version with the received content, ready to be committed."""
        shape, to = self._room.shape, self._to
        metadata = metadata_of_upload(to.path, content.head or content.inline, mtime_ns)
        if not content.chunks:
            return self._arrival(inline_root(metadata, content.inline, shape))
        if len(content.unsent) < len(content.chunks):
            await self.open()
        if len(content.chunks) < shape.fanout:
            root, pages = self._tree(content, metadata)
        else:
            root, pages = await self._workers.run(Lane.CIPHER, self._tree, content, metadata)
        claim = OpenClaim(to.claim, to.copies, to.retain_until)
        claim.unsigned += [(chunk.id, sealed_size(chunk.length)) for chunk in content.chunks]
        claim.unsigned += [Block.of(page).sized for page in pages]
        arrival = self._arrival(root, claim, len(content.chunks) + len(pages))
        arrival.unsent = [*content.unsent, *map(Block.of, pages), *arrival.unsent]
        arrival.is_upload = True
        return arrival

    def _tree(self, content: Content, metadata: Metadata) -> tuple[Root, list[SealedPage]]:
        tree = TreeBuilder(self._to.secret, shape=self._room.shape)
        pages = [page for chunk in content.chunks for page in tree.add(chunk)]
        root, rest = tree.finish(metadata, content.digest)
        return root, pages + rest

    def _arrival(self, root: Root, claim: OpenClaim | None = None, blocks_below: int = 0) -> NewVersion:
        page, to = seal_page(self._to.secret, root), self._to
        claim = claim or OpenClaim(to.claim, to.copies, to.retain_until)
        claim.unsigned.append((block := Block.of(page)).sized)
        entry = SealedFile.of(root, page).entry(to.path, claim, blocks=blocks_below + 1)
        return NewVersion(entry, claim, unsent=[block], is_open=self.is_open)


def metadata_of_upload(path: str, head: bytes, mtime_ns: int) -> Metadata:
    """Return the metadata for the root page of a file that a program writes. `head` is the file's first bytes."""
    name = last_part(path)
    return Metadata(name_on_page(name), media_type_of(name, head), mtime_ns, FILE_MODE)
