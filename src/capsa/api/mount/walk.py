"""Prefetch folder listings for programs such as `find`, which would otherwise wait for each folder in turn."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from stat import S_ISDIR
from typing import Final

from msgspec import Struct

from capsa.api.mount.stats import Stat
from capsa.errors import CapsaError
from capsa.suppression import suppress_and_log

_AHEAD_MAX: Final = 2000
"""The maximum number of directory entries to prefetch."""
_AHEAD_STEP: Final = 50
_AHEAD_SECONDS: Final = 0.5
_COMING_MAX: Final = 10_000


class Listing(Struct, frozen=True):
    """One page of a folder's entries in a mount."""

    entries: list[tuple[str, Stat]]
    rest: str | None = None
    """The position at which the next page starts; None on the last page."""

    def folders(self, path: str) -> list[str]:
        """Return the paths of the listed subfolders in reverse order, ready to be pushed on a stack."""
        return [f"{path}/{name}" for name, found in reversed(self.entries) if S_ISDIR(found.access.mode)]


class ListingPrefetcher:
    """Detects a depth-first traversal of a mount, and prefetches more listings the longer it continues."""

    def __init__(self, list_folder: Callable[[str], Awaitable[Listing | None]]) -> None:
        self._list_folder = list_folder
        self._coming: list[str] = []
        self._steps = 0
        self.listed: dict[str, Listing] = {}
        """The prefetched listings, by folder path."""

    async def follow(self, path: str, listing: Listing) -> None:
        """Record a listing that was not prefetched, and prefetch the next folders if it continues a traversal."""
        # Two concurrent traversals only make prefetching less effective.
        coming, self._coming = self._coming[-_COMING_MAX:], []
        self._steps = self._steps + 1 if coming[-1:] == [path] else 0
        if path in coming:
            del coming[coming.index(path) :]
        coming += listing.folders(path)
        listed: dict[str, Listing] = {}
        left = min(_AHEAD_STEP * (self._steps - 1), _AHEAD_MAX)
        with suppress_and_log(
            TimeoutError, CapsaError, reason="A program that really lists the prefetched folder gets the error then."
        ):
            async with asyncio.timeout(_AHEAD_SECONDS):
                while left > 0 and coming and (found := await self._list_folder(coming[-1])) is not None:
                    listed[folder := coming.pop()] = found
                    coming += found.folders(folder)
                    left -= len(found.entries) + 1
        self._coming, self.listed = coming, listed
