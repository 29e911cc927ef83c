"""S3's checksums: computing them, combining them for multipart uploads, and formatting them."""

from __future__ import annotations

import hashlib
from base64 import b64encode
from collections.abc import Callable, Sequence
from typing import Final, Protocol

from awscrt import checksums as crt
from msgspec import Struct

from capsa.core.catalog.labels import Checksum, Labels
from capsa.core.ids import Buffer
from capsa.frontends.s3.errors import not_implemented

HEADER: Final = "x-amz-checksum-"


class Hasher(Protocol):
    """An incremental hash or checksum with the interface of `hashlib`."""

    def update(self, data: Buffer, /) -> None: ...

    def digest(self) -> bytes: ...


class _Crc(Struct):
    size: int
    compute: Callable[[Buffer, int], int]
    combine: Callable[[int, int, int], int]
    value: int = 0

    def update(self, data: Buffer, /) -> None:
        self.value = self.compute(data, self.value)

    def digest(self) -> bytes:
        return self.value.to_bytes(self.size, "big")


_HASHERS: Final[dict[str, Callable[[], Hasher]]] = {
    "crc32": lambda: _Crc(4, crt.crc32, crt.combine_crc32),
    "crc32c": lambda: _Crc(4, crt.crc32c, crt.combine_crc32c),
    "crc64nvme": lambda: _Crc(8, crt.crc64nvme, crt.combine_crc64nvme),
    "md5": lambda: hashlib.md5(usedforsecurity=False),
    "sha1": lambda: hashlib.sha1(usedforsecurity=False),
    "sha256": hashlib.sha256,
    "sha512": hashlib.sha512,
}


def new_hasher(algorithm: str) -> Hasher:
    """Return a new hasher for a lower-case algorithm name; raise S3's `NotImplemented` for an unknown algorithm."""
    if algorithm not in _HASHERS:
        raise not_implemented(f"the checksum {algorithm[:20]}")
    return _HASHERS[algorithm]()


class Sums:
    """Computes the MD5 of a stream of bytes, and optionally a second checksum with the named algorithm."""

    def __init__(self, algorithm: str) -> None:
        self.algorithm = algorithm
        self._md5 = new_hasher("md5")
        self._other = new_hasher(algorithm) if algorithm else None

    def observe(self, data: Buffer) -> None:
        """Add bytes to the running checksums. This method may be called from any thread."""
        self._md5.update(data)
        if self._other is not None:
            self._other.update(data)

    def labels(self) -> Labels:
        """Return the MD5 and the optional second checksum as metadata for the object."""
        checksum = None if self._other is None else Checksum(self.algorithm, self._other.digest())
        return Labels(self._md5.digest(), checksum=checksum)


def can_combine(algorithm: str) -> bool:
    """Whether the checksum of a whole object can be computed from the checksums of its parts, as for CRCs."""
    return isinstance(new_hasher(algorithm), _Crc)


def combine(algorithm: str, parts: Sequence[tuple[bytes, int]], *, composite: bool) -> Checksum:
    """Return a multipart object's checksum, given the checksum and the size of each part.

    A composite checksum is the checksum of the parts' checksums. Otherwise it covers the whole content.
    """
    hasher = new_hasher(algorithm)
    for value, size in parts:
        if composite or not isinstance(hasher, _Crc):
            hasher.update(value)
        elif size:
            hasher.value = hasher.combine(hasher.value, int.from_bytes(value, "big"), size)
    return Checksum(algorithm, hasher.digest(), composite)


def show(checksum: Checksum, parts: int = 0) -> str:
    """Format a checksum in Base64 for headers and XML. A composite checksum ends with `-` and `parts`, if given."""
    return b64encode(checksum.value).decode() + (f"-{parts}" if checksum.composite and parts else "")


def show_type(*, composite: bool) -> str:
    """Return S3's name for a checksum type: `COMPOSITE` or `FULL_OBJECT`."""
    return "COMPOSITE" if composite else "FULL_OBJECT"


def element_name(algorithm: str) -> str:
    """Return the name of the XML element for a checksum algorithm, such as `ChecksumCRC32`."""
    return f"Checksum{algorithm.upper()}"
