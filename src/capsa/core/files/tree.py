"""Build the tree of a file from its chunks, and walk it over a byte range, both without I/O.

The canonical tree: every page but the last of its height is full, and the root, which itself holds up to a
full page of entries, is as low as it can be. Memory is bounded by fan-out times height, whatever the size.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec
from blake3 import blake3
from msgspec import Struct

from capsa.core.encryption import seal
from capsa.core.files.caps import Cap
from capsa.core.files.pages import (
    CODEC_PLAIN,
    DEFAULT_SHAPE,
    MODE_MAX,
    ROOT_VERSION,
    BlockRef,
    Kind,
    Page,
    Root,
    Shape,
    check_link_target,
    check_media_type,
    check_name,
    encode_page,
    height_of,
    parse_page,
)
from capsa.core.ids import BlockId, Buffer, block_id
from capsa.core.keys import Label

_EMPTY_DIGEST = blake3(b"").digest()


class Metadata(msgspec.Struct, frozen=True):
    """The fields of a root page that describe a file besides its content; `mode` is cut to the permission bits."""

    name: str
    media_type: str
    mtime_ns: int
    mode: int

    def __post_init__(self) -> None:
        check_name(self.name)
        check_media_type(self.media_type)

    @classmethod
    def of(cls, root: Root) -> Metadata:
        """Extract a file's metadata from its root page."""
        return cls(root.name, root.media_type, root.mtime_ns, root.mode)

    def as_stored(self) -> Metadata:
        """Return the metadata as a root page stores it, with the mode reduced to the permission bits."""
        return msgspec.structs.replace(self, mode=self.mode & MODE_MAX)


class SealedPage(msgspec.Struct, frozen=True):
    """An encrypted page (node) of a file's Merkle tree, with its block id and its decryption key."""

    id: BlockId
    key: bytes
    block: bytes

    @property
    def cap(self) -> Cap:
        """Return the cap (read capability) of the file whose Merkle tree has this node as its root."""
        return Cap(self.id, self.key)

    def __repr__(self) -> str:
        return f"SealedPage(id={self.id.hex()})"


def seal_page(secret: bytes, page: Page | Root) -> SealedPage:
    """Encrypt a page (node) of a file's Merkle tree into a block.

    `secret` is the owner's convergence secret, or the random secret of a private file.
    """
    block, key = seal(secret, Label.SEAL_PAGE, encode_page(page))
    return SealedPage(block_id(block), key, block)


def inline_root(metadata: Metadata, content: Buffer, shape: Shape = DEFAULT_SHAPE) -> Root:
    """Return the root page of a small file, which contains the content itself (at most `shape.inline_max` bytes)."""
    assert len(content) <= shape.inline_max
    return _root(Kind.FILE, metadata, shape, size=len(content), digest=blake3(content).digest(), inline=bytes(content))


def link_root(metadata: Metadata, target: str, shape: Shape = DEFAULT_SHAPE) -> Root:
    """Return the record that stores a symbolic link: a Merkle tree root with metadata and the link's target."""
    check_link_target(target)
    return _root(Kind.LINK, metadata, shape, link_target=target)


def folder_root(metadata: Metadata, shape: Shape = DEFAULT_SHAPE) -> Root:
    """Return the record that stores an empty folder: a Merkle tree root with metadata and no content."""
    return _root(Kind.FOLDER, metadata, shape)


def _root(
    kind: Kind,
    metadata: Metadata,
    shape: Shape,
    *,
    size: int = 0,
    digest: bytes = _EMPTY_DIGEST,
    link_target: str = "",
    inline: bytes = b"",
    height: int = 0,
    entries: tuple[BlockRef, ...] = (),
) -> Root:
    return Root(
        version=ROOT_VERSION,
        kind=kind,
        chunk_size=shape.chunk_size,
        size=size,
        digest=digest,
        name=metadata.name,
        media_type=metadata.media_type,
        mtime_ns=metadata.mtime_ns,
        mode=metadata.mode & MODE_MAX,
        link_target=link_target,
        inline=inline,
        height=height,
        entries=entries,
    )


class Levels[E]:
    """Builds a tree bottom-up, by buffering each level's entries until they fill a page.

    A full page is written only when one more entry arrives, because it may turn out to be the root.

    The argument `write` stores a page, given its height and entries, and returns the entry for its parent. It is not
    kept, because a method of the builder's owner would make a reference cycle.
    """

    def __init__(self, fanout: int) -> None:
        self._fanout = fanout
        self._levels: list[list[E]] = [[]]

    def append(self, entry: E, write: Callable[[int, Sequence[E]], E], height: int = 0) -> None:
        """Add an entry to one level of the tree being built, and write the tree nodes that overflow, lowest first."""
        if height == len(self._levels):
            self._levels.append([])
        if len(self._levels[height]) == self._fanout:
            self._flush(height, write)
        self._levels[height].append(entry)

    def finish(self, write: Callable[[int, Sequence[E]], E]) -> tuple[int, tuple[E, ...]]:
        """Complete the tree: write the buffered nodes below the root, and return the root's height and entries."""
        height = 0
        while height < len(self._levels) - 1:
            self._flush(height, write)
            height += 1
        return height, tuple(self._levels[height])

    def _flush(self, height: int, write: Callable[[int, Sequence[E]], E]) -> None:
        entries, self._levels[height] = self._levels[height], []
        self.append(write(height, entries), write, height + 1)


class TreeBuilder:
    """Builds a file's Merkle tree from its chunks in order, and returns each tree node, encrypted, once complete."""

    def __init__(self, secret: bytes, *, shape: Shape = DEFAULT_SHAPE) -> None:
        self._secret = secret
        self._shape = shape
        self._size = 0
        self._levels = Levels[BlockRef](shape.fanout)
        self._pages: list[SealedPage] = []

    @property
    def size(self) -> int:
        """Return the plaintext bytes added so far."""
        return self._size

    def add(self, entry: BlockRef) -> list[SealedPage]:
        """Add the next chunk to the file's Merkle tree; return the encrypted nodes that this completes, lowest first.

        Normally only a file's last chunk is short. In a multipart upload, the last chunk of each part is. Raises
        `FormatError`, and adds nothing, if the file is larger than a tree may be.
        """
        assert 0 < entry.length <= self._shape.chunk_size
        height_of(self._size + entry.length, self._shape)
        self._size += entry.length
        self._levels.append(entry, self._seal)
        return self._take_pages()

    def finish(self, metadata: Metadata, digest: bytes) -> tuple[Root, list[SealedPage]]:
        """Complete the file's Merkle tree, and return its root and its remaining encrypted nodes, lowest first.

        `digest` is the hash of the file's content. The caller encrypts the root.
        """
        assert self._size > self._shape.inline_max, "a small file lies inside its root page"
        height, entries = self._levels.finish(self._seal)
        root = _root(Kind.FILE, metadata, self._shape, size=self._size, digest=digest, height=height, entries=entries)
        return root, self._take_pages()

    def _take_pages(self) -> list[SealedPage]:
        pages, self._pages = self._pages, []
        return pages

    def _seal(self, height: int, entries: Sequence[BlockRef]) -> BlockRef:
        self._pages.append(page := seal_page(self._secret, Page(height, tuple(entries))))
        return BlockRef(page.id, page.key, sum(entry.length for entry in entries), CODEC_PLAIN)


class WantedPage(Struct, frozen=True):
    """A tree page that the caller must fetch, decrypt and pass to `TreeWalk.feed` before the walk can continue."""

    entry: BlockRef


class WantedChunk(Struct, frozen=True):
    """The next chunk of the range, and where in the file's plaintext it begins."""

    entry: BlockRef
    offset: int


class _Frame(msgspec.Struct):
    """One page on the stack of a tree walk, with the index and the file offset of its next entry."""

    entries: tuple[BlockRef, ...]
    height: int
    offset: int
    index: int = 0


class TreeWalk:
    """Lists the chunks that overlap a byte range of a file, in order, requesting only the tree pages that it needs.

    A small file that is stored in its root page has no chunks. Memory is bounded by fan-out times height.
    """

    def __init__(self, root: Root, *, start: int = 0, stop: int | None = None, shape: Shape = DEFAULT_SHAPE) -> None:
        self._root = root
        self._shape = shape
        self._start = start
        self._stop = root.size if stop is None else min(stop, root.size)
        self._frames = [_Frame(root.entries, root.height, 0)] if root.entries else []
        self._wanted: BlockRef | None = None

    def next(self) -> WantedPage | WantedChunk | None:
        """Return the Merkle tree node or the chunk to fetch next in order to read the byte range; None at the end.

        A tree node is requested repeatedly until it has been passed to `feed`.
        """
        if self._wanted is not None:
            return WantedPage(self._wanted)
        while self._frames:
            frame = self._frames[-1]
            if frame.index == len(frame.entries) or frame.offset >= self._stop:
                self._frames.pop()
                continue
            entry, offset = frame.entries[frame.index], frame.offset
            frame.index += 1
            frame.offset += entry.length
            if frame.offset <= self._start or self._start >= self._stop:
                continue
            if frame.height == 0:
                return WantedChunk(entry, offset)
            self._wanted = entry
            return WantedPage(entry)
        return None

    def feed(self, padded: Buffer) -> None:
        """Supply the decrypted page (node) of the file's Merkle tree that the walk has requested, so that it can go on.

        Raises `FormatError` if the page does not fit the tree.
        """
        assert self._wanted is not None, "no page was wanted"
        above = self._frames[-1]
        height = above.height - 1
        page = parse_page(padded, self._wanted, height, self._root, self._shape)
        self._frames.append(_Frame(page.entries, height, above.offset - self._wanted.length))
        self._wanted = None
