"""Packs: blocks that hold the chunks and pages of many files, each as a *piece* under a key of its own.

A pack is a mark, a random nonce, pieces, and filler: nothing shows where a piece begins. A piece is the AEAD of a codec
byte and the compressed or plain bytes. Its key derives from exactly these, so it never meets a second plaintext; the
nonce makes equal pieces in two packs look different. `capsa.core.files.packer` writes packs.
"""

from __future__ import annotations

from functools import cache
from typing import Final

from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from capsa.core.compression import Compressor, decompress
from capsa.core.encryption import TAG_SIZE, is_pack
from capsa.core.ids import Buffer
from capsa.core.keys import Label, length_prefixed
from capsa.errors import FormatError, IntegrityError

NONCE_SIZE: Final = 12
HEADER_SIZE: Final = 1 + NONCE_SIZE
PLAIN: Final = b"\0"
COMPRESSED: Final = b"\1"
"""The first plaintext byte of a blob in a pack if the rest of the blob is compressed with zstd."""


@cache
def _key_prefix(label: Label) -> bytes:
    return length_prefixed(label.encode())


def content_of(plain: Buffer, compressor: Compressor) -> bytes:
    """Encode a chunk or page for a pack: a codec byte, followed by the data, compressed if that is worthwhile."""
    frame = compressor.shrink(plain)
    return PLAIN + plain if frame is None else COMPRESSED + frame


def key_of(secret: bytes, label: Label, content: bytes) -> bytes:
    """Derive the convergent encryption key of a blob in a pack from its encoded content, including the codec byte."""
    return blake3(_key_prefix(label), key=secret).update(content).digest()


def seal_piece(key: bytes, label: Label, nonce: bytes, content: bytes) -> bytes:
    """Encrypt a blob for a pack, with the blob's convergent key and the pack's nonce."""
    return AESGCM(key).encrypt(nonce, content, label.encode())


def extract_piece(pack: Buffer, offset: int, stored: int) -> tuple[bytes, bytes]:
    """Cut one encrypted blob out of a pack, and return the pack's nonce and a copy of the blob.

    `stored` is the blob's length in the pack. Raises `FormatError` if the range is invalid.
    """
    if not is_pack(pack) or offset < HEADER_SIZE or stored <= TAG_SIZE or offset + stored > len(pack):
        raise FormatError("A piece of a file is not within a pack.")
    return bytes(pack[1:HEADER_SIZE]), bytes(pack[offset : offset + stored])


def unseal_piece(key: bytes, label: Label, nonce: bytes, piece: bytes) -> bytes:
    """Decrypt a blob of a pack, without decompressing it. Raises `IntegrityError` if the key is wrong."""
    try:
        return AESGCM(key).decrypt(nonce, piece, label.encode())
    except InvalidTag:
        raise IntegrityError("A block cannot be decrypted with its key.") from None


def expand(content: bytes, size_max: int) -> bytes:
    """Decompress a decrypted blob of a pack, whose first byte names the codec.

    Raises `FormatError` if the blob is malformed or too long.
    """
    codec, rest = content[:1], memoryview(content)[1:]
    if codec == COMPRESSED:
        return decompress(rest, size_max)
    if codec != PLAIN:
        raise FormatError("A file is compressed in an unknown way.", "It needs a newer capsa: update this one.")
    if len(rest) > size_max:
        raise FormatError("A piece of a file is longer than it may be.")
    return bytes(rest)
