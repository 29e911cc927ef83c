"""Detect silent damage in small files of the data directory whose released formats cannot include a checksum.

Each checksum is a file of its own in the folder `checksums`. An earlier release replaces a file without renewing its
checksum, and so does a process that dies between the two writes. A checksum therefore applies only to the version of
the file that has a certain inode number and modification time. Damage on the disk changes neither of the two.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from blake3 import blake3

from capsa.platform.durable_files import remove_file
from capsa.platform.files import open_file
from capsa.stores.ownership import make_folder, write_unsynced
from capsa.suppression import suppress_and_log

_FOLDER: Final = "checksums"
_HASH_SIZE: Final = 16


def write_checksum(root: Path, path: Path, content: bytes) -> None:
    """Record the content that was just written to a file. If the disk refuses, the file stays without a checksum."""
    with suppress_and_log(OSError, reason="The file is saved, and only lacks its checksum."):
        make_folder(root / _FOLDER, parents=False)
        write_unsynced(_checksum_path(root, path), _version_of(path.stat()) + _hash(content))


def remove_checksum(root: Path, path: Path) -> None:
    """Remove the checksum of a file that is about to be replaced or deleted."""
    with suppress(OSError):
        remove_file(_checksum_path(root, path))


def fails_checksum(root: Path, path: Path, status: os.stat_result, content: bytes) -> bool:
    """Whether the content that was read from a file differs from what was written; False without a valid checksum.

    `status` must be that of the open file from which the content was read.
    """
    try:
        with os.fdopen(open_file(_checksum_path(root, path)), "rb") as file:
            version, expected = file.read(_HASH_SIZE), file.read(_HASH_SIZE)
    except OSError:
        return False
    return version == _version_of(status) and len(expected) == _HASH_SIZE and expected != _hash(content)


def _checksum_path(root: Path, path: Path) -> Path:
    return root / _FOLDER / path.name


def _version_of(status: os.stat_result) -> bytes:
    return _hash(f"{status.st_ino} {status.st_mtime_ns}".encode())


def _hash(data: bytes) -> bytes:
    return blake3(data).digest(_HASH_SIZE)
