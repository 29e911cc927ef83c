"""`put -r --mirror`: have the current view follow folders that were just put.

All folders are compared first, then `before` is awaited, which makes a snapshot, and only then anything is removed. A
process that dies between leaves the rest to the next put.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import TypeAlias

from capsa.api.files.put_run import UNSTORED_MAX
from capsa.api.files.sources import PutSources, is_folder
from capsa.client.catalog.removal import Removed
from capsa.client.puts.file_writer import Files
from capsa.client.puts.mirror import FolderMirror, StoredFolder
from capsa.client.puts.walk import shown
from capsa.core.files.mirror import FEW, MirrorLimit
from capsa.core.text.quantities import count_of
from capsa.errors import CapsaError, RefusedError, SurpriseError, from_wire

Before: TypeAlias = Callable[[], Awaitable[None]]
"""Makes a snapshot of all that is to be removed; raises `CapsaError` if it is not whole."""


class Mirror:
    """Takes out of the view what is no longer in some folders."""

    def __init__(self, files: Files, sources: PutSources, limit: MirrorLimit) -> None:
        """Prepare it for the folders of a put that has ended."""
        self._limit = limit
        self._unstored = sources.unstored
        self._mirrors = [
            FolderMirror(
                files,
                StoredFolder(
                    path, sources.key_of(path), sources.exclusions.of(path), borders=sources.borders_of(Path(path))
                ),
                sources.unstored,
            )
            for path in sources.paths
            if is_folder(path)
        ]

    async def preview(self) -> AsyncIterator[Removed]:
        """Yield the keys that would go, and those that are retained; raise `RefusedError` if these are too many."""
        async for removed in self._compare([], tell=True):
            yield removed

    async def carry_out(self, before: Before) -> AsyncIterator[Removed]:
        """Remove what is gone, and yield each key, with an error if it is retained and stays.

        Raises `RefusedError`, with nothing removed, if it is too much, and what `before` raises.
        """
        going: list[int] = []
        async for retained in self._compare(going):
            yield retained
        if not any(going):
            return
        try:
            await before()
        except CapsaError as error:
            message = f"No snapshot could be finished, so nothing was taken out of the view: {error.message}"
            raise from_wire(error.kind, message, error.hint) from None
        for mirror, most in zip(self._mirrors, going, strict=True):
            async for removed in _remove(mirror, most):
                yield removed

    async def _compare(self, going: list[int], *, tell: bool = False) -> AsyncIterator[Removed]:
        """Count what goes in each folder, and yield what is retained; `tell` of the others, too."""
        if len(self._unstored) >= UNSTORED_MAX:
            raise RefusedError(
                "Too many files could not be stored: nothing was taken out of the view.",
                "See why they failed, then run the command again.",
            )
        for mirror in self._mirrors:
            gone = there = 0
            async for share in mirror.shares():
                for retained in share.retained:
                    yield retained
                for view in share.gone if tell else ():
                    yield Removed(view.key, len(view.versions), sum(version.size for version in view.versions))
                gone += len(share.gone)
                there += share.there
            _check(mirror.folder, gone, there + gone, self._limit)
            going.append(gone)


async def _remove(mirror: FolderMirror, most: int) -> AsyncIterator[Removed]:
    """Look again, since a snapshot takes its time, and remove at most so many keys."""
    left = most
    async for share in mirror.shares():
        left -= len(share.gone)
        if left < 0:
            raise RefusedError(
                f"More files vanished from {shown(mirror.folder.folder)} meanwhile: the rest stays.",
                "Run the command again.",
            )
        async for removed in mirror.remove(share.gone):
            if not isinstance(removed.error, SurpriseError):  # another command changed it, and it stays
                yield removed


def _check(folder: StoredFolder, gone: int, files: int, limit: MirrorLimit) -> None:
    """Raise `RefusedError` if so many files may not go."""
    name = shown(folder.folder)
    if gone > FEW and folder.is_empty:
        raise RefusedError(
            f"{name} is empty, but {count_of(gone, 'file')} came from it: nothing was taken out of the view.",
            "Is its disk mounted? 'capsa rm -r' removes what is stored.",
        )
    if gone > limit.most(files):
        raise RefusedError(
            f"{gone:,} of {count_of(files, 'file')} are no longer in {name}: nothing was taken out of the view.",
            f"If they are to go, add --mirror-max {gone}.",
        )
