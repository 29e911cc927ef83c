"""Finder's `.DS_Store` files: they are not stored, but Finder fails to copy a folder unless it finds them again."""

from __future__ import annotations

from typing import Final

from capsa.core.files.names import last_part

FILE_SIZE_MAX: Final = 1024 * 1024
"""Of a larger one, nothing is kept."""
_SIZE_MAX: Final = 4 * 1024 * 1024
_FILES_MAX: Final = 1000


def is_scratch(path: str) -> bool:
    """Whether a file of this key is kept only in memory."""
    return last_part(path) == ".DS_Store"


class Scratch:
    """The last ones that were written, by their keys."""

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}

    def keep(self, path: str, data: bytes) -> None:
        """Keep one, in place of the oldest."""
        self.files.pop(path, None)
        self.files[path] = data
        while len(self.files) > _FILES_MAX or sum(map(len, self.files.values())) > _SIZE_MAX:
            del self.files[next(iter(self.files))]
