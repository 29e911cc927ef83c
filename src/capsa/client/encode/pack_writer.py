"""Store a batch of files in packs: read them, look up what is stored already, and pack and send the rest.

One job reads and hashes a few hundred files, all cores compress their chunks, and these are encrypted into packs.
These steps take turns. Reading releases the interpreter's lock for each system call, so beside another step it would
lose most of its gain to handovers of that lock. Only large files are read while they are packed.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Final, TypeAlias

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.client.commit.recorder import Recorder
from capsa.client.encode.compression import ParallelCompressor
from capsa.client.encode.local_copy_dropper import LocalCopyDropper
from capsa.client.encode.outbox import Outbox, PackClaim
from capsa.client.encode.pack_rules import (
    NamedChunk,
    add_chunks,
    is_worth_chunking,
    medium_size_max,
    name_chunk,
    similar_packed_files,
)
from capsa.client.encode.piece_index import DEDUPLICATED_SIZE_MIN, PieceIndex, unless_hint_is_unreadable
from capsa.client.encode.sealer import SealedFile, SealOptions, SecondReading, read_small
from capsa.client.encode.sender import Draft, FileFailedError, OpenedSource, Sender, Task, in_batches
from capsa.client.files.media import HEAD_SIZE
from capsa.client.scan.jobs import Progress, PutOptions, Stored
from capsa.client.scan.sources import ResumedSource, Source
from capsa.core.catalog.entries import Packing
from capsa.core.compression import Compressor
from capsa.core.files.caps import Cap
from capsa.core.files.chunker import Chunker
from capsa.core.files.chunks import open_root
from capsa.core.files.packer import Content, PackedTree, Packer, Piece
from capsa.core.files.pages import Kind, PackedRoot, Shape
from capsa.core.files.tree import Metadata, inline_root, seal_page
from capsa.core.keys import ENTROPY_SIZE
from capsa.errors import CapsaError
from capsa.runtime import Entropy, Lane, TaskGroup, Workers, flat_task_group

_INLINE_SIZE_MAX: Final = 4096
"""The largest content, in bytes, that is stored inside a packed file's root page.

Longer content is a separate chunk, which copies of the file with other names or times can share.
"""
_READ_TOGETHER: Final = 4 * 1024 * 1024
"""The bytes of the files that one job reads."""
STREAMS_AT_ONCE: Final = 6
"""How many incompressible files are sent concurrently. Each takes up to 6 MiB of memory, and they share disk syncs."""
_HOLES_TOGETHER: Final = 128
"""The maximum number of zero chunks of a sparse file in one step. They are neither read nor chunked."""


class _SmallFile(Struct, frozen=True):
    """A small file, link or folder that was read into memory. `name` is its name in the deduplication index."""

    task: Task
    source: Source
    options: SealOptions
    metadata: Metadata
    content: Content
    name: bytes


class _MediumFile(Struct, frozen=True):
    """A file that is too large to be stored inline, but small enough to be read and chunked in one step."""

    task: Task
    opened: OpenedSource
    data: memoryview
    digest: bytes
    chunks: Sequence[NamedChunk]


class _Portion(Struct, frozen=True):
    """The next chunks of a file, with the Merkle tree and the claim to which they are added."""

    chunks: Sequence[NamedChunk]
    tree: PackedTree
    claim: PackClaim


class _PackedFile(Struct, frozen=True):
    """A file whose chunks and Merkle tree are all written into packs, though these packs may not be finished yet."""

    task: Task
    claim: PackClaim
    root: Piece
    describe: Callable[[Cap], SealedFile]


_Twin: TypeAlias = tuple[Piece, PackedRoot]


class PackWriter:
    """Stores files in packs, with compression and deduplication.

    Large incompressible files, and files that were stored unpacked before, are passed to the sender `plain`.
    """

    def __init__(
        self,
        recorder: Recorder,
        plain: Sender,
        dropper: LocalCopyDropper,
        *,
        workers: Workers,
        entropy: Entropy,
        shape: Shape,
    ) -> None:
        self.recorder = recorder
        self.plain = plain
        self.dropper = dropper
        self.workers = workers
        self.entropy = entropy
        self.shape = shape
        self.index = PieceIndex(recorder.link, recorder.owner, entropy, shape)
        self.compressor = ParallelCompressor(workers)
        self._has_learnt = False

    async def send(self, tasks: Sequence[Task], options: PutOptions, progress: Progress) -> list[Draft | Stored]:
        """Pack files and send them to the local node; return a draft to commit or an error for each, in any order."""
        if not self._has_learnt and any(one.size is None or one.size >= DEDUPLICATED_SIZE_MIN for one in tasks):
            await self.index.learn(await self.recorder.contents())
            self._has_learnt = True
        async with flat_task_group() as group:
            outbox = Outbox(self.recorder.link, self.index, group, spread=options.wait, route=options.route)
            batch = _Batch(self, outbox, options, progress)
            await batch.pack(tasks, group)
        outcomes = await batch.finish()
        if len(tasks) == 1 and isinstance(outcomes[0], Stored) and not tasks[0].opening.job.repeatable:
            # A stream cannot be read again, so no later put could reuse the blocks of this failed put.
            await self.recorder.signer.give_up([tasks[0].opening.claim])
        return outcomes


class _Batch:
    """Packs one batch of files, which share their packs."""

    def __init__(self, writer: PackWriter, outbox: Outbox, options: PutOptions, progress: Progress) -> None:
        self._writer = writer
        self._link = writer.recorder.link
        self._secret = writer.recorder.owner.keys.convergence
        self._workers = writer.workers
        self._shape = writer.shape
        self._index = writer.index
        self._outbox = outbox
        self._options = options
        self._progress = progress
        self._packers: dict[tuple[int, int, bool], Packer] = {}
        self._packed: list[_PackedFile] = []
        self._others: list[Draft | Stored] = []
        self._chunks: dict[tuple[Packer, bytes], Piece] = {}
        """The chunks of this batch's small files, by packer and content hash, for deduplication within the batch."""
        self._sampler = Compressor()
        self._sources: set[Source] = set()
        """The open files that this batch has to close. A file that a separate task streams is not included."""
        self._streams = asyncio.Semaphore(STREAMS_AT_ONCE)

    async def pack(self, tasks: Sequence[Task], group: TaskGroup) -> None:
        """Pack all files, in order, and begin to send the last packs."""
        whole_max = max(self._shape.inline_max, medium_size_max(self._shape))
        for batch in in_batches([task.size for task in tasks], whole_max, _READ_TOGETHER):
            found = await self._workers.run(Lane.SEAL, self._writer.plain.read_all, tasks[batch], self._read, whole_max)
            self._sources = {one.source for one in found if isinstance(one, OpenedSource)}
            try:
                await self._pack_small([one for one in found if isinstance(one, _SmallFile)])
                await self._pack_medium([one for one in found if isinstance(one, _MediumFile)], group)
                for task, one in zip(tasks[batch], found, strict=True):
                    if isinstance(one, CapsaError):
                        self._others.append(Stored(task.path, error=one))
                    elif isinstance(one, OpenedSource):
                        await self._pack_opened(task, one, group)
            finally:
                for source in self._sources:
                    source.close()
        for packer in self._packers.values():
            await self._workers.run(Lane.CIPHER, packer.finish)
            await self._outbox.send(packer)

    async def finish(self) -> list[Draft | Stored]:
        """Index the packed files, and return each file's draft or error.

        Call this once the local node has all packs.
        """
        drafts = [self._draft(one) for one in self._packed]
        large = [one.entry for one in drafts if one.entry.size > self._shape.inline_max]
        await self._index.note(
            row for one in large for row in (*self._index.rows_of(one), self._index.learnt_row(one.cap))
        )
        return [*drafts, *self._others]

    def _draft(self, packed: _PackedFile) -> Draft:
        task, claim, root = packed.task, packed.claim, packed.root
        packing = Packing(root.offset, root.stored, root.pack.size, claim.size, self._options.movable)
        return task.draft(packed.describe(root.cap), claim.open, claim.finish(), claim.new_bytes, packing)

    def _packer(self, task: Task, kind: Kind = Kind.FILE) -> Packer:
        """Return the packer for files with this task's number of copies and retention.

        Links and folders get separate packs, because a restore reads them last.
        """
        group = task.policy.copies, task.policy.retain_until, kind is Kind.FILE
        if group not in self._packers:
            self._packers[group] = Packer(self._secret, self._writer.entropy.take(ENTROPY_SIZE), self._shape)
        return self._packers[group]

    def _claim(self, task: Task) -> PackClaim:
        signer = self._writer.recorder.signer
        return PackClaim(signer, self._outbox, task.new_claim(), wait=self._options.wait)

    def _read(self, task: Task, opened: OpenedSource) -> _SmallFile | _MediumFile:
        data = read_small(opened.source, opened.source.size or 0)
        if len(data) <= self._shape.inline_max:
            return self._small(task, opened.source, opened.seal_options, bytes(data))
        chunks = [name_chunk(plain, self._index) for plain in self._cutter.cut(data, last=True)]
        return _MediumFile(task, opened, data, blake3(data).digest(), chunks)

    @cached_property
    def _cutter(self) -> Chunker:
        return Chunker(self._secret, self._shape)

    # --- small files

    def _small(self, task: Task, source: Source, options: SealOptions, data: bytes) -> _SmallFile:
        content = Content(source.kind, len(data), blake3(data).digest(), source.link_target, data)
        name = self._index.file_name(content.digest) if len(data) >= DEDUPLICATED_SIZE_MIN else b""
        return _SmallFile(task, source, options, options.metadata(source, data[:HEAD_SIZE]), content, name)

    async def _pack_small(self, files: Sequence[_SmallFile]) -> None:
        if not files:
            return
        known = await self._index.find(one.name for one in files if one.name)
        files = await self._reuse_unpacked_duplicates(files, known)
        twins = await self._find_duplicates(files, known)
        work = [(one, self._packer(one.task, one.content.kind), self._claim(one.task)) for one in files]
        chunks = {
            one.content.digest: one.content.inline
            for one, packer, _ in work
            if self._needs_chunk(one, twins) and (packer, one.content.digest) not in self._chunks
        }
        contents = await self._writer.compressor.compress(chunks)
        added = await self._workers.run(Lane.CIPHER, self._add_small, work, twins, contents)
        for (one, _, claim), (root, new) in zip(work, added, strict=True):
            for piece in new:
                claim.add_new(piece, one.name if piece is root else b"")
            describe = one.options.describer(one.source, one.metadata, one.content.size, one.content.digest)
            self._packed.append(_PackedFile(one.task, claim, root, describe))
        self._progress(sum(one.content.size for one in files))
        for packer in self._packers.values():
            await self._outbox.send(packer)

    async def _reuse_unpacked_duplicates(
        self, files: Sequence[_SmallFile], known: dict[bytes, Piece]
    ) -> Sequence[_SmallFile]:
        """Deduplicate the small files that are already stored as unpacked blocks, and return the other files."""
        twins: dict[str, tuple[Task, SealedFile]] = {}
        for one in files:
            if (twin := known.get(one.name)) is not None and not twin.stored:
                root = inline_root(one.metadata, one.content.inline, self._shape)
                if seal_page(self._secret, root).id == twin.pack.id:
                    twins[one.task.path] = one.task, one.options.sealed(root, [], one.source)
        for draft in await self._writer.plain.send_small(list(twins.values()), spread=False, route=self._options.route):
            self._others.append(draft)
            self._progress(draft.entry.size)
        return [one for one in files if one.task.path not in twins]

    async def _find_duplicates(self, files: Sequence[_SmallFile], known: dict[bytes, Piece]) -> dict[bytes, _Twin]:
        """Find stored packed files with the same content as these small files; return their root pages by index name.

        Only files whose packs are available on the local node are returned.
        """
        claims = {one.name: one.task.opening.claim for one in files if one.name in known and known[one.name].stored}
        await self._outbox.secure((known[name].pack.id, claim) for name, claim in claims.items())
        twins: dict[bytes, _Twin] = {}
        for name in sorted(claims, key=lambda name: known[name].pack.id):
            if self._outbox.is_usable((piece := known[name]).pack.id):
                with unless_hint_is_unreadable():
                    root = open_root(piece.cap, await self._link.fetch(piece.pack.id), self._shape)
                    if isinstance(root, PackedRoot) and self._index.file_name(root.digest) == name and not root.height:
                        twins[name] = piece, root
        await self._outbox.secure((ref.id, claims[name]) for name, (_, root) in twins.items() for ref in root.entries)
        return {
            name: twin for name, twin in twins.items() if all(self._outbox.is_usable(r.id) for r in twin[1].entries)
        }

    def _needs_chunk(self, file: _SmallFile, twins: dict[bytes, _Twin]) -> bool:
        """Whether a small file needs a new chunk: it is too long to inline, and no duplicate in `twins` has that
        chunk.
        """
        is_stored = file.name in twins and bool(twins[file.name][1].entries)
        return not is_stored and file.content.size > min(_INLINE_SIZE_MAX, self._shape.inline_max // 2)

    def _add_small(
        self,
        work: Sequence[tuple[_SmallFile, Packer, PackClaim]],
        twins: dict[bytes, _Twin],
        contents: dict[bytes, bytes],
    ) -> list[tuple[Piece, list[Piece]]]:
        """Write small files into packs, reusing stored duplicates, and add each file's blobs to its claim.

        Returns for each file the blob with the root of its Merkle tree, and the blobs that were newly written. `twins`
        has the roots of stored files with the same content. `contents` has the compressed chunks, by digest.
        """
        added = []
        for one, packer, claim in work:
            content, new = one.content, list[Piece]()
            root, twin = twins.get(one.name) or (None, None)
            chunks = [Piece.of(ref) for ref in twin.entries] if twin else []
            if root is None or twin is None or Metadata.of(twin) != one.metadata.as_stored():
                if self._needs_chunk(one, twins):
                    chunks = [self._chunk_of(content, packer, contents, new)]
                content = Content(Kind.FILE, content.size, content.digest, entries=chunks) if chunks else content
                new.append(root := packer.add_root(one.metadata, content))
            claim.add([root, *chunks])
            added.append((root, new))
        return added

    def _chunk_of(self, file: Content, packer: Packer, contents: dict[bytes, bytes], new: list[Piece]) -> Piece:
        """Return a small file's only chunk, reusing that of an equal file in the packer.

        A new chunk is added to `new`.
        """
        if (chunk := self._chunks.get((packer, file.digest))) is None:
            new.append(chunk := packer.add_content(contents[file.digest], file.size, file.digest))
            self._chunks[packer, file.digest] = chunk
        return chunk

    # --- files of a few chunks

    async def _pack_medium(self, files: Sequence[_MediumFile], group: TaskGroup) -> None:
        by_packer = defaultdict[Packer, list[_MediumFile]](list)
        for file, has_twin in zip(
            files, await self._index_similar_files([(one.task, one.opened) for one in files]), strict=True
        ):
            # Streaming a growing file would read it a second time, which is impossible because it is closed.
            if has_twin and not file.opened.source.growing:
                resumed = replace(file.opened, source=ResumedSource(file.opened.source, file.data, ended=True))
                await self._streams.acquire()
                group.create_task(self._stream(file.task, resumed, ask=True))
            else:
                by_packer[self._packer(file.task)].append(file)
        for packer, some in by_packer.items():
            portions = [_Portion(one.chunks, PackedTree(packer), self._claim(one.task)) for one in some]
            known, contents = await self._prepare(portions, packer)
            # Each root follows its own chunks, so that most files lie within one pack.
            for file, portion in zip(some, portions, strict=True):
                new = add_chunks(portion.chunks, portion.tree, packer, known, contents)
                await self._note_added(portion, new, packer)
                metadata = file.opened.seal_options.metadata(file.opened.source, bytes(file.data[:HEAD_SIZE]))
                await self._add_root(file.task, file.opened, portion, metadata, file.digest)

    # --- large files, and streams

    async def _pack_opened(self, task: Task, opened: OpenedSource, group: TaskGroup) -> None:
        source, options = opened.source, opened.seal_options
        try:
            head = await self._reading(_read, source, self._shape.chunk_size)
            resumed = OpenedSource(ResumedSource(source, head, ended=len(head) < self._shape.chunk_size), options)
            metadata = options.metadata(source, bytes(head[:HEAD_SIZE]))
            is_small = len(head) <= self._shape.inline_max and len(head) < self._shape.chunk_size
            if is_small and not source.growing and (self._options.movable or len(head) > self._shape.pack_size_min):
                await self._pack_small([self._small(task, source, options, bytes(head))])
            elif (
                (has_twin := not is_small and any(await self._index_similar_files([(task, opened)])))
                or is_small
                or not self._is_worth_chunking(source, metadata.media_type, head)
            ):
                await self._streams.acquire()
                self._sources.remove(source)
                group.create_task(self._stream(task, resumed, ask=has_twin)).add_done_callback(lambda _: source.close())
            else:
                await self._cut(task, resumed, metadata, group)
        except FileFailedError as failed:
            self._others.append(Stored(task.path, error=failed.reason))

    async def _stream(self, task: Task, opened: OpenedSource, *, ask: bool) -> None:
        try:
            self._others.append(await self._writer.plain.stream(task, opened, self._options, self._progress, ask=ask))
        finally:
            self._streams.release()

    def _is_worth_chunking(self, source: Source, media_type: str, head: memoryview) -> bool:
        return source.is_mostly_holes or is_worth_chunking(media_type, head, self._shape, self._sampler)

    def _similarity_names(self, task: Task, source: Source) -> list[bytes]:
        return [] if source.size is None else self._index.similarity_names(task.path, source.size, source.mtime_ns or 0)

    async def _index_similar_files(self, files: Sequence[tuple[Task, OpenedSource]]) -> list[bool]:
        """Load the chunks of similar stored files into the deduplication index.

        Returns for each file whether it seems to be stored already, unpacked.
        """
        named = [(task, self._similarity_names(task, opened.source)) for task, opened in files]
        known = await self._index.find(name for _, names in named for name in names)
        return [await self._learn_from(task, [known[one] for one in names if one in known]) for task, names in named]

    async def _learn_from(self, task: Task, kin: Sequence[Piece]) -> bool:
        caps = similar_packed_files(task.policy.follows, kin)
        await self._index.learn_chunks(caps or ())
        return caps is None

    async def _cut(self, task: Task, opened: OpenedSource, metadata: Metadata, group: TaskGroup) -> None:
        """Chunk and pack a large file. Each portion is packed while the next portion is read and chunked."""
        source, packer, claim = opened.source, self._packer(task), self._claim(task)
        reading, tree = (
            _ChunkReader(source, Chunker(self._secret, self._shape), self._index, self._shape),
            PackedTree(packer),
        )
        chunks = await self._reading(reading.next_chunks)
        while not reading.ended:
            adding = group.create_task(self._add_portion(_Portion(chunks, tree, claim), packer))
            try:
                chunks = await self._reading(reading.next_chunks)
            finally:
                await adding
        await self._add_portion(last := _Portion(chunks, tree, claim), packer)
        digest = reading.digest.digest()
        second = SecondReading(source, tree.size, digest) if source.growing else None
        while second is not None and await self._reading(second.step):
            pass
        await self._add_root(task, opened, last, metadata, digest)

    async def _add_root(
        self, task: Task, opened: OpenedSource, last: _Portion, metadata: Metadata, digest: bytes
    ) -> None:
        """Finish packing a file after its last chunks, by writing the root of its Merkle tree with its metadata."""
        root = last.tree.finish(metadata, digest)
        await last.claim.add_tree(last.tree, self._packer(task))
        describe = opened.seal_options.describer(opened.source, metadata, last.tree.size, digest)
        self._packed.append(_PackedFile(task, last.claim, root, describe))

    async def _prepare(
        self, portions: Sequence[_Portion], packer: Packer, *, quickly: bool = False
    ) -> tuple[dict[bytes, Piece], dict[bytes, bytes]]:
        """Deduplicate and compress chunks; return the existing pieces and the compressed new chunks, by name."""
        chunks = {name: plain for one in portions for plain, _, name in one.chunks}
        claims = {name: one.claim.open.id for one in portions for _, _, name in one.chunks}
        fresh = {name: piece for name in chunks if (piece := self._outbox.fresh.get(name)) and packer.may_name(piece)}
        found = await self._index.find(name for name in chunks if name not in fresh)
        await self._outbox.secure((piece.pack.id, claims[name]) for name, piece in found.items())
        known = fresh | {name: piece for name, piece in found.items() if self._outbox.is_usable(piece.pack.id)}
        return known, await self._writer.compressor.compress(
            {name: chunks[name] for name in chunks if name not in known}, quickly=quickly
        )

    async def _note_added(self, portion: _Portion, new: dict[bytes, Piece], packer: Packer) -> None:
        for name, piece in new.items():
            portion.claim.add_new(piece, name)
        await portion.claim.add_tree(portion.tree, packer)
        self._progress(sum(len(plain) for plain, _, _ in portion.chunks))

    async def _add_portion(self, portion: _Portion, packer: Packer) -> None:
        claim, (known, contents) = portion.claim, await self._prepare([portion], packer, quickly=True)
        new = await self._workers.run(Lane.CIPHER, add_chunks, portion.chunks, portion.tree, packer, known, contents)
        await self._note_added(portion, new, packer)
        if not self._options.upload:
            await claim.claim_above()
        if not self._options.local_copy:
            await self._writer.dropper.make_room(claim, claim.open.id)

    async def _reading[**P, R](self, fn: Callable[P, R], *args: P.args, **kwargs: P.kwargs) -> R:
        return await self._writer.plain.reading(fn, *args, **kwargs)


class _ChunkReader:
    """Reads one file, splits it into content-defined chunks, and hashes them. It runs in a worker thread."""

    def __init__(self, source: Source, cutter: Chunker, index: PieceIndex, shape: Shape) -> None:
        self._source = source
        self._cutter = cutter
        self._index = index
        self._size = min(2 * shape.pack_size, 1 + source.size) if source.size is not None else shape.pack_size
        self._zeros_size = shape.cut_size_max
        self.digest = blake3()
        self.ended = False

    def next_chunks(self) -> list[NamedChunk]:
        """Read the next part of the file, and return its chunks with their hashes and index names."""
        holes = 0
        while holes < _HOLES_TOGETHER and self._source.skip_hole(self._zeros_size):
            self.digest.update(self._zeros[0])
            holes += 1
        if holes:
            return [*map(self._chunk, self._cutter.cut(b"", last=True)), *[self._zeros] * holes]
        portion = _read(self._source, self._size)
        self.digest.update(portion)
        self.ended = len(portion) < self._size
        return [*map(self._chunk, self._cutter.cut(portion, last=self.ended))]

    @cached_property
    def _zeros(self) -> NamedChunk:
        return self._chunk(memoryview(bytes(self._zeros_size)))

    def _chunk(self, plain: memoryview) -> NamedChunk:
        return name_chunk(plain, self._index)


def _read(source: Source, size: int) -> memoryview:
    buffer = memoryview(bytearray(size if source.size is None else min(size, source.size + 1)))
    return buffer[: source.read_into(buffer)]
