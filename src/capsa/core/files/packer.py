"""Fill packs with the chunks and pages of files. Nothing here does I/O, and all is for one thread at a time."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.core.compression import Compressor
from capsa.core.encoding import encode
from capsa.core.encryption import PACK_MARK, TAG_SIZE, padme
from capsa.core.files.caps import Cap
from capsa.core.files.packs import HEADER_SIZE, NONCE_SIZE, PLAIN, content_of, key_of, seal_piece
from capsa.core.files.pages import (
    CODEC_PIECE,
    MODE_MAX,
    PACKED_VERSION,
    Kind,
    PackedPage,
    PackedRoot,
    PieceRef,
    Shape,
)
from capsa.core.files.tree import Levels, Metadata
from capsa.core.ids import BlockId, Buffer, block_id
from capsa.core.keys import Label, derive

_NO_ID: Final = BlockId(b"")
_COMPRESSED_SIZE_MIN: Final = 256
"""The minimum size in bytes of a page worth compressing. Shorter pages consist mostly of keys and digests."""


class Pack:
    """A handle for a pack file that may still be being filled. Its id and size are set when the pack is finished."""

    __slots__ = ("id", "size")

    def __init__(self, block: BlockId = _NO_ID, size: int = 0) -> None:
        self.id = block
        self.size = size


class Piece(Struct, frozen=True):
    """The location and encryption key of a chunk or Merkle tree page, in a pack that may still be unfinished.

    `stored` is the encrypted size within the pack. `length` and `digest` describe the plaintext.
    """

    pack: Pack
    key: bytes
    offset: int
    stored: int
    length: int = 0
    digest: bytes = b""

    @classmethod
    def of(cls, ref: PieceRef) -> Piece:
        """Convert a stored reference to a packed chunk or tree page to the packer's form, so new files can reuse it."""
        return cls(Pack(ref.id, ref.pack_size), ref.key, ref.offset, ref.stored, ref.length, ref.digest)

    @property
    def cap(self) -> Cap:
        """Return the read capability of the file whose Merkle tree root is stored here. The pack must be finished."""
        assert self.pack.id
        return Cap(self.pack.id, self.key, self.offset, self.stored)

    def ref(self, *, with_digest: bool = True) -> PieceRef:
        """Return the pointer to this chunk or tree page that its Merkle tree parent in the open pack stores."""
        pack, digest = self.pack, self.digest if with_digest else b""
        return PieceRef(pack.id, self.key, self.length, CODEC_PIECE, self.offset, self.stored, pack.size, digest)

    def __repr__(self) -> str:
        return f"Piece(pack={self.pack.id.hex()}, offset={self.offset})"


class Content(Struct, frozen=True):
    """The fields of a root page that describe a file's content: inline bytes, a link's target, or the top of a tree."""

    kind: Kind
    size: int
    digest: bytes
    link_target: str = ""
    inline: bytes = b""
    height: int = 0
    entries: Sequence[Piece] = ()

    @classmethod
    def of(cls, root: PackedRoot) -> Content:
        """Extract the description of a file's content from its stored root page."""
        entries = [Piece.of(ref) for ref in root.entries]
        return cls(root.kind, root.size, root.digest, root.link_target, root.inline, root.height, entries)


class Packer:
    """Encrypts file chunks and Merkle tree pages into pack files, and starts a new pack when one is full."""

    def __init__(self, secret: bytes, seed: bytes, shape: Shape) -> None:
        """Create a packer. `secret` is the owner's convergence key.

        Nonces and padding are derived from `seed`, which has 32 bytes and must never be reused.
        """
        self.shape = shape
        self._secret = secret
        self._seed = derive(seed, Label.PACK_FILLER)
        self._compressor = Compressor()
        self._count = 0
        self._sealed: list[tuple[Pack, bytearray]] = []
        self._begin()

    def _begin(self) -> None:
        self._count += 1
        self._stream = blake3(self._count.to_bytes(8, "big"), key=self._seed)
        self._nonce = self._stream.digest(NONCE_SIZE)
        self._open = Pack()
        self._data = bytearray((PACK_MARK,)) + self._nonce

    def may_name(self, piece: Piece) -> bool:
        """Whether files that this packer writes can refer to an already packed chunk or tree page.

        They cannot if it is in another packer's unfinished pack, which has no id yet.
        """
        return bool(piece.pack.id) or piece.pack is self._open

    def add_chunk(self, plain: Buffer, digest: bytes) -> Piece:
        """Add a chunk with this BLAKE3 digest, compressed if that is worth it."""
        return self.add_content(content_of(plain, self._compressor), len(plain), digest)

    def add_content(self, content: bytes, length: int, digest: bytes) -> Piece:
        """Encrypt a chunk that has already passed compression into the open pack, and return its location.

        `content` is the result of `content_of`. The length and the digest are those of the plaintext.
        """
        if not self._fits(content):
            self._seal(self.shape.pack_size)
        return self._append(Label.SEAL_PACKED_CHUNK, content, length, digest)

    def add_page(self, height: int, entries: Sequence[Piece]) -> Piece:
        """Pack an inner node of a file's Merkle tree, whose children are `entries`, and return its location."""
        length = sum(entry.length for entry in entries)
        return self._add_page(lambda: PackedPage(height, tuple(entry.ref() for entry in entries)), length)

    def add_root(self, metadata: Metadata, content: Content) -> Piece:
        """Pack the Merkle tree root of a file, link or folder, which holds its metadata, and return its location."""
        return self._add_page(partial(self._root, metadata, content), content.size)

    def _root(self, metadata: Metadata, content: Content) -> PackedRoot:
        return PackedRoot(
            version=PACKED_VERSION,
            kind=content.kind,
            chunk_size=self.shape.cut_size_max,
            size=content.size,
            digest=content.digest,
            name=metadata.name,
            media_type=metadata.media_type,
            mtime_ns=metadata.mtime_ns,
            mode=metadata.mode & MODE_MAX,
            link_target=content.link_target,
            inline=content.inline,
            height=content.height,
            entries=tuple([entry.ref(with_digest=len(content.entries) > 1) for entry in content.entries]),
        )

    def _add_page(self, make: Callable[[], Struct], length: int) -> Piece:
        """Build a Merkle tree page with `make`, and append it to the open pack.

        It covers `length` bytes of the file.

        If it does not fit, the pack is finished and the page is built again, because its references must then contain
        that pack's id.
        """
        if not self._fits(content := self._page_content(make())):
            self._seal(self.shape.pack_size)
            content = self._page_content(make())
        return self._append(Label.SEAL_PACKED_PAGE, content, length, b"")

    def _page_content(self, page: Struct) -> bytes:
        plain = encode(page)
        return content_of(plain, self._compressor) if len(plain) >= _COMPRESSED_SIZE_MIN else PLAIN + plain

    def _fits(self, content: bytes) -> bool:
        return len(self._data) == HEADER_SIZE or len(self._data) + len(content) + TAG_SIZE <= self.shape.pack_size

    def _append(self, label: Label, content: bytes, length: int, digest: bytes) -> Piece:
        key, offset = key_of(self._secret, label, content), len(self._data)
        self._data += seal_piece(key, label, self._nonce, content)
        return Piece(self._open, key, offset, len(self._data) - offset, length, digest)

    def finish(self) -> None:
        """Finish the open pack, unless it is empty, and pad it to its Padmé length."""
        if len(self._data) > HEADER_SIZE:
            self._seal(max(padme(len(self._data)), self.shape.pack_size_min))

    def _seal(self, size: int) -> None:
        self._data += self._stream.digest(max(0, size - len(self._data)), seek=NONCE_SIZE)
        self._open.id, self._open.size = block_id(self._data), len(self._data)
        self._sealed.append((self._open, self._data))
        self._begin()

    def take_sealed(self) -> list[tuple[Pack, bytearray]]:
        """Return the packs that were sealed since the last call, with their bytes."""
        sealed, self._sealed = self._sealed, []
        return sealed


class PackedTree:
    """Builds the Merkle tree of one packed file from its chunks, in order, and adds the tree's pages to a packer."""

    def __init__(self, packer: Packer) -> None:
        self._packer = packer
        self._levels = Levels[Piece](packer.shape.fanout)
        self._pieces: list[Piece] = []
        self.size = 0

    def add(self, chunk: Piece) -> None:
        """Add the file's next chunk, which may be in any finished pack or in the packer's open pack."""
        self._pieces.append(chunk)
        self.size += chunk.length
        self._levels.append(chunk, self._add_page)

    def finish(self, metadata: Metadata, digest: bytes) -> Piece:
        """Complete the file's Merkle tree after its last chunk, and return the pack location of the tree's root."""
        height, entries = self._levels.finish(self._add_page)
        root = self._packer.add_root(metadata, Content(Kind.FILE, self.size, digest, height=height, entries=entries))
        self._pieces.append(root)
        return root

    def take_pieces(self) -> list[Piece]:
        """Return the pack locations of the file's chunks and Merkle tree pages that were added since the last call."""
        pieces, self._pieces = self._pieces, []
        return pieces

    def _add_page(self, height: int, entries: Sequence[Piece]) -> Piece:
        self._pieces.append(page := self._packer.add_page(height, entries))
        return page
