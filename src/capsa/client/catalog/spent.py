"""The home's index of spent catalog pages (`capsa.core.catalog.live`), by which listings skip removed keys.

It has ids of encrypted pages, which are no secret. Nothing depends on it: a listing that finds none makes it again.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.core.ids import ID_SIZE, BlockId

FILE: Final = "spent"
_PAGES_MAX: Final = 200_000
"""Enough for four million removed keys. Beyond it, most ids are those of pages that were replaced: it begins anew."""
_WORTH_SAVING: Final = 32
_COUNT_SIZE: Final = 8


class SpentIndex:
    """The spent pages that were found in this home. Its file has the number of entries then, and the ids."""

    def __init__(self, root: Path) -> None:
        self._path = root / FILE
        self._pages: set[BlockId] | None = None
        self._entries = 0
        self._saved = 0

    def pages_of(self, entries: int) -> set[BlockId]:
        """Return the spent pages of a catalog with so many entries, for its readers to add to."""
        if self._pages is None:
            self._pages = self._load()
            self._saved = len(self._pages)
        if entries < self._entries or len(self._pages) > _PAGES_MAX:  # lost entries may have been removals
            self._pages, self._saved = set(), 0
            with suppress(OSError):
                self._path.unlink()
        self._entries = entries
        return self._pages

    def save(self) -> None:
        """Keep what was found for the next program, if it is much and the disk takes it."""
        if self._pages is not None and len(self._pages) >= self._saved + _WORTH_SAVING:
            from capsa.stores.ownership import write_file  # here, since few listings find so much

            self._saved = len(self._pages)
            with suppress(OSError):
                write_file(self._path, self._entries.to_bytes(_COUNT_SIZE, "big") + b"".join(self._pages))

    def _load(self) -> set[BlockId]:
        data = b""
        with suppress(OSError), self._path.open("rb") as file:
            data = file.read(_COUNT_SIZE + ID_SIZE * _PAGES_MAX)
        self._entries = int.from_bytes(data[:_COUNT_SIZE], "big")
        return {BlockId(data[start : start + ID_SIZE]) for start in range(_COUNT_SIZE, len(data), ID_SIZE)}
