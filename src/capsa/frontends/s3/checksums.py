"""The checksums of S3: compute them, put those of parts together, and write them as text."""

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
    """Computes a sum, as those of `hashlib` do."""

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
    """Return what computes a checksum; the `algorithm` is in lower case."""
    if algorithm not in _HASHERS:
        raise not_implemented(f"the checksum {algorithm[:20]}")
    return _HASHERS[algorithm]()


class Sums:
    """The MD5 of some bytes, and their checksum by an `algorithm`, if that is named."""

    def __init__(self, algorithm: str) -> None:
        self.algorithm = algorithm
        self._md5 = new_hasher("md5")
        self._other = new_hasher(algorithm) if algorithm else None

    def observe(self, data: Buffer) -> None:
        """Add bytes, on any thread."""
        self._md5.update(data)
        if self._other is not None:
            self._other.update(data)

    def labels(self) -> Labels:
        """Return both."""
        checksum = None if self._other is None else Checksum(self.algorithm, self._other.digest())
        return Labels(self._md5.digest(), checksum=checksum)


def can_combine(algorithm: str) -> bool:
    """Whether the checksum of all bytes follows from those of their parts."""
    return isinstance(new_hasher(algorithm), _Crc)


def combine(algorithm: str, parts: Sequence[tuple[bytes, int]], *, composite: bool) -> Checksum:
    """Return the checksum of an object, given that and the size of each part."""
    hasher = new_hasher(algorithm)
    for value, size in parts:
        if composite or not isinstance(hasher, _Crc):
            hasher.update(value)
        elif size:
            hasher.value = hasher.combine(hasher.value, int.from_bytes(value, "big"), size)
    return Checksum(algorithm, hasher.digest(), composite)


def show(checksum: Checksum, parts: int = 0) -> str:
    """Return a checksum as headers and documents have it; a composite one ends with the number of its `parts`."""
    return b64encode(checksum.value).decode() + (f"-{parts}" if checksum.composite else "")


def show_type(*, composite: bool) -> str:
    """Return the word for how the checksum of an object was made."""
    return "COMPOSITE" if composite else "FULL_OBJECT"


def element_name(algorithm: str) -> str:
    """Return the name of the element that has such a checksum."""
    return f"Checksum{algorithm.upper()}"
