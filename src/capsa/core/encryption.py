"""Keyed convergent encryption of chunks and pages into blocks (docs/specifications/format.md).

P = plaintext padded with zeros to its Padmé length; K = keyed BLAKE3(secret; length-prefixed label,
suite and aad, then P); block = suite byte + AEAD(K, nonce 0, P, aad = label + suite). K depends on the
exact bytes that are encrypted and on all that is authenticated, so a key never meets a second plaintext
and nonce 0 is safe.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Final

from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

from capsa.core.ids import Buffer
from capsa.core.keys import Label, length_prefixed
from capsa.errors import FormatError, IntegrityError

SUITE_AES_256_GCM: Final = 1
SUITE_CHACHA20_POLY1305: Final = 2
SUITE_COMPRESSED: Final = 3
"""The cipher suite id for a compressed catalog page, which is encrypted with AES-256-GCM.

It has its own id so that an older capsa reports that it is too old to read the page.
"""
PACK_MARK: Final = 4
"""The first byte of a pack, where other blocks have their cipher suite's id (`capsa.core.files.packs`)."""
TAG_SIZE: Final = 16
SEAL_OVERHEAD: Final = 1 + TAG_SIZE
BLOCK_SIZE_MAX: Final = 4 * 1024 * 1024
KEY_SIZE: Final = 32

_NONCE = bytes(12)
_AEADS: dict[int, Callable[[bytes], AESGCM | ChaCha20Poly1305]] = {
    SUITE_AES_256_GCM: AESGCM,
    SUITE_CHACHA20_POLY1305: ChaCha20Poly1305,
    SUITE_COMPRESSED: AESGCM,
}


def is_pack(block: Buffer) -> bool:
    """Whether a block is a pack."""
    return len(block) > 0 and block[0] == PACK_MARK


def padme(size: int) -> int:
    """Return the padded length of `size` bytes: at most 12 % more, and only O(log log size) bits leak (PURBs, 2019)."""
    if size < 2:
        return size
    exponent = size.bit_length() - 1
    low_bits = exponent - exponent.bit_length()
    mask = (1 << low_bits) - 1
    return (size + mask) & ~mask


def sealed_size(size: int) -> int:
    """Return the length of the block that `size` bytes of plaintext become."""
    return padme(size) + SEAL_OVERHEAD


@cache
def _aad(label: Label, suite: int) -> bytes:
    return label.encode() + bytes((suite,))


@cache
def _key_prefix(label: Label, suite: int) -> bytes:
    """Return the domain separation prefix that is hashed before the plaintext to derive a block's key."""
    return length_prefixed(label.encode(), bytes((suite,)), _aad(label, suite))


def seal_into(block: memoryview, secret: bytes, label: Label, padded: Buffer, suite: int = SUITE_AES_256_GCM) -> bytes:
    """Encrypt a padded plaintext into a buffer that is exactly `SEAL_OVERHEAD` longer, and return the derived key.

    `padded` is already of its Padmé length (see `pad`); the hot path calls this with reused buffers.
    """
    hasher = blake3(_key_prefix(label, suite), key=secret)
    hasher.update(padded)
    key = hasher.digest()
    reseal_into(block, key, label, padded, suite)
    return key


def reseal_into(block: memoryview, key: bytes, label: Label, padded: Buffer, suite: int = SUITE_AES_256_GCM) -> None:
    """Encrypt a padded plaintext with a known key, so that the block's id shows whether it is the original plaintext.

    If the id differs, discard the block: its key and nonce were reused for a second plaintext.
    """
    block[0] = suite
    _AEADS[suite](key).encrypt_into(_NONCE, padded, _aad(label, suite), block[1:])


def pad(plaintext: Buffer) -> bytes:
    """Return the plaintext with zeros up to its Padmé length."""
    return bytes(plaintext).ljust(padme(len(plaintext)), b"\0")


def unpad(padded: Buffer, size: int) -> memoryview:
    """Return the first `size` bytes; `FormatError` unless zeros follow them up to their Padmé length."""
    view = memoryview(padded)
    if len(view) != padme(size):
        raise FormatError("A block's plaintext is not padded to its Padmé length.")
    if bytes(view[size:]) != bytes(len(view) - size):
        raise FormatError("A block's padding is not zero.")
    return view[:size]


def seal(secret: bytes, label: Label, plaintext: Buffer, suite: int = SUITE_AES_256_GCM) -> tuple[bytes, bytes]:
    """Pad and encrypt a plaintext; return the block and its key."""
    padded = pad(plaintext)
    block = bytearray(len(padded) + SEAL_OVERHEAD)
    key = seal_into(memoryview(block), secret, label, padded, suite)
    return bytes(block), key


def unseal_into(padded: memoryview, key: bytes, label: Label, block: Buffer) -> None:
    """Decrypt a block into the buffer `padded`, which must be exactly `SEAL_OVERHEAD` shorter.

    Raises `FormatError` on an unknown suite or a wrong length, `IntegrityError` on a wrong tag.
    """
    view = memoryview(block)
    if not SEAL_OVERHEAD <= len(view) <= BLOCK_SIZE_MAX or len(padded) != len(view) - SEAL_OVERHEAD:
        raise FormatError("A block has an invalid length.")
    suite = view[0]
    if suite not in _AEADS or (suite == SUITE_COMPRESSED and label is not Label.SEAL_CATALOG_PAGE):
        raise FormatError(f"A block is encrypted with the unknown suite {suite}.", "A newer capsa may read it.")
    try:
        _AEADS[suite](key).decrypt_into(_NONCE, view[1:], _aad(label, suite), padded)
    except InvalidTag:
        raise IntegrityError("A block cannot be decrypted with its key.") from None


def unseal(key: bytes, label: Label, block: Buffer) -> bytes:
    """Decrypt a block, and return its plaintext with the padding still attached.

    Raises `FormatError` on an unknown cipher suite or a wrong length, and `IntegrityError` on a wrong tag.
    """
    padded = bytearray(max(0, len(block) - SEAL_OVERHEAD))
    unseal_into(memoryview(padded), key, label, block)
    return bytes(padded)
