"""A persistent index of spent catalog pages, which contain only removed files, so that listings can skip them.

See `capsa.core.catalog.live`. The index holds the ids of encrypted pages, which are not secret. It is only a cache: a
listing rebuilds it if it is missing.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.core.ids import ID_SIZE, BlockId

FILE: Final = "spent"
_PAGES_MAX: Final = 200_000
"""The number of page ids above which the index is reset, because most then belong to replaced pages.

This is enough for four million removed files.
"""
_WORTH_SAVING: Final = 32
_COUNT_SIZE: Final = 8


class SpentIndex:
    """The ids of the catalog pages that contain only removed files, cached in a file in the data directory.

    The file holds the number of catalog entries at the time of saving, followed by the ids.
    """

    def __init__(self, root: Path) -> None:
        self._path = root / FILE
        self._pages: set[BlockId] | None = None
        self._entries = 0
        self._saved = 0

    def pages_of(self, entries: int) -> set[BlockId]:
        """Return the set of pages that listings can skip, to which readers may add.

        `entries` is the current number of catalog entries. The set is reset if that number has decreased.
        """
        if self._pages is None:
            self._pages = self._load()
            self._saved = len(self._pages)
        # If entries were lost, they may have been removals, whose files must then be listed again.
        if entries < self._entries or len(self._pages) > _PAGES_MAX:
            self._pages, self._saved = set(), 0
            with suppress(OSError):
                self._path.unlink()
        self._entries = entries
        return self._pages

    def save(self) -> None:
        """Write the index to disk if enough pages were added. Write errors are ignored."""
        if self._pages is not None and len(self._pages) >= self._saved + _WORTH_SAVING:
            # This is imported late to speed up the start, because few listings have to save the index.
            from capsa.stores.ownership import write_file

            self._saved = len(self._pages)
            with suppress(OSError):
                write_file(self._path, self._entries.to_bytes(_COUNT_SIZE, "big") + b"".join(self._pages))

    def _load(self) -> set[BlockId]:
        data = b""
        with suppress(OSError), self._path.open("rb") as file:
            data = file.read(_COUNT_SIZE + ID_SIZE * _PAGES_MAX)
        self._entries = int.from_bytes(data[:_COUNT_SIZE], "big")
        return {BlockId(data[start : start + ID_SIZE]) for start in range(_COUNT_SIZE, len(data), ID_SIZE)}
