"""Keep the encrypted blocks of an unfinished restore in a hidden folder, until their files can be written.

The folder is on the disk that is restored to, since the data directory may be on a much smaller one. Each file is named
by the hash of its content and checked when it is read, so nothing is synced. All methods block, and run in a worker
thread.
"""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Iterable
from contextlib import suppress
from enum import StrEnum
from pathlib import Path

from capsa.core.ids import Buffer, block_id
from capsa.core.messages import PAYLOAD_SIZE_MAX
from capsa.errors import RefusedError, from_os_error
from capsa.platform.accounts import own_account
from capsa.platform.files import long_path
from capsa.platform.privacy import create_private_folder
from capsa.platform.space import available_space
from capsa.platform.status import read_status


class Spooled(StrEnum):
    """The kinds of files in an unfinished restore's download cache. Each value is the name of a subfolder."""

    BLOCK = "blocks"
    CLAIM_PART = "claims"
    VISIT = "visits"
    """A marker file with a node's id, which records that the restore has fetched all it needs from that node."""


class Spool:
    """A content-addressed cache in one or more folders. It writes to the last one, which it creates when needed."""

    def __init__(self) -> None:
        self.folders: list[Path] = []
        self.stored: dict[Spooled, dict[bytes, Path]] = {kind: {} for kind in Spooled}
        """The index of a restore's download cache: for each kind of file, maps content hashes to subfolders."""

    def add_folder(self, folder: Path) -> None:
        """Add a spool folder: index the files that an earlier restore left there, and write new files to it."""
        self.folders = [*(other for other in self.folders if other != folder), folder]
        for kind in Spooled if _is_ours(folder) else ():
            subfolder = long_path(folder) / kind
            for path in subfolder.glob("*"):
                with suppress(ValueError):
                    self.stored[kind][bytes.fromhex(path.name)] = subfolder

    def read(self, kind: Spooled, digest: bytes) -> bytes | None:
        """Return a file's content; None if it is missing or damaged."""
        with suppress(KeyError, OSError), (self.stored[kind][digest] / digest.hex()).open("rb") as file:
            if block_id(data := file.read(PAYLOAD_SIZE_MAX)) == digest:
                return data
        self.discard(kind, [digest])
        return None

    def write(self, kind: Spooled, data: Buffer) -> None:
        """Store a file; `NoSpaceError` on a full disk."""
        folder, digest = self.folders[-1], block_id(data)
        try:
            if not os.path.lexists(long_path(folder)):
                long_path(folder).parent.mkdir(parents=True, exist_ok=True)
                # If root restores, the folder stays owned by root, so that no other user can put links into it.
                with suppress(FileExistsError):
                    create_private_folder(long_path(folder))
            if not _is_ours(folder):
                raise RefusedError(f"{folder} is a link, or not yours.", "Remove it, or restore to another place.")
            (subfolder := long_path(folder) / kind).mkdir(exist_ok=True)
            (new := subfolder / f"{digest.hex()}.new").write_bytes(data)
            new.replace(subfolder / digest.hex())
        except OSError as error:
            raise from_os_error(error, f"{folder} cannot be written", "Free space, or restore elsewhere.") from error
        self.stored[kind][digest] = subfolder

    def discard(self, kind: Spooled, digests: Iterable[bytes]) -> None:
        """Delete the spooled files with the given hashes. Missing files are ignored."""
        for digest in digests:
            with suppress(KeyError, OSError):
                (self.stored[kind].pop(digest) / digest.hex()).unlink()

    def free_size(self) -> int:
        """Return the free space, in bytes, of the disk that holds the spool."""
        for folder in self.folders[-1].absolute().parents:
            with suppress(OSError):
                return available_space(folder).free
        return 0

    def remove(self) -> None:
        """Delete the folders in which a restore has cached downloaded blocks.

        Their parents keep their times, since these may have just been restored.
        """
        for folder in map(long_path, filter(_is_ours, self.folders)):
            with suppress(OSError):
                parent = folder.parent.stat()
                shutil.rmtree(folder)
                os.utime(folder.parent, ns=(parent.st_atime_ns, parent.st_mtime_ns))


def _is_ours(folder: Path) -> bool:
    """Whether a folder exists, and no other user can have put links into it."""
    with suppress(OSError):
        found = read_status(folder, follow=False)
        return not stat.S_ISLNK(found.st_mode) and found.st_uid == own_account()
    return False
