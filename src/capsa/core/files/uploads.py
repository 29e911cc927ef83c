"""What a home remembers of a file that comes in parts. It names keys of chunks, and is encrypted on the disk."""

from __future__ import annotations

from typing import Final, TypeVar

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec import Struct

from capsa.core.files.pages import BlockRef
from capsa.core.keys import Label, OwnerKeys, derive
from capsa.errors import IntegrityError

NONCE_SIZE: Final = 12


class UploadRecord(Struct, frozen=True, array_like=True):
    """An upload to the object `name`, begun by the `program` with this id. Grows.

    Its parts have checksums by an `algorithm`, if it is named; the file gets a `composite` one, or one of all bytes.
    """

    name: str
    program: str
    copies: int
    secret: bytes
    retain_until: int
    headers: tuple[tuple[str, str], ...]
    algorithm: str
    composite: bool

    def __repr__(self) -> str:
        return f"UploadRecord(name={self.name!r})"


class PartRecord(Struct, frozen=True, array_like=True):
    """A part whose `chunks` are at home since the Unix time `stored`; `checksum` is by its `algorithm`. Grows."""

    number: int
    stored: int
    md5: bytes
    algorithm: str
    checksum: bytes
    chunks: tuple[BlockRef, ...]

    @property
    def size(self) -> int:
        return sum(chunk.length for chunk in self.chunks)


R = TypeVar("R", UploadRecord, PartRecord)


def seal_record(keys: OwnerKeys, place: str, record: UploadRecord | PartRecord, nonce: bytes) -> bytes:
    """Encrypt a record for one place, with a random nonce."""
    return nonce + _cipher(keys).encrypt(nonce, msgspec.msgpack.encode(record), _aad(place))


def open_record(keys: OwnerKeys, place: str, kind: type[R], sealed: bytes) -> R:
    """Return what `seal_record` encrypted for this place; `IntegrityError`."""
    try:
        plain = _cipher(keys).decrypt(sealed[:NONCE_SIZE], sealed[NONCE_SIZE:], _aad(place))
        return msgspec.msgpack.decode(plain, type=kind)
    except (InvalidTag, ValueError):
        raise IntegrityError("The record of an upload is damaged.", "Begin the upload again.") from None


def _cipher(keys: OwnerKeys) -> AESGCM:
    return AESGCM(derive(keys.catalog, Label.UPLOAD_RECORD))


def _aad(place: str) -> bytes:
    return f"{Label.UPLOAD_RECORD} {place}".encode()
