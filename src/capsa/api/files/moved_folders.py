"""Recognise a stored folder by its inode after it was moved, so that a mirror knows the files of its former paths."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.notes import StateFiles
from capsa.client.files.disk_paths import name_of, status_of
from capsa.client.scan.mounts import Mounts
from capsa.core.keys import Label, derive

_PATHS_MAX: Final = 4


def track_folder(connection: CommandContext, folder: str, stored_path: str) -> list[str]:
    """Record a folder's current local path, and return the former paths from which it was moved.

    The record is encrypted. Paths are in the format of `FolderPlace`.
    """
    if (status := status_of(folder)) is None:
        return []
    place, notes = Mounts(folder).top, StateFiles(connection.home.root)
    secret = derive(connection.keys.catalog, Label.FILE_STAMP, salt=f"paths of {stored_path}".encode())
    name, cipher = blake3(secret).hexdigest(16), AESSIV(secret)
    identity = [ascii((place.system, status.st_ino)).encode()]
    known: list[str] = []
    # Decryption fails if there is no record, or if the record belongs to a folder with another inode.
    with suppress(InvalidTag, ValueError):
        known = cipher.decrypt(notes.read(name), identity).decode().split("\0")
    former = [path for path in known if path != place.path][-_PATHS_MAX:]
    if place.path and known[-1:] != [place.path]:
        notes.write(name, cipher.encrypt("\0".join((*former, place.path)).encode(), identity))
    return [path for path in former if not os.path.lexists(name_of(path))]
