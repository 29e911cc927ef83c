"""Seal the index for the home's disk: others may read that while the owner's keys are locked.

Each part is sealed as catalog pages are, under a label of its own, and named by the id of its block. The table that
names the parts, and has their keys, is sealed in the same way; its own key lies before it, as that of a catalog's root
does in a head: sealed with a key that follows from the owner's catalog key and the id of the table's block.
"""

from __future__ import annotations

from typing import Final, TypeVar

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from capsa.core.encryption import BLOCK_SIZE_MAX, KEY_SIZE, SEAL_OVERHEAD, TAG_SIZE, padme, seal, unseal
from capsa.core.ids import BlockId, Buffer, block_id
from capsa.core.keys import Label, OwnerKeys, derive
from capsa.core.search.lines import Part
from capsa.errors import FormatError, IntegrityError

VERSION: Final = b"capsa names 1\n"
"""What an index begins with. Another one is thrown away: change it whenever the format changes."""

_NONCE: Final = bytes(12)
_SEALED_KEY_SIZE: Final = KEY_SIZE + TAG_SIZE
_PREFIX_SIZE: Final = 4
T = TypeVar("T", bound=msgspec.Struct)


class PartRef(msgspec.Struct, frozen=True, array_like=True):
    """Where a part is, how to open it, its first and last key, and the number of its keys.

    The representation leaves out the key that opens it.
    """

    id: bytes
    secret: bytes
    first: str
    last: str
    keys: int

    def __repr__(self) -> str:
        return f"PartRef(id={self.id.hex()}, keys={self.keys})"


class Table(msgspec.Struct, frozen=True, array_like=True):
    """The parts in the order of their keys, all media types, and the ids of the catalog's leaves that were read."""

    parts: tuple[PartRef, ...] = ()
    types: tuple[str, ...] = ()
    leaves: frozenset[bytes] = frozenset()


def seal_part(keys: OwnerKeys, part: Part) -> tuple[PartRef, bytes]:
    """Return a part's block, and what the table says of it; `FormatError` if it is too large for a block."""
    found = [path for path in part.text.split("\n") if path]
    block, secret = _seal(keys, part)
    return PartRef(block_id(block), secret, found[0], found[-1], len(found)), block


def open_part(ref: PartRef, block: Buffer) -> Part:
    """Return the part in a block; `IntegrityError` if it is damaged, or another one."""
    return _open(Part, ref.secret, block)


def seal_table(keys: OwnerKeys, table: Table) -> bytes:
    """Return the table as it lies on the disk; `FormatError` if it is too large for a block."""
    block, secret = _seal(keys, table)
    return VERSION + _aead(keys, block_id(block)).encrypt(_NONCE, secret, Label.NAMES_TABLE.encode()) + block


def open_table(keys: OwnerKeys, data: bytes) -> Table:
    """Return the table that lies on the disk; `IntegrityError` if it is damaged, or of another version or owner."""
    if not data.startswith(VERSION):
        raise FormatError("The index of names has another format.")
    block = memoryview(data)[len(VERSION) + _SEALED_KEY_SIZE :]
    sealed = data[len(VERSION) : len(VERSION) + _SEALED_KEY_SIZE]
    try:
        secret = _aead(keys, block_id(block)).decrypt(_NONCE, sealed, Label.NAMES_TABLE.encode())
    except (InvalidTag, ValueError):
        raise IntegrityError("The index of names cannot be decrypted.") from None
    return _open(Table, secret, block)


def _seal(keys: OwnerKeys, value: msgspec.Struct) -> tuple[bytes, bytes]:
    encoded = msgspec.msgpack.encode(value)
    if padme(_PREFIX_SIZE + len(encoded)) + SEAL_OVERHEAD > BLOCK_SIZE_MAX:
        raise FormatError("A part of the index of names is too large.")
    return seal(keys.convergence, Label.SEAL_NAMES, len(encoded).to_bytes(_PREFIX_SIZE, "big") + encoded)


def _open(kind: type[T], secret: bytes, block: Buffer) -> T:
    """Decode what only the owner can have sealed: so it need not be checked as what comes from others."""
    padded = memoryview(unseal(secret, Label.SEAL_NAMES, block))
    size = int.from_bytes(padded[:_PREFIX_SIZE], "big")
    try:
        return msgspec.msgpack.decode(padded[_PREFIX_SIZE : _PREFIX_SIZE + size], type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError):
        raise FormatError("The index of names is malformed.") from None


def _aead(keys: OwnerKeys, table: BlockId) -> AESGCM:
    return AESGCM(derive(keys.catalog, Label.NAMES_TABLE, salt=table))
