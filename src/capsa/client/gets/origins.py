"""Record in the journal where on disk a restore has written the files of the owner's other computers.

A mirror removes only files that it knows to have been in the folder (`capsa.client.puts.mirror`).
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from functools import cache

from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.versions import version_id
from capsa.client.claim.journal import Journal, Origin
from capsa.client.files.disk_paths import part_of
from capsa.client.gets.order import Restored, RestoreOptions, selected
from capsa.client.scan.mounts import Mounts
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.restore_paths import RestorePath
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX
from capsa.errors import CapsaError, RefusedError
from capsa.runtime import Lane, Workers
from capsa.suppression import suppress_and_log


class RestoredOrigins:
    """Records where one restore writes files, so that a later backup can tell when they are deleted.

    Errors are only logged, so that they do not stop the restore.
    """

    def __init__(
        self, journal: Journal, current: CatalogView, order: RestoreOptions, home: NodeId, workers: Workers
    ) -> None:
        """Prepare to record where a restore writes files, so that a later backup can notice their deletion.

        Only files that are in the catalog `current`, and that a computer other than `home` stored last, are recorded.
        """
        self._journal = journal
        self._current = current
        self._order = order
        self._home = home
        self._workers = workers
        self._waiting: list[tuple[VersionEntry, RestorePath]] = []

    async def begin(self) -> None:
        """Before a restore starts, delete the journal's records that its files exist at the destination.

        Otherwise the files that an interrupted restore has not reached would seem deleted. Records of other locations
        stay, so that a restore into another folder does not disturb a backup.
        """
        versions = selected(self._current, self._order.selection)
        wanted = (one.key async for one in versions if self._counts(one) and self._order.wanted(one))
        with suppress_and_log(
            CapsaError,
            reason="Files that were missing before the restore still count as deleted until they are restored.",
        ):
            if await self._journal.knows_no_files():
                return
            async for paths in abatched(wanted, LIST_MAX):
                files: list[tuple[VersionEntry, RestorePath]] = []
                for view in (await self._current.look_up_all(paths)).values():
                    # A name that cannot be restored has no destination, and so no record to delete.
                    with suppress(RefusedError):
                        place = self._order.place(view.versions[0])
                        files += [(one, place) for one in view.versions]
                for some in batched(await self._workers.run(Lane.SEAL, self._origins, files), LIST_MAX):
                    await self._journal.forget_origins(some)

    async def add(self, restored: Restored) -> None:
        """Buffer the location on disk of a restored or already existing file, to be written to the journal."""
        if restored.error is None and restored.place and self._counts(restored.version):
            self._waiting.append((restored.version, restored.place))
        if len(self._waiting) == LIST_MAX:
            await self.flush()

    async def flush(self) -> None:
        """Write the buffered locations of restored files to the journal."""
        restored, self._waiting = self._waiting, []
        with suppress_and_log(
            CapsaError, reason="Without its record, a file that is deleted later merely stays stored."
        ):
            views = await self._current.look_up_all(one.key for one, _ in restored)
            others = {
                path: view.versions for path, view in views.items() if view.current and self._counts(view.current)
            }
            # Compare by content: the file may have been removed since the snapshot, and stored again unchanged.
            same = ((_counterpart(one, others.get(one.key, ())), place) for one, place in restored)
            listed = [(version, place) for version, place in same if version]
            if listed:
                await self._journal.note_restored(await self._workers.run(Lane.SEAL, self._origins, listed))

    def _counts(self, version: VersionEntry) -> bool:
        return version.dot.device != self._home and not version.is_folder_metadata

    def _origins(self, restored: Sequence[tuple[VersionEntry, RestorePath]]) -> list[Origin]:
        place_below = cache(Mounts(os.fspath(self._order.target)).place_below)
        return [
            Origin(one.key, version_id(one), place_below(place.folders).text_of(part_of(place.name)))
            for one, place in restored
        ]


def _counterpart(restored: VersionEntry, versions: Sequence[VersionEntry]) -> VersionEntry | None:
    """Return the restored version as the catalog has it; if it is gone, the newest one with the same content."""
    same = [one for one in versions if (one.kind, one.digest) == (restored.kind, restored.digest)]
    return next((one for one in same if one.dot == restored.dot), next(iter(same), None))
