"""Decrypt the chunks and pages of a file, packed or not, and recognise chunks in a partly fetched file."""

from __future__ import annotations

from typing import Final

from blake3 import blake3

from capsa.core.encryption import (
    SEAL_OVERHEAD,
    SUITE_AES_256_GCM,
    SUITE_CHACHA20_POLY1305,
    pad,
    padme,
    reseal_into,
    sealed_size,
    unpad,
    unseal,
    unseal_into,
)
from capsa.core.files.caps import Cap
from capsa.core.files.packs import expand, extract_piece, unseal_piece
from capsa.core.files.pages import (
    DEFAULT_SHAPE,
    PAGE_SIZE_MAX,
    BlockRef,
    PieceRef,
    Root,
    Shape,
    parse_packed_root,
    parse_root,
)
from capsa.core.ids import Buffer, block_id
from capsa.core.keys import Label
from capsa.errors import FormatError

_SUITES: Final = (SUITE_AES_256_GCM, SUITE_CHACHA20_POLY1305)


def open_root(cap: Cap, block: Buffer, shape: Shape = DEFAULT_SHAPE) -> Root:
    """Return the root page in the block that a cap names; `IntegrityError` if its key is wrong, or `FormatError`."""
    if not cap.stored:
        return parse_root(unseal(cap.key, Label.SEAL_PAGE, block), shape)
    return parse_packed_root(_open_packed_page(cap, block), cap.root, len(block), shape)


def open_page(entry: BlockRef, block: Buffer) -> bytes:
    """Decrypt an inner page of a file's tree, for `TreeWalk.feed`. Raises `IntegrityError` or `FormatError`."""
    return _open_packed_page(entry, block) if isinstance(entry, PieceRef) else unseal(entry.key, Label.SEAL_PAGE, block)


def _open_packed_page(place: Cap | PieceRef, pack: Buffer) -> bytes:
    content = unseal_piece(place.key, Label.SEAL_PACKED_PAGE, *extract_piece(pack, place.offset, place.stored))
    return expand(content, PAGE_SIZE_MAX)


def open_packed_chunk(entry: PieceRef, nonce: bytes, piece: bytes) -> bytes:
    """Decrypt and decompress a chunk that was extracted from its pack. Raises `IntegrityError` or `FormatError`."""
    plain = expand(unseal_piece(entry.key, Label.SEAL_PACKED_CHUNK, nonce, piece), entry.length)
    if len(plain) != entry.length:
        raise FormatError("A chunk is not as long as its page says.")
    return plain


def open_chunk(entry: BlockRef, block: Buffer, buffer: memoryview | None = None) -> memoryview:
    """Return the plaintext of a chunk, in `buffer` if one is given, which must hold the chunk's Padmé length.

    `block` has been checked against `entry.id`. Raises `FormatError` if its length or padding is not what the entry
    says, `IntegrityError` if it does not open with the entry's key.
    """
    size = padme(entry.length)
    if len(block) != size + SEAL_OVERHEAD:
        raise FormatError("A chunk is not as long as its page says.")
    padded = memoryview(bytearray(size)) if buffer is None else buffer[:size]
    unseal_into(padded, entry.key, Label.SEAL_CHUNK, block)
    return unpad(padded, entry.length)


def is_chunk(entry: BlockRef, plaintext: Buffer) -> bool:
    """Whether some plaintext is the chunk that a tree entry refers to, by its digest or by encrypting it again."""
    if len(plaintext) != entry.length:
        return False
    if isinstance(entry, PieceRef):
        return blake3(plaintext).digest() == entry.digest
    padded = plaintext if len(plaintext) == padme(entry.length) else pad(plaintext)
    block = memoryview(bytearray(sealed_size(entry.length)))
    for suite in _SUITES:
        reseal_into(block, entry.key, Label.SEAL_CHUNK, padded, suite)
        if block_id(block) == entry.id:
            return True
    return False
