"""Compare files by digest: with a stored version, and a growing file with itself."""

from __future__ import annotations

from typing import Final

from blake3 import blake3

from capsa.client.puts.fingerprints import Fingerprint
from capsa.client.puts.jobs import Job
from capsa.client.puts.sources import Source
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.pages import Kind
from capsa.errors import ChangedError

STEP_SIZE: Final = 16 * 1024 * 1024
"""Bytes that are read in one job; a command can be interrupted between two jobs."""
_READ_SIZE: Final = 1024 * 1024


def digest_without_content(source: Source) -> bytes:
    """Return the digest that a catalog has for a link (that of its target) or a folder."""
    return blake3(source.link_target.encode()).digest()


class Comparison:
    """Compares one job's source with a version. Runs on a lane; raises as opening and reading do.

    Call `step` until it returns false; then `same` has the result. Always `close`.
    """

    def __init__(self, job: Job, version: VersionEntry) -> None:
        self.version = version
        self.same = False
        self._source = job.open()
        self._hasher = blake3()
        self._read = 0

    @property
    def fingerprint(self) -> Fingerprint | None:
        """Return the fingerprint of the source, as it was opened."""
        return self._source.fingerprint

    def step(self) -> bool:
        """Read on; return whether there is more."""
        source, version = self._source, self.version
        if source.kind is not version.kind or (source.size is not None and source.size != version.size):
            return False
        if source.kind is not Kind.FILE:
            self.same = digest_without_content(source) == version.digest
            return False
        buffer = memoryview(bytearray(min(version.size + 1, _READ_SIZE)))
        left = STEP_SIZE
        while left > 0:
            count = source.read_into(buffer)
            self._hasher.update(buffer[:count])
            self._read += count
            left -= count
            if count < len(buffer) or self._read > version.size:
                self.same = self._read == version.size and self._hasher.digest() == version.digest
                return False
        return True

    def close(self) -> None:
        self._source.close()


class SecondReading:
    """Reads the first `size` bytes of a source again, and compares them with the digest of the first reading.

    A file that grew may have changed in other ways, too. Bytes that are the same in both readings were all there at the
    moment between them, whatever is written meanwhile: so the file is stored as it was at that moment. Only files that
    grow are read twice.

    Call `step` until it returns false. Raises `ChangedError` if the bytes differ. Runs on a lane.
    """

    def __init__(self, source: Source, size: int, digest: bytes) -> None:
        self._source = source
        self._size = size
        self._digest = digest
        self._hasher = blake3()
        self._read = 0
        self._buffer = memoryview(bytearray(min(size, _READ_SIZE)))

    def step(self) -> bool:
        """Read on; return whether there is more."""
        stop = min(self._size, self._read + STEP_SIZE)
        while self._read < stop:
            count = self._source.read_again(self._buffer[: stop - self._read], self._read)
            if not count:
                break
            self._hasher.update(self._buffer[:count])
            self._read += count
        if self._read == stop < self._size:
            return True
        if self._hasher.digest() != self._digest:
            raise ChangedError("It changed while it was read.", "Try again when no program writes to it.")
        return False
