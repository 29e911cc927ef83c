"""Find the keys whose files are no longer in the folder that this home stored them from, and remove them.

Nothing of other devices, of other folders or of single puts is found, nor what `StoredFolder` is not sure about.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Sequence

from msgspec import Struct

from capsa.client.catalog.contents import Contents
from capsa.client.catalog.removal import Removed
from capsa.client.catalog.versions import version_id
from capsa.client.puts.file_writer import Files
from capsa.client.puts.journal import Origin
from capsa.client.puts.missing import LocalState, StoredFolder
from capsa.core.catalog.view import KeyView
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.text.times import rfc3339
from capsa.errors import RefusedError
from capsa.runtime import Lane


class KeyShare(Struct, frozen=True):
    """Some keys of a folder: how many have their files `there`, and those whose files are gone.

    What is `retained` is gone, too, but stays stored.
    """

    there: int
    gone: Sequence[KeyView]
    retained: Sequence[Removed]


class FolderMirror:
    """Compares what is stored from a folder with the folder."""

    def __init__(self, files: Files, folder: StoredFolder, unstored: Collection[tuple[int, int]]) -> None:
        """Compare a folder with what this device stored from it.

        `unstored` are sizes and times of files that could not be stored: one may have been renamed, so what is equal
        stays.
        """
        self.folder = folder
        self._files = files
        self._unstored = unstored

    async def shares(self) -> AsyncIterator[KeyShare]:
        """Yield all stored keys of the folder, many at a time, in order; `IncompleteError` rather than a guess."""
        self.folder.begin()
        contents = await self._files.catalog.contents()
        async for views in _own(contents, self.folder.prefix, self._files.device):
            share = await self._compare(views)
            if share.gone:
                contents.check_whole("Nothing was taken out of the view")
            yield share

    async def remove(self, views: Sequence[KeyView]) -> AsyncIterator[Removed]:
        """Remove keys with all their versions, except those that hold another version by now."""
        expected = {version_id(view.versions[0]) for view in views}
        async for removed in self._files.remover.remove(
            [view.key for view in views], expected=lambda held: held in expected
        ):
            yield removed

    async def _compare(self, views: Sequence[KeyView]) -> KeyShare:
        states = await self._files.workers.run(Lane.SEAL, self.folder.look_up_all, [view.key for view in views])
        missing = [
            Origin(view.key, version_id(view.versions[0]), place)
            for view in views
            if isinstance(place := states[view.key], str) and not self._may_be_renamed(view)
        ]
        found = await self._files.journal.came_from(missing)
        gone, retained, now = [], [], self._files.clock.now()
        for view in views:
            if view.key not in found:
                continue
            until = max(version.retain_until for version in view.versions)
            if until > now:
                text = f"{view.key} is no longer at home, but retained until {rfc3339(until)}: it stays."
                retained.append(Removed(view.key, error=RefusedError(text)))
            else:
                gone.append(view)
        return KeyShare(sum(state is LocalState.THERE for state in states.values()), gone, retained)

    def _may_be_renamed(self, view: KeyView) -> bool:
        return (view.versions[0].size, view.versions[0].mtime_ns) in self._unstored


async def _own(contents: Contents, prefix: str, device: NodeId) -> AsyncIterator[list[KeyView]]:
    """Yield the keys that have only versions of this device."""
    views: list[KeyView] = []
    async for view in contents.scan(prefix):
        if all(version.dot.device == device for version in view.versions):
            views.append(view)
        if len(views) == LIST_MAX:
            yield views
            views = []
    if views:
        yield views
