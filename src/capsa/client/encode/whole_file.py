"""Encode one file that is in memory, and leave its blocks there until its group commit sends them.

The file is compressed, deduplicated and packed by the rules of `capsa.client.encode.pack_rules`. It gets packs of its
own, so that removing it frees its space.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property

from blake3 import blake3

from capsa.client.catalog.contents import CatalogView
from capsa.client.claim.signer import Block, OpenClaim
from capsa.client.commit.changes import NewVersion
from capsa.client.commit.writer import Catalog
from capsa.client.encode.compression import ParallelCompressor
from capsa.client.encode.intake import Content, Destination, Intake, metadata_of_upload
from capsa.client.encode.outbox import Outbox
from capsa.client.encode.pack_rules import (
    NamedChunk,
    add_chunks,
    is_worth_chunking,
    medium_size_max,
    name_chunk,
    similar_packed_files,
)
from capsa.client.encode.piece_index import PieceIndex, Row
from capsa.client.encode.sealer import Chunk, SealedFile, seal_chunk
from capsa.client.encode.shared_writes import SharedWrites
from capsa.client.files.media import HEAD_SIZE
from capsa.core.catalog.entries import Packing, VersionEntry
from capsa.core.catalog.notes import with_packing
from capsa.core.compression import Compressor
from capsa.core.encryption import padme, sealed_size
from capsa.core.files.chunker import Chunker
from capsa.core.files.packer import PackedTree, Packer, Piece
from capsa.core.files.pages import Kind, Shape
from capsa.core.files.tree import Metadata
from capsa.core.keys import ENTROPY_SIZE
from capsa.errors import CapsaError
from capsa.runtime import Entropy, Lane, Workers, flat_task_group
from capsa.suppression import suppress_and_log


class WholeFile:
    """Turns the bytes of one file into a new version whose blocks are unsent. Call `note_committed` afterwards."""

    def __init__(
        self,
        catalog: Catalog,
        intake: Intake,
        to: Destination,
        shared: SharedWrites,
        *,
        workers: Workers,
        entropy: Entropy,
        shape: Shape,
    ) -> None:
        self._recorder = catalog.recorder
        self._intake = intake
        self._to = to
        self._shared = shared
        self._workers = workers
        self._entropy = entropy
        self._shape = shape
        self._compressor = shared.compressor = shared.compressor or ParallelCompressor(workers)
        self._rows: list[Row] = []

    @cached_property
    def _index(self) -> PieceIndex:
        recorder = self._recorder
        return PieceIndex(recorder.link, recorder.owner, self._entropy, self._shape, self._shared.index_lookups)

    async def encode(
        self, data: bytes, mtime_ns: int, contents: CatalogView, before: VersionEntry | None
    ) -> NewVersion:
        """Return the new version of a file that is too large for its root page. `before` is its previous version."""
        metadata = metadata_of_upload(self._to.path, data[:HEAD_SIZE], mtime_ns)
        if await self._should_pack(data, metadata):
            await self._index_other_computers(contents)
            if (packed := await self._pack(data, metadata, before)) is not None:
                return packed
        content = await self._workers.run(Lane.CIPHER, self._seal, data)
        return await self._intake.file(content, mtime_ns)

    async def note_committed(self) -> None:
        """Add the file's chunks to the deduplication index, in one request with those of the whole group."""
        if self._rows:
            with suppress_and_log(CapsaError, reason="The file is stored, and the index only gives hints."):
                await self._shared.index_updates.call(self._index.note, self._rows)

    # --- in blocks of its own

    def _seal(self, data: bytes) -> Content:
        if len(data) <= self._shape.inline_max:
            return Content(data)
        blocks, refs, size = [], [], self._shape.chunk_size
        padded = memoryview(bytearray(min(size, padme(len(data)))))
        for start in range(0, len(data), size):
            plain = memoryview(data)[start : start + size]
            padded[: len(plain)] = plain
            block, ref = seal_chunk(Chunk(padded, len(plain)), bytearray(sealed_size(len(plain))), self._to.secret)
            blocks.append(block)
            refs.append(ref)
        return Content(chunks=refs, digest=blake3(data).digest(), head=data[:HEAD_SIZE], unsent=blocks)

    # --- in packs

    async def _should_pack(self, data: bytes, metadata: Metadata) -> bool:
        is_private = self._to.secret != self._recorder.owner.keys.convergence
        head = memoryview(data)[: self._shape.chunk_size]
        if is_private or not is_worth_chunking(metadata.media_type, head, self._shape, Compressor()):
            return False
        return await self._shared.format_checks.call(lambda _: self._recorder.may_pack())

    async def _index_other_computers(self, contents: CatalogView) -> None:
        """Add the files that the owner's other computers have stored since the last time to the index."""
        device = self._recorder.owner.device
        roots = frozenset(root.id for other, root in contents.roots.items() if root is not None and other != device)
        if roots != self._shared.indexed_roots:
            self._shared.indexed_roots = roots
            await self._index.learn(contents)

    async def _pack(self, data: bytes, metadata: Metadata, before: VersionEntry | None) -> NewVersion | None:
        """Pack the file; return None if it seems to be stored unpacked already, and can share those blocks."""
        # Hashing a medium file takes less time than the handover to a thread.
        is_medium = len(data) <= medium_size_max(self._shape)
        digest, chunks = self._cut(data) if is_medium else await self._workers.run(Lane.CIPHER, self._cut, data)
        names = [name for _, _, name in chunks]
        similar = self._index.similarity_names(self._to.path, len(data), metadata.mtime_ns)
        found = await self._index.find([*similar, *names])
        if (caps := similar_packed_files(before, [found[name] for name in similar if name in found])) is None:
            return None
        if await self._index.learn_chunks(caps):
            found = await self._index.find(names)
        known = await self._keep_usable({name: found[name] for name in names if name in found})
        seed = self._entropy.take(ENTROPY_SIZE)
        return await self._workers.run(Lane.PARALLEL, self._fill_packs, chunks, known, metadata, digest, seed)

    def _cut(self, data: bytes) -> tuple[bytes, list[NamedChunk]]:
        """Return a file's hash and its chunks."""
        is_small = len(data) <= self._shape.inline_max
        plains = [memoryview(data)] if is_small else Chunker(self._to.secret, self._shape).cut(data, last=True)
        chunks = [name_chunk(plain, self._index) for plain in plains]
        return chunks[0][1] if len(chunks) == 1 else blake3(data).digest(), chunks

    async def _keep_usable(self, found: Mapping[bytes, Piece]) -> dict[bytes, Piece]:
        """Return those of the indexed chunks whose packs the local node has, or could get back."""
        if not found:
            return {}
        await self._intake.open()
        async with flat_task_group() as group:
            outbox = Outbox(self._recorder.link, self._index, group, spread=True)
            await outbox.secure((piece.pack.id, self._to.claim) for piece in found.values())
        return {name: piece for name, piece in found.items() if outbox.is_usable(piece.pack.id)}

    def _fill_packs(
        self, chunks: Sequence[NamedChunk], known: Mapping[bytes, Piece], metadata: Metadata, digest: bytes, seed: bytes
    ) -> NewVersion:
        """Compress and encrypt the chunks that are not `known`, and return the new version."""
        is_large = sum(len(plain) for plain, _, _ in chunks) > medium_size_max(self._shape)
        unknown = {name: plain for plain, _, name in chunks if name not in known}
        contents = self._compressor.compress_now(unknown.values(), quickly=is_large)
        packer = Packer(self._to.secret, seed, self._shape)
        tree = PackedTree(packer)
        new = add_chunks(chunks, tree, packer, dict(known), dict(zip(unknown, contents, strict=True)))
        root = tree.finish(metadata, digest)
        packer.finish()
        pieces, to = tree.take_pieces(), self._to
        packs = {piece.pack.id: piece.pack.size for piece in pieces}
        claim = OpenClaim(to.claim, to.copies, to.retain_until, [*packs.items()])
        file = SealedFile(root.cap, (), Kind.FILE, tree.size, digest, metadata.media_type, metadata.mtime_ns)
        packing = Packing(root.offset, root.stored, root.pack.size, sum(piece.stored for piece in pieces), False)
        entry = with_packing(file.entry(to.path, claim, blocks=len(packs)), packing)
        self._rows = [*new.items(), *self._index.rows_of(entry), self._index.learnt_row(root.cap)]
        return NewVersion(
            entry,
            claim,
            new_bytes=sum(piece.stored for piece in (*new.values(), *(one for one in pieces if not one.digest))),
            unsent=[Block(pack.id, memoryview(block)) for pack, block in packer.take_sealed()],
            is_open=self._intake.is_open,
            is_upload=True,
        )
