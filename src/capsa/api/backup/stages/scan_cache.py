"""Cache a folder's last scan, so that an incremental backup compares only the files that have changed since.

The cache is encrypted, and may be deleted at any time: a backup without it compares every file with the catalog. So
does one backup each week, and every backup after a change of the settings that the cache depends on.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import msgspec
from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV
from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.notes import StateFiles
from capsa.client.changes.additions import FolderState
from capsa.client.scan.mounts import Mounts
from capsa.client.scan.scanner import Rows
from capsa.core.backup.settings import BackupSettings
from capsa.core.keys import Label, derive
from capsa.runtime import Lane

VALID_SECONDS: Final = 7 * 86400
_TAG_SIZE: Final = 16
_VERSION: Final = b"2"
"""Increase this when a scan marks further kinds of files as doubtful, so that earlier caches are not used."""


class CachedScan(Struct, frozen=True, array_like=True):
    """The cached result of a folder's last backup, from which the next backup recognises unchanged files."""

    compared: float
    """The Unix time at which a backup last compared every file."""
    rows: Rows
    doubtful: set[str]
    """The stored paths that the next backup must compare with the catalog, even if they look unchanged."""
    catalog: FolderState
    """The state of the folder's catalog entries after the backup, which reveals later changes by other writers."""
    snapshot: str
    """The id of a snapshot that contains the scanned file versions; empty if there is none."""
    has_remote: bool
    """Whether any of the scanned files has no local copy."""
    drops_local_copies: bool = False
    """Whether the backup was asked to keep no local copy."""
    has_waiting: bool = False
    """Whether any file kept an unwanted local copy, because it was not stored anywhere else yet."""

    @property
    def has_local_copies(self) -> bool:
        return self.has_waiting or not self.drops_local_copies


class ScanCache:
    """The encrypted file with a folder's last scan. Only the process that holds the folder's lock may write it."""

    def __init__(self, connection: CommandContext, settings: BackupSettings) -> None:
        self._connection = connection
        self._stored_path = settings.key
        self._notes = StateFiles(connection.home.root)
        secret = derive(connection.keys.catalog, Label.FILE_STAMP, salt=f"scan of {settings.key}".encode())
        self._name, self._cipher = f"scan-{blake3(secret).hexdigest(16)}", AESSIV(secret)
        mounts = Mounts(settings.folder)
        copies = connection.facts.copies if settings.copies is None else settings.copies
        self._settings = [ascii((mounts.top, sorted(mounts.disks.items()), copies, settings.mirror is None)).encode()]
        self._settings.append(_VERSION)

    async def read(self) -> CachedScan | None:
        """Return the cached scan; None if it is missing, damaged or outdated."""
        connection = self._connection
        sealed = await connection.workers.run(Lane.SEAL, self._notes.read, self._name)
        # A node that has lost its journal has also lost the origins of the files, which a mirror needs.
        if sealed and await connection.files().journal.recall_folder(self._stored_path, sealed[:_TAG_SIZE]):
            with suppress(InvalidTag, msgspec.DecodeError):
                cached = await connection.workers.run(Lane.SEAL, self._open, sealed)
                return cached if 0 <= connection.clock.now() - cached.compared < VALID_SECONDS else None
        return None

    async def write(self, cached: CachedScan) -> None:
        """Replace the cached scan, if the disk has space for it."""
        tag = await self._connection.workers.run(Lane.SEAL, self._seal, cached)
        await self._connection.files().journal.remember_folder(self._stored_path, tag)

    def _open(self, sealed: bytes) -> CachedScan:
        return msgspec.msgpack.decode(self._cipher.decrypt(sealed, self._settings), type=CachedScan)

    def _seal(self, cached: CachedScan) -> bytes:
        self._notes.write(self._name, sealed := self._cipher.encrypt(msgspec.msgpack.encode(cached), self._settings))
        return sealed[:_TAG_SIZE]
