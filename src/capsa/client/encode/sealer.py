"""Split a file into fixed-size chunks, encrypt them, and compute the block ids. This code runs in worker threads."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.client.claim.signer import Block, OpenClaim
from capsa.client.commit.changes import UNPLACED
from capsa.client.files.media import HEAD_SIZE, media_type_of
from capsa.client.scan.sources import READ_SIZE, STEP_SIZE, Fingerprint, Source
from capsa.core.catalog.entries import VersionEntry
from capsa.core.encryption import padme, seal_into, sealed_size
from capsa.core.files.caps import Cap
from capsa.core.files.pages import (
    MEDIA_TYPE_FOLDER,
    MEDIA_TYPE_FOLDER_METADATA,
    MEDIA_TYPE_LINK,
    BlockRef,
    Kind,
    Root,
    Shape,
    name_on_page,
)
from capsa.core.files.tree import (
    Metadata,
    SealedPage,
    TreeBuilder,
    folder_root,
    inline_root,
    link_root,
    seal_page,
)
from capsa.core.ids import block_id
from capsa.core.keys import Label
from capsa.errors import ChangedError


class Chunk(Struct, frozen=True):
    """A plaintext chunk of a file, in a buffer that may be longer than the chunk."""

    buffer: memoryview
    length: int


class SealedFile(Struct, frozen=True):
    """An encrypted file, with its cap and the fields for its catalog entry."""

    cap: Cap
    pages: tuple[SealedPage, ...]
    """The pages of the file's Merkle tree that have yet to be sent, with the root last."""
    kind: Kind
    size: int
    digest: bytes
    media_type: str
    mtime_ns: int
    fingerprint: Fingerprint | None = None
    """The source file's fingerprint; None if it is too recent to reveal later changes (`Fingerprint.is_racy`)."""
    growing: bool = False
    """Whether the source file had more bytes than were read."""

    @classmethod
    def of(cls, root: Root, page: SealedPage) -> SealedFile:
        """Describe an encrypted file, given its root page in plain and in encrypted form."""
        return cls(page.cap, (page,), root.kind, root.size, root.digest, root.media_type, root.mtime_ns)

    def entry(self, path: str, claim: OpenClaim, *, blocks: int) -> VersionEntry:
        """Return the catalog entry that stores this file under a path."""
        return VersionEntry(
            key=path,
            dot=UNPLACED,
            lamport=0,
            kind=self.kind,
            size=self.size,
            media_type=self.media_type,
            mtime_ns=self.mtime_ns,
            root=self.cap.root,
            root_key=self.cap.key,
            claim=claim.id,
            digest=self.digest,
            blocks=blocks,
            copies=claim.copies,
            retain_until=claim.retain_until,
        )


@dataclass(frozen=True, slots=True, repr=False)
class SealOptions:
    """The parameters for encrypting one file."""

    secret: bytes
    name: str
    """The last component of the file's stored path."""
    now_ns: int
    """A Unix time from just before the source was opened. It is the modification time of a stream."""
    shape: Shape
    folder_metadata: bool = False
    """Whether only the metadata of a non-empty folder is stored."""
    mtime_ns: int | None = None
    """The modification time to store instead of the source's own."""

    def metadata(self, source: Source, head: bytes) -> Metadata:
        """Return the name, media type, time and mode for a file's root page. `head` is the file's first bytes."""
        mtime_ns = next(one for one in (self.mtime_ns, source.mtime_ns, self.now_ns) if one is not None)
        return Metadata(name_on_page(self.name), self._media_type(source.kind, head), mtime_ns, source.mode)

    def _media_type(self, kind: Kind, head: bytes) -> str:
        if kind is Kind.LINK:
            return MEDIA_TYPE_LINK
        if kind is Kind.FOLDER:
            return MEDIA_TYPE_FOLDER_METADATA if self.folder_metadata else MEDIA_TYPE_FOLDER
        return media_type_of(self.name, head)

    def sealed(self, root: Root, pages: list[SealedPage], source: Source) -> SealedFile:
        """Encrypt the root of a file's Merkle tree, and return the description of the finished, encrypted file.

        `pages` are the tree's other pages that have not been sent yet.
        """
        page = seal_page(self.secret, root)
        return replace(self.describer(source, root, root.size, root.digest)(page.cap), pages=(*pages, page))

    def describer(
        self, source: Source, metadata: Metadata | Root, size: int, digest: bytes
    ) -> Callable[[Cap], SealedFile]:
        """Capture a fully read file's catalog fields in a function that later adds its cap (read capability)."""
        fingerprint = source.fingerprint
        return partial(
            SealedFile,
            pages=(),
            kind=source.kind,
            size=size,
            digest=digest if source.kind is Kind.FILE else source.digest_without_content(),
            media_type=metadata.media_type,
            mtime_ns=metadata.mtime_ns,
            fingerprint=None if fingerprint is None or fingerprint.is_racy(self.now_ns) else fingerprint,
            growing=source.growing,
        )


class SecondReading:
    """Reads the first `size` bytes of a source again, and compares them with the digest of the first reading.

    A file that grew may have changed in other ways, too. Bytes that are the same in both readings were all there at the
    moment between them, whatever is written meanwhile: so the file is stored as it was at that moment. Only files that
    grow are read twice.

    Call `step` until it returns false. Raises `ChangedError` if the bytes differ. Runs in a worker thread.
    """

    def __init__(self, source: Source, size: int, digest: bytes) -> None:
        self._source = source
        self._size = size
        self._digest = digest
        self._hasher = blake3()
        self._read = 0
        self._buffer = memoryview(bytearray(min(size, READ_SIZE)))

    def step(self) -> bool:
        """Read and hash the next part of the file, and return whether more remains."""
        stop = min(self._size, self._read + STEP_SIZE)
        while self._read < stop:
            count = self._source.read_again(self._buffer[: stop - self._read], self._read)
            if not count:
                break
            self._hasher.update(self._buffer[:count])
            self._read += count
        if self._read == stop < self._size:
            return True
        if self._hasher.digest() != self._digest:
            self._source.note_change()
        return False


def seal_small(source: Source, size: int, options: SealOptions) -> SealedFile:
    """Encrypt a link, a folder or a tiny file as a single block, with its content inline.

    Raises `ChangedError` if the file is longer than the expected `size`.
    """
    if source.kind is not Kind.FILE:
        bare = options.metadata(source, b"")
        link = source.kind is Kind.LINK
        root = link_root(bare, source.link_target, options.shape) if link else folder_root(bare, options.shape)
        return options.sealed(root, [], source)
    content = read_small(source, size)
    metadata = options.metadata(source, bytes(content[:HEAD_SIZE]))
    return options.sealed(inline_root(metadata, content, options.shape), [], source)


def read_small(source: Source, size: int) -> memoryview:
    """Return all of a source of `size` bytes; `ChangedError` if it is longer."""
    buffer = memoryview(bytearray(size + 1))
    count = source.read_into(buffer)
    if count > size:
        raise ChangedError("A file grew while it was read.", "Try again when no program writes to it.")
    if source.growing:
        SecondReading(source, count, blake3(buffer[:count]).digest()).step()
    return buffer[:count]


def seal_chunk(chunk: Chunk, buffer: bytearray, secret: bytes) -> tuple[Block, BlockRef]:
    """Encrypt a chunk into a buffer; return the block, and how a page refers to it."""
    plain, count, padded = chunk.buffer, chunk.length, padme(chunk.length)
    plain[count:padded] = bytes(padded - count)
    data = memoryview(buffer)[: sealed_size(count)]
    key = seal_into(data, secret, Label.SEAL_CHUNK, plain[:padded])
    block = Block(block_id(data), data)
    return block, BlockRef(block.id, key, count)


class FileSealer:
    """Encrypts one file, chunk by chunk, in constant memory.

    `read` chunks until `ended`, and `seal` them in the same order: each may have a thread of its own. If the source is
    growing, call `prove` until it returns false; then `finish`. A file that fits into its root page has no chunks.
    """

    def __init__(self, source: Source, options: SealOptions) -> None:
        self._source = source
        self._options = options
        self._spare: deque[memoryview] = deque()
        self._digest = blake3()
        self._tree = TreeBuilder(options.secret, shape=options.shape)
        self._head = b""
        self._inline: bytes | None = None
        self._second: SecondReading | None = None
        self.ended = False
        """Whether the source was read to its end."""

    def read(self, count: int) -> list[Chunk]:
        """Return the next `count` chunks; fewer, or none, at the end."""
        chunks: list[Chunk] = []
        while len(chunks) < count and not self.ended:
            buffer = self._spare.pop() if self._spare else memoryview(bytearray(self._options.shape.chunk_size))
            plain = buffer[: self._source.read_into(buffer)]
            self.ended = len(plain) < len(buffer)
            if not self._head:
                self._head = bytes(plain[:HEAD_SIZE])
                if self.ended and len(plain) <= self._options.shape.inline_max:
                    self._inline = bytes(plain)
                    break
            if plain:
                self._digest.update(plain)
                chunks.append(Chunk(buffer, len(plain)))
        return chunks

    def seal(self, chunks: Sequence[Chunk], buffers: Sequence[bytearray]) -> tuple[list[Block], list[SealedPage]]:
        """Encrypt chunks into `buffers` and recycle their memory; return the blocks and completed tree pages."""
        blocks, pages = [], []
        for chunk, buffer in zip(chunks, buffers, strict=True):
            block, ref = seal_chunk(chunk, buffer, self._options.secret)
            self._spare.append(chunk.buffer)
            blocks.append(block)
            pages += self._tree.add(ref)
        return blocks, pages

    def prove(self) -> bool:
        """Reread the next part of a file that grew while it was read, and return whether more remains.

        Raises `ChangedError` if the bytes differ from those of the first reading (see `SecondReading`).
        """
        if self._second is None:
            size = self._tree.size if self._inline is None else len(self._inline)
            digest = self._digest if self._inline is None else blake3(self._inline)
            self._second = SecondReading(self._source, size, digest.digest())
        return self._second.step()

    def finish(self) -> SealedFile:
        """Finish encrypting a fully read file; return its description with the remaining pages of its Merkle tree."""
        metadata = self._options.metadata(self._source, self._head)
        if self._inline is not None:
            return self._options.sealed(inline_root(metadata, self._inline, self._options.shape), [], self._source)
        root, pages = self._tree.finish(metadata, self._digest.digest())
        return self._options.sealed(root, pages, self._source)
