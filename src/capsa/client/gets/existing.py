"""Compare what exists at the target of a restore with the stored version. Synchronous; it runs on a lane."""

from __future__ import annotations

import contextlib
import os
import stat
from enum import Enum, auto
from pathlib import Path
from typing import Final, TypeAlias

from blake3 import blake3

from capsa.client.gets.target_tree import TargetTree, taken
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.restore_paths import RestorePath
from capsa.errors import from_os_error

_AT_ONCE_SIZE: Final = 1024 * 1024
_SLICE_SIZE: Final = 64 * 1024 * 1024
_READ_SIZE: Final = 1024 * 1024


class Existence(Enum):
    """What exists at a place."""

    NOTHING = auto()
    OTHER = auto()
    """Another file, which may be replaced."""
    SAME = auto()


class ExistingFile:
    """Compares a file of the right length with the stored version, slice by slice."""

    def __init__(self, tree: TargetTree, place: RestorePath, version: VersionEntry, *, overwrite: bool) -> None:
        self._tree = tree
        self._place = place
        self._path = tree.path_of(place)
        self._version = version
        self._overwrite = overwrite
        self._descriptor = -1
        self._hasher = blake3()
        self._buffer = memoryview(bytearray(min(_READ_SIZE, version.size + 1)))

    def compare(self) -> Existence | None:
        """Read the next slice; return the result at the end, else None. An equal file gets the stored time.

        Raises `RefusedError` if the file differs and may not be replaced.
        """
        if self._descriptor < 0:
            self._descriptor = self._tree.open_file(self._place)
        left = _SLICE_SIZE
        try:
            while left > 0:
                count = os.readv(self._descriptor, [self._buffer])
                if count == 0:
                    return self._judge()
                self._hasher.update(self._buffer[:count])
                left -= count
        except OSError as error:
            raise from_os_error(error, f"{self._path} cannot be read") from error
        return None

    def close(self) -> None:
        """Close the file; a repeat does nothing."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1

    def _judge(self) -> Existence:
        if self._hasher.digest() != self._version.digest:
            return _other(self._path, overwrite=self._overwrite)
        if os.fstat(self._descriptor).st_mtime_ns != self._version.mtime_ns:
            with contextlib.suppress(PermissionError):  # it belongs to another user
                os.utime(self._descriptor, ns=(self._version.mtime_ns, self._version.mtime_ns))
        return Existence.SAME


Look: TypeAlias = Existence | ExistingFile


def look(tree: TargetTree, place: RestorePath, version: VersionEntry, *, overwrite: bool) -> Look:
    """Find out what exists at a place. A long file is returned for the caller to compare and close.

    Raises `RefusedError` if something else is there and may not be replaced.
    """
    found = tree.find(place)
    if found is None:
        return Existence.NOTHING
    if not stat.S_ISREG(found.st_mode) or found.st_size != version.size:
        return _other(tree.path_of(place), overwrite=overwrite)
    existing = ExistingFile(tree, place, version, overwrite=overwrite)
    if version.size > _AT_ONCE_SIZE:
        return existing
    try:
        presence = existing.compare()
    finally:
        existing.close()
    return existing if presence is None else presence


def _other(path: Path, *, overwrite: bool) -> Existence:
    if not overwrite:
        raise taken(path)
    return Existence.OTHER
