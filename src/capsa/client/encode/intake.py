"""Encrypt bytes as they arrive in the event loop, send them to the home, and make a new version of them.

No thread waits for a sender, and all senders share one set of buffers: only a slow one gets buffers of its own.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, field
from typing import Final, TypeAlias

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.client.claim.signer import Block, OpenClaim, keep_small
from capsa.client.commit.changes import Arrival
from capsa.client.commit.holders import stage_on_target
from capsa.client.commit.writer import Catalog
from capsa.client.encode.sealer import Chunk, SealedFile, seal_chunk
from capsa.client.encode.upload import BUFFERS, Buffers, Upload
from capsa.client.files.media import HEAD_SIZE, media_type_of
from capsa.core.batches import BATCH_MAX
from capsa.core.claims import PART_BLOCKS_MAX
from capsa.core.encryption import sealed_size
from capsa.core.files.names import last_part
from capsa.core.files.pages import MEDIA_TYPE_FOLDER, BlockRef, Root, Shape, name_on_page
from capsa.core.files.tree import Metadata, SealedPage, TreeBuilder, folder_root, inline_root, seal_page
from capsa.core.ids import Buffer, ClaimId
from capsa.runtime import Lane, Workers

PLAIN_BUFFERS: Final = 24
"""Chunks that are being filled or encrypted, of all senders together. Further senders wait, in turn."""
LOAN_SECONDS: Final = 3.0
"""A sender that needs longer to fill its buffers keeps them, and the others get new ones."""
FILE_MODE: Final = 0o644
FOLDER_MODE: Final = 0o755

Observer: TypeAlias = Callable[[Buffer], object]
"""Sees all bytes in order, maybe on a thread: it computes sums."""


@dataclass(frozen=True, slots=True)
class Destination:
    """Where and how a new version is stored, under which `claim`; its `secret` is the owner's, unless it is private."""

    key: str
    claim: ClaimId
    copies: int
    secret: bytes = field(repr=False)
    retain_until: int = 0


class Content(Struct, frozen=True):
    """The bytes of a file: all of them `inline`, or its `chunks`, which are at home; and their BLAKE3."""

    inline: bytes = b""
    chunks: Sequence[BlockRef] = ()
    digest: bytes = b""
    head: bytes = b""
    """The first bytes, which tell its type."""

    @property
    def size(self) -> int:
        return len(self.inline) + sum(chunk.length for chunk in self.chunks)


class IntakeRoom:
    """What all senders of one program share."""

    def __init__(self, shape: Shape) -> None:
        self.shape = shape
        self.plain = Buffers(PLAIN_BUFFERS, shape.chunk_size)
        self.sealed = Buffers(BUFFERS, sealed_size(shape.chunk_size))
        self.senders = 0
        self._last_ns = 0

    def unique_time(self, now: float) -> int:
        """Return about this Unix time in nanoseconds, never the same twice in a row: labels belong to a root page."""
        wanted = int(now * 1e9)
        self._last_ns = self._last_ns + 1 if 0 <= self._last_ns - wanted < 10**9 else wanted
        return self._last_ns


class _Loan:
    """Buffers that count against a pool until they are given back, or for `LOAN_SECONDS` while they are filled."""

    def __init__(self, pool: Buffers, buffers: Sequence[bytearray]) -> None:
        self._pool = pool
        self._buffers = buffers
        self.filling = asyncio.get_running_loop().call_later(LOAN_SECONDS, self.end)

    def end(self, sending: asyncio.Task[None] | None = None) -> None:
        """Give them back, once; they are used again only after a `sending` that went well."""
        self.filling.cancel()
        if self._buffers:
            is_done = sending is not None and not sending.cancelled() and sending.exception() is None
            self._pool.give(self._buffers, reusable=is_done)
            self._buffers = ()


class Intake:
    """Takes in the bytes of one file, or of one part of it."""

    def __init__(self, catalog: Catalog, destination: Destination, room: IntakeRoom, workers: Workers) -> None:
        self._link = catalog.recorder.link
        self._signer = catalog.recorder.signer
        self._journal = catalog.journal
        self._workers = workers
        self._room = room
        self._to = destination
        self._rest = memoryview(b"")
        self.is_open = False
        """Whether the claim is noted in the home's journal."""

    async def take(self, pieces: AsyncIterator[Buffer], observe: Observer) -> Content:
        """Take a whole file; the blocks of a large one are pending under the claim. Raises what `pieces` raises."""
        first = bytearray()
        async for piece in pieces:
            if len(first) + len(piece) > self._room.shape.inline_max:
                break
            first += piece
        else:
            observe(first)
            return Content(bytes(first))
        await self.open()
        self._rest = memoryview(first + piece if first else piece)  # many may wait with it: no needless copy
        digest, head = blake3(), bytes(self._rest[:HEAD_SIZE])
        del first, piece
        chunks = await self.take_part(pieces, lambda data: (digest.update(data), observe(data)))
        return Content(chunks=chunks, digest=digest.digest(), head=head)

    async def open(self) -> None:
        """Note the claim in the home's journal, unless that was done."""
        if not self.is_open:
            await self._journal.note_open([self._to.claim])
            self.is_open = True

    async def give_up(self) -> None:
        """Have the home free what was taken, if it is not to be recorded."""
        if self.is_open:
            await self._signer.give_up([self._to.claim])

    async def take_part(self, pieces: AsyncIterator[Buffer], observe: Observer) -> list[BlockRef]:
        """Take bytes in chunks of their own, however few they are; they are at home when this returns."""
        refs, to, room = list[BlockRef](), self._to, self._room
        upload = Upload(self._link, self._signer, OpenClaim(to.claim, to.copies), part_blocks=sys.maxsize)
        sending: asyncio.Task[None] | None = None
        room.senders += 1
        try:
            async with upload:
                while await self._has_more(pieces):
                    is_crowded = BATCH_MAX * room.senders > PLAIN_BUFFERS
                    buffers = await room.plain.take(1 if is_crowded else upload.per_message)
                    loan = _Loan(room.plain, buffers)
                    try:
                        chunks = [await self._fill(memoryview(buffer), pieces) for buffer in buffers]
                        loan.filling.cancel()
                        if sending is not None:
                            await sending
                    except BaseException:
                        loan.end()
                        raise
                    sending = upload.start(self._send([one for one in chunks if one.length], observe, upload, refs))
                    sending.add_done_callback(loan.end)
        finally:
            room.senders -= 1
        return refs

    async def _has_more(self, pieces: AsyncIterator[Buffer]) -> bool:
        while not self._rest:
            if (piece := await anext(pieces, None)) is None:
                return False
            self._rest = memoryview(piece)
        return True

    async def _fill(self, buffer: memoryview, pieces: AsyncIterator[Buffer]) -> Chunk:
        filled = 0
        while filled < len(buffer) and await self._has_more(pieces):
            taken, self._rest = self._rest[: len(buffer) - filled], self._rest[len(buffer) - filled :]
            buffer[filled : filled + len(taken)] = taken
            filled += len(taken)
        return Chunk(buffer, filled)

    async def _send(self, chunks: Sequence[Chunk], observe: Observer, upload: Upload, refs: list[BlockRef]) -> None:
        def add_up() -> None:
            for chunk in chunks:
                observe(chunk.buffer[: chunk.length])

        def seal(chunks: Sequence[Chunk], buffers: Sequence[bytearray]) -> tuple[list[Block], list[BlockRef]]:
            sealed = [seal_chunk(chunk, buffer, self._to.secret) for chunk, buffer in zip(chunks, buffers, strict=True)]
            return [block for block, _ in sealed], [ref for _, ref in sealed]

        await self._workers.run(Lane.SEAL, add_up)
        refs += await upload.seal_and_add(chunks, seal, self._room.sealed, self._workers)

    # --- a version

    def folder(self, mtime_ns: int) -> Arrival:
        """Return an empty folder."""
        metadata = Metadata(name_on_page(last_part(self._to.key)), MEDIA_TYPE_FOLDER, mtime_ns, FOLDER_MODE)
        return self._arrival(folder_root(metadata, self._room.shape))

    async def file(self, content: Content, mtime_ns: int) -> Arrival:
        """Return a file with this content; `NoHolderError` if it wants copies, and no holder takes its chunks.

        The blocks of a very large one are claimed.
        """
        name, shape, to = last_part(self._to.key), self._room.shape, self._to
        media_type = media_type_of(name, content.head or content.inline)
        metadata = Metadata(name_on_page(name), media_type, mtime_ns, FILE_MODE)
        if not content.chunks:
            return self._arrival(inline_root(metadata, content.inline, shape))
        await self.open()
        root, pages = await self._workers.run(Lane.CIPHER, self._tree, content, metadata)
        claim = OpenClaim(to.claim, to.copies, to.retain_until)
        claim.unsigned += [(chunk.id, sealed_size(chunk.length)) for chunk in content.chunks]
        claim.unsigned += [Block.of(page).sized for page in pages]
        arrival = self._arrival(root, claim, len(content.chunks) + len(pages))
        assert arrival.root is not None
        await keep_small(self._link, to.claim, to.copies, [*map(Block.of, pages), arrival.root])
        if not await self._signer.stage([claim]):
            await stage_on_target(self._link, to.key, claim)
        if len(claim.unsigned) >= PART_BLOCKS_MAX:  # now, so that the writes of others do not wait for it
            await self._signer.commit_all([claim])
        return replace(arrival, root=None)

    def _tree(self, content: Content, metadata: Metadata) -> tuple[Root, list[SealedPage]]:
        tree = TreeBuilder(self._to.secret, shape=self._room.shape)
        pages = [page for chunk in content.chunks for page in tree.add(chunk)]
        root, rest = tree.finish(metadata, content.digest)
        return root, pages + rest

    def _arrival(self, root: Root, claim: OpenClaim | None = None, blocks_below: int = 0) -> Arrival:
        page, to = seal_page(self._to.secret, root), self._to
        claim = claim or OpenClaim(to.claim, to.copies, to.retain_until)
        claim.unsigned.append((block := Block.of(page)).sized)
        entry = SealedFile.of(root, page).entry(to.key, claim, blocks=blocks_below + 1)
        return Arrival(entry, claim, root=block, is_open=self.is_open)
