"""The encrypted files in which release 0.6.0 kept unfinished S3 multipart uploads. They are only read, to import them.

`capsa.core.uploads` has the present format.
"""

from __future__ import annotations

from typing import Final

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec import Struct

from capsa.core.files.pages import BlockRef
from capsa.core.keys import Label, OwnerKeys, derive
from capsa.errors import IntegrityError

NONCE_SIZE: Final = 12


class UploadRecord(Struct, frozen=True, array_like=True):
    """The parameters of an unfinished S3 multipart upload."""

    name: str
    program: str
    """The id of the access key that began the upload."""
    copies: int
    secret: bytes
    retain_until: int
    headers: tuple[tuple[str, str], ...]
    algorithm: str
    """The checksum algorithm for the upload's parts; empty if there is none."""
    composite: bool
    """Whether the file's checksum is computed over its parts' checksums, rather than over all its bytes."""
    tags: tuple[tuple[str, str], ...] = ()

    def __repr__(self) -> str:
        return f"UploadRecord(name={self.name!r})"


class PartRecord(Struct, frozen=True, array_like=True):
    """One part of a multipart upload, whose chunks are in the local store."""

    number: int
    stored: int
    """The Unix time at which the part's chunks were stored."""
    md5: bytes
    algorithm: str
    checksum: bytes
    chunks: tuple[BlockRef, ...]

    @property
    def size(self) -> int:
        return sum(chunk.length for chunk in self.chunks)


def open_record[R: (UploadRecord, PartRecord)](keys: OwnerKeys, place: str, kind: type[R], sealed: bytes) -> R:
    """Decrypt a multipart upload's record. Raises `IntegrityError` if it is damaged or from another location."""
    try:
        plain = _cipher(keys).decrypt(sealed[:NONCE_SIZE], sealed[NONCE_SIZE:], _aad(place))
        return msgspec.msgpack.decode(plain, type=kind)
    except InvalidTag, ValueError:
        raise IntegrityError("The record of an upload is damaged.", "Begin the upload again.") from None


def _cipher(keys: OwnerKeys) -> AESGCM:
    return AESGCM(derive(keys.catalog, Label.UPLOAD_RECORD))


def _aad(place: str) -> bytes:
    return f"{Label.UPLOAD_RECORD} {place}".encode()
