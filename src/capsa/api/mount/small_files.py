"""Prefetch small files for programs such as `tar`, which would otherwise wait for each file of a folder in turn."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.api.mount.spans import OpenFile
from capsa.api.mount.stats import Stat
from capsa.core.catalog.entries import VersionEntry
from capsa.runtime import TaskGroup
from capsa.suppression import suppress_and_log

_FIRST_WINDOW: Final = 8
_WINDOW_MAX: Final = 256
"""The maximum number of files to prefetch together."""
_GROWTH: Final = 4
"""How many files are prefetched next for each prefetched file that was opened."""
_CONTENT_SIZE_MAX: Final = 4 * 1024 * 1024
"""The maximum total size of the files that are prefetched together."""
_PACKS_SIZE_MAX: Final = 8 * 1024 * 1024
"""The maximum total size of their packs. After many backups, each file of a folder may be in another pack."""
_WAIT_SECONDS: Final = 1.0
"""How long a file waits for its batch before it is fetched alone, because another file of the batch may be stuck."""

Opened: TypeAlias = tuple[OpenFile, Stat]


class FollowingFiles(Struct, frozen=True):
    """The files that follow an opened file in the catalog, also in other folders."""

    versions: Callable[[int], Awaitable[dict[str, VersionEntry]]]
    """Reads the next N catalog entries after the opened file, and returns the regular files, keyed by mount path."""
    open_all: Callable[[Mapping[str, VersionEntry]], Awaitable[dict[str, Opened]]]
    """Opens some of these files together, and leaves out those that fail."""


class _Batch(Struct):
    """Files that are prefetched together."""

    paths: frozenset[str] = frozenset()
    """The files that wait for this batch if they are opened before it has arrived."""
    files: dict[str, Opened] = {}
    """The files that have arrived, and were not opened since."""
    used: int = 0
    """The number of files that were opened."""


class FilePrefetcher:
    """Detects that files are opened in the order of the catalog, and prefetches more of them the longer that goes on.

    The catalog's order is nearly that of a depth-first traversal. A program that opens one file, or files that lie far
    apart, causes no prefetching. At most two batches are kept in memory.
    """

    def __init__(self, tasks: TaskGroup) -> None:
        self._tasks = tasks
        self._batch = _Batch()
        """The newest batch."""
        self._older_batch = _Batch()
        self._task: asyncio.Task[None] | None = None
        self._after_last_miss: FollowingFiles | None = None
        """The files behind the last file that was opened without having been prefetched."""

    def take(self, path: str) -> Opened | None:
        """Return a prefetched file, and forget it; None if it has not arrived. This is thread-safe."""
        for batch in (self._batch, self._older_batch):
            if (found := batch.files.pop(path, None)) is not None:
                # A count that is lost between two threads only makes the next batch smaller.
                batch.used += 1
                return found
        return None

    async def wait_for(self, path: str) -> Opened | None:
        """Like `take`, but wait a moment for a file that is being fetched."""
        if self._task is not None and not self._task.done() and path in self._batch.paths:
            await asyncio.wait([self._task], timeout=_WAIT_SECONDS)
            # A batch that is late must not delay each of its files.
            self._batch.paths = frozenset()
        return self.take(path)

    def follow(self, path: str, source: FollowingFiles) -> None:
        """Note that a file was not prefetched, and begin to fetch the next files if it continues a traversal."""
        if self._task is None or self._task.done():
            previous, self._after_last_miss = self._after_last_miss, source
            if previous is not None:
                self._task = self._tasks.create_task(self._prefetch(path, source, previous))

    def close(self) -> None:
        """End the fetch that is under way."""
        if self._task is not None:
            self._task.cancel()

    async def _prefetch(self, path: str, source: FollowingFiles, previous: FollowingFiles) -> None:
        with suppress_and_log(Exception, reason="A program that really opens one of the files gets the error then."):
            used, self._batch.used = self._batch.used, 0
            if not used and path not in await previous.versions(_FIRST_WINDOW):
                return
            window = min(max(_GROWTH * used, _FIRST_WINDOW), _WINDOW_MAX)
            following = await source.versions(window)
            wanted = _within_limits({name: one for name, one in following.items() if name not in self._batch.files})
            if wanted:
                self._older_batch, self._batch = self._batch, _Batch(frozenset(wanted))
                self._batch.files = await source.open_all(wanted)


def _within_limits(versions: Mapping[str, VersionEntry]) -> dict[str, VersionEntry]:
    """Return the leading files that fit into one batch."""
    wanted: dict[str, VersionEntry] = {}
    packs: set[bytes] = set()
    content_size = 0
    packs_size = 0
    for path, version in versions.items():
        content_size += version.size
        if version.packing is not None and version.root not in packs:
            packs.add(version.root)
            packs_size += version.packing.pack_size
        if content_size > _CONTENT_SIZE_MAX or packs_size > _PACKS_SIZE_MAX:
            break
        wanted[path] = version
    return wanted
