"""The rules for packing a file's chunks, which `pack_writer` and `whole_file` share. Nothing here does I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, TypeAlias

from blake3 import blake3
from msgspec.structs import replace

from capsa.client.encode.piece_index import PieceIndex
from capsa.core.catalog.entries import VersionEntry
from capsa.core.compression import Compressor
from capsa.core.files.caps import Cap
from capsa.core.files.packer import PackedTree, Packer, Piece
from capsa.core.files.pages import Shape

_MEDIA: Final = ("video/", "audio/mpeg", "audio/mp4", "image/jpeg", "image/heic")
_ARCHIVES: Final = ("application/x-tar",)
"""The media types that are chunked and packed even if the beginning of the file is incompressible."""

NamedChunk: TypeAlias = tuple[memoryview, bytes, bytes]
"""A chunk's plaintext, its hash, and its name in the deduplication index."""


def medium_size_max(shape: Shape) -> int:
    """Return the size in bytes up to which a file is always packed, and is compressed thoroughly."""
    return shape.chunk_size // 4 - 1


def is_worth_chunking(media_type: str, head: memoryview, shape: Shape, sampler: Compressor) -> bool:
    """Whether to chunk and pack a file, given its first `shape.chunk_size` bytes.

    Large videos and photos gain nothing, and are faster in blocks of their own.
    """
    if len(head) <= medium_size_max(shape) or media_type in _ARCHIVES:
        return True
    return not media_type.startswith(_MEDIA) and sampler.may_shrink(head)


def similar_packed_files(before: VersionEntry | None, kin: Sequence[Piece]) -> list[Cap] | None:
    """Return the stored files whose chunks a new file may share; None if it seems to be stored unpacked already.

    `before` is the file's previous version, and `kin` has the roots that its similarity names have found.
    """
    caps = [before.cap] if before is not None and before.packing else []
    if not caps and any(not piece.stored for piece in kin):
        return None
    return [*caps, *(piece.cap for piece in kin if piece.stored)]


def name_chunk(plain: memoryview, index: PieceIndex) -> NamedChunk:
    digest = blake3(plain).digest()
    return plain, digest, index.chunk_name(digest)


def add_chunks(
    chunks: Sequence[NamedChunk],
    tree: PackedTree,
    packer: Packer,
    known: dict[bytes, Piece],
    contents: Mapping[bytes, bytes],
) -> dict[bytes, Piece]:
    """Append chunks to their file's Merkle tree, and write those that are not stored yet into packs.

    `known` has the locations of stored chunks, and `contents` the compressed new chunks, both by keyed hash. The
    locations of the new chunks are returned, and also added to `known`.
    """
    new: dict[bytes, Piece] = {}
    for plain, digest, name in chunks:
        if name not in known:
            known[name] = new[name] = packer.add_content(contents[name], len(plain), digest)
        tree.add(replace(known[name], length=len(plain), digest=digest))
    return new
