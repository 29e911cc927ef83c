"""In-memory storage for Finder's `.DS_Store` files.

capsa does not store these files, but Finder fails to copy a folder unless it can read them back.
"""

from __future__ import annotations

from typing import Final

from capsa.core.files.names import last_part

FILE_SIZE_MAX: Final = 1024 * 1024
"""The maximum size in bytes of a `.DS_Store` file in memory. A larger file is kept as an empty file."""
_SIZE_MAX: Final = 4 * 1024 * 1024
_FILES_MAX: Final = 1000


def is_scratch(path: str) -> bool:
    """Whether a path names a `.DS_Store` file, which is kept only in memory."""
    return last_part(path) == ".DS_Store"


class Scratch:
    """A bounded in-memory cache of the most recently written `.DS_Store` files, by path."""

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}

    def keep(self, path: str, data: bytes) -> None:
        """Put a file's content into the cache, and evict the oldest files if the cache is too large."""
        self.files.pop(path, None)
        self.files[path] = data
        while len(self.files) > _FILES_MAX or sum(map(len, self.files.values())) > _SIZE_MAX:
            del self.files[next(iter(self.files))]
