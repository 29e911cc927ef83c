"""Encrypt the search index for the local disk, which others may read while the owner's keys are locked.

Each part is encrypted like a catalog page, under its own label, and is named by the id of its block. The table that
lists the parts and their keys is encrypted in the same way. The table's own key is stored in front of it, encrypted
with a key that is derived from the owner's catalog key and the id of the table's block.
"""

from __future__ import annotations

from typing import Final

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from capsa.core.encryption import BLOCK_SIZE_MAX, KEY_SIZE, SEAL_OVERHEAD, TAG_SIZE, padme, seal, unseal
from capsa.core.ids import BlockId, Buffer, block_id
from capsa.core.keys import Label, OwnerKeys, derive
from capsa.core.search.lines import Part
from capsa.errors import FormatError, IntegrityError

VERSION: Final = b"capsa names 1\n"
"""The header of the search index. An index with another header is discarded, so change this with the format."""

_NONCE: Final = bytes(12)
_SEALED_KEY_SIZE: Final = KEY_SIZE + TAG_SIZE
_PREFIX_SIZE: Final = 4


class PartRef(msgspec.Struct, frozen=True, array_like=True):
    """A reference to an encrypted part of the search index, with its range of paths. `repr` hides its key."""

    id: bytes
    secret: bytes
    first: str
    last: str
    keys: int
    """The number of file paths in this section of the search index."""

    def __repr__(self) -> str:
        return f"PartRef(id={self.id.hex()}, keys={self.keys})"


class Table(msgspec.Struct, frozen=True, array_like=True):
    """The root of the search index: its parts in path order, all media types, and the indexed catalog leaves."""

    parts: tuple[PartRef, ...] = ()
    types: tuple[str, ...] = ()
    leaves: frozenset[bytes] = frozenset()


def seal_part(keys: OwnerKeys, part: Part) -> tuple[PartRef, bytes]:
    """Encrypt a part of the search index. Return its reference and block, or raise `FormatError` if too large."""
    found = [path for path in part.text.split("\n") if path]
    block, secret = _seal(keys, part)
    return PartRef(block_id(block), secret, found[0], found[-1], len(found)), block


def open_part(ref: PartRef, block: Buffer) -> Part:
    """Decrypt a part of the search index. Raises `IntegrityError` if the block is damaged or is another part."""
    return _open(Part, ref.secret, block)


def seal_table(keys: OwnerKeys, table: Table) -> bytes:
    """Encrypt the search index's root table for the disk. Raises `FormatError` if it is too large for a block."""
    block, secret = _seal(keys, table)
    return VERSION + _aead(keys, block_id(block)).encrypt(_NONCE, secret, Label.NAMES_TABLE.encode()) + block


def open_table(keys: OwnerKeys, data: bytes) -> Table:
    """Decrypt the search index's root table. Raises `IntegrityError` for damage, or another format or owner."""
    if not data.startswith(VERSION):
        raise FormatError("The index of names has another format.")
    block = memoryview(data)[len(VERSION) + _SEALED_KEY_SIZE :]
    sealed = data[len(VERSION) : len(VERSION) + _SEALED_KEY_SIZE]
    try:
        secret = _aead(keys, block_id(block)).decrypt(_NONCE, sealed, Label.NAMES_TABLE.encode())
    except InvalidTag, ValueError:
        raise IntegrityError("The index of names cannot be decrypted.") from None
    return _open(Table, secret, block)


def _seal(keys: OwnerKeys, value: msgspec.Struct) -> tuple[bytes, bytes]:
    encoded = msgspec.msgpack.encode(value)
    if padme(_PREFIX_SIZE + len(encoded)) + SEAL_OVERHEAD > BLOCK_SIZE_MAX:
        raise FormatError("A part of the index of names is too large.")
    return seal(keys.convergence, Label.SEAL_NAMES, len(encoded).to_bytes(_PREFIX_SIZE, "big") + encoded)


def _open[T: msgspec.Struct](kind: type[T], secret: bytes, block: Buffer) -> T:
    """Decrypt and decode a block of the search index. Strict checks are skipped, as only the owner can write it."""
    padded = memoryview(unseal(secret, Label.SEAL_NAMES, block))
    size = int.from_bytes(padded[:_PREFIX_SIZE], "big")
    try:
        return msgspec.msgpack.decode(padded[_PREFIX_SIZE : _PREFIX_SIZE + size], type=kind)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise FormatError("The index of names is malformed.") from None


def _aead(keys: OwnerKeys, table: BlockId) -> AESGCM:
    return AESGCM(derive(keys.catalog, Label.NAMES_TABLE, salt=table))
