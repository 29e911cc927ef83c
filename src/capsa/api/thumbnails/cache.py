"""The local cache of thumbnails that were rendered on demand, and of failures.

Its folder `thumbnails` may be deleted.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from capsa.api.home.connection import CommandContext
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import format_cap
from capsa.core.keys import Label, derive
from capsa.core.thumbnails.pictures import SIZE_MAX
from capsa.stores.ownership import make_folder, write_unsynced

_FOLDER: Final = "thumbnails"
_FILES_MAX: Final = 20_000
_SECONDS_MAX: Final = 30 * 86400
_NONCE_SIZE: Final = 12


class ThumbnailCache:
    """An encrypted cache of thumbnails on the local disk. Its methods block.

    Entries are indexed by the photo's cap rather than its digest, since an album could claim the digest of any other
    photo.
    """

    def __init__(self, connection: CommandContext) -> None:
        self._connection = connection
        self._folder = connection.home.root / _FOLDER

    def read(self, photo: VersionEntry) -> bytes | None:
        """Return a photo's cached thumbnail: empty bytes if rendering failed, and None if nothing is cached."""
        path, cipher = self._place(photo)
        with suppress(OSError, InvalidTag, ValueError), path.open("rb") as file:
            return cipher.decrypt(file.read(_NONCE_SIZE), file.read(2 * SIZE_MAX), None)
        return None

    def write(self, photo: VersionEntry, picture: bytes) -> None:
        """Cache a thumbnail, ignoring disk errors. A partly written file later counts as missing."""
        (path, cipher), nonce = self._place(photo), self._connection.entropy.take(_NONCE_SIZE)
        with suppress(OSError):
            make_folder(self._folder, parents=False)
            write_unsynced(path, nonce + cipher.encrypt(nonce, picture, None))

    def discard(self, photo: VersionEntry) -> None:
        """Delete a photo's thumbnail from the cache."""
        with suppress(OSError):
            self._place(photo)[0].unlink()

    def prune(self) -> None:
        """Delete expired cache files, and the oldest files beyond the maximum number."""
        with suppress(OSError), os.scandir(self._folder) as entries:
            oldest = self._connection.clock.now() - _SECONDS_MAX
            newest_first = sorted(((one.stat().st_mtime, one.name) for one in entries), reverse=True)
            for place, (written, name) in enumerate(newest_first):
                if place >= _FILES_MAX or written < oldest:
                    (self._folder / name).unlink(missing_ok=True)

    def _place(self, photo: VersionEntry) -> tuple[Path, AESGCM]:
        salt = f"{format_cap(photo.cap)} {photo.size}".encode()
        key = derive(self._connection.keys.catalog, Label.THUMBNAIL_CACHE, salt=salt)
        return self._folder / blake3(key).hexdigest(16), AESGCM(key)
