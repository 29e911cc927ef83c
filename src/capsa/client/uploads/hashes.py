"""Compute the BLAKE3 hash of a multipart upload's file, which must process the parts in order.

A host hashes ahead while parts arrive, so that completion is fast. That progress is only a cache in memory.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Sequence
from typing import Final

from blake3 import blake3

from capsa.client.encode.intake import Content, Observer
from capsa.client.files.media import HEAD_SIZE
from capsa.client.link import ControlClient
from capsa.client.uploads.blocks import download_absent, fetch_blocks, fetch_records, find_absent
from capsa.core.batches import BATCH_MAX, batched
from capsa.core.encryption import padme
from capsa.core.files.chunks import open_chunk
from capsa.core.files.pages import CHUNK_SIZE, INLINE_SIZE_MAX, BlockRef
from capsa.core.ids import Buffer, ClaimId
from capsa.core.uploads import Part, PartContent
from capsa.runtime import Lane, Workers

HASHES_MAX: Final = 1024
"""The number of uploads whose running hashes a host remembers. Each takes a few kilobytes."""


class RunningHash:
    """The hash of an upload's first parts. Hold `turn` while using it."""

    def __init__(self) -> None:
        self.turn = asyncio.Lock()
        self._start_again()

    def _start_again(self) -> None:
        self.parts = 0
        """The number of parts that were hashed."""
        self._hasher = blake3()
        self._records = blake3()
        """The hash of the ids of these parts' records, which reveals whether a part was replaced later."""
        self._head = b""

    async def add_if_local(self, link: ControlClient, workers: Workers, part: Part) -> bool:
        """Hash the next part if the local node has all its chunks; return whether it has."""
        [content] = await fetch_records(link, PartContent, [part.record])
        if await find_absent(link, content.chunks):
            return False
        await self._add(link, workers, part, content)
        return True

    async def finish(self, link: ControlClient, workers: Workers, claim: ClaimId, parts: Sequence[Part]) -> Content:
        """Return the content of the file that consists of these parts. The local node then has all its chunks."""
        contents = await fetch_records(link, PartContent, [part.record for part in parts])
        chunks = [chunk for content in contents for chunk in content.chunks]
        if sum(chunk.length for chunk in chunks) <= INLINE_SIZE_MAX:
            inline = bytearray()
            await _read_back(link, workers, chunks, inline.extend)
            return Content(bytes(inline))
        await download_absent(link, claim, chunks)
        # If a part that was already hashed has been replaced or left out, hashing starts again.
        if self._records.digest() != blake3(b"".join(part.record.id for part in parts[: self.parts])).digest():
            self._start_again()
        for part, content in zip(parts[self.parts :], contents[self.parts :], strict=True):
            await self._add(link, workers, part, content)
        return Content(chunks=chunks, digest=self._hasher.digest(), head=self._head)

    async def _add(self, link: ControlClient, workers: Workers, part: Part, content: PartContent) -> None:
        # Work on copies, so that a failure in the middle of a part does not corrupt the running hash.
        hasher, head = self._hasher.copy(), self._head

        def take(plain: Buffer) -> None:
            nonlocal head
            hasher.update(plain)
            head = head or bytes(plain[:HEAD_SIZE])

        await _read_back(link, workers, content.chunks, take)
        self._hasher = hasher
        self._head = head
        self._records.update(part.record.id)
        self.parts += 1


class RunningHashes:
    """The running hashes of the uploads that this host has worked on most recently, by their claim ids."""

    def __init__(self) -> None:
        self._hashes: OrderedDict[ClaimId, RunningHash] = OrderedDict()

    def of(self, claim: ClaimId) -> RunningHash:
        """Return an upload's running hash, which is new if the upload is unknown or was evicted."""
        running = self._hashes.setdefault(claim, RunningHash())
        self._hashes.move_to_end(claim)
        if len(self._hashes) > HASHES_MAX:
            self._hashes.popitem(last=False)
        return running

    def claims(self) -> list[ClaimId]:
        return list(self._hashes)

    def drop(self, claim: ClaimId) -> None:
        self._hashes.pop(claim, None)


async def _read_back(link: ControlClient, workers: Workers, chunks: Sequence[BlockRef], take: Observer) -> None:
    buffer = memoryview(bytearray(padme(CHUNK_SIZE)))

    def open_all(some: Sequence[BlockRef], blocks: Sequence[Buffer]) -> None:
        for chunk, block in zip(some, blocks, strict=True):
            take(open_chunk(chunk, block, buffer))

    for some in batched(chunks, BATCH_MAX):
        await workers.run(Lane.CARE, open_all, some, await fetch_blocks(link, some))
