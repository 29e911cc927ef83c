"""A disk whose links may lead to another disk's files, which are only read."""

from __future__ import annotations

import os

from capsa.stores.disk import SystemDisk, SystemFile


class BorrowingDisk(SystemDisk):
    """A disk whose links lead to files that are only read."""

    def open(self, name: str, *, create: bool = False) -> SystemFile:
        path = self._root / name
        if create or not path.is_symlink():
            return super().open(name, create=create)
        return SystemFile(os.open(path, os.O_RDONLY | os.O_CLOEXEC), writable=False)
