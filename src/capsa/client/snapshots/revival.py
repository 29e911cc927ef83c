"""Restore the forgotten snapshots of an earlier catalog from the bins, with their original names and times."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import suppress

from capsa.client.catalog.contents import CatalogView
from capsa.client.listings.snapshots import StoredSnapshot, UnreadableSnapshot, open_snapshot, read_snapshots
from capsa.client.puts.file_writer import FileWriter
from capsa.client.scan.jobs import Progress, Stored
from capsa.client.snapshots.maker import SnapshotService
from capsa.client.snapshots.rewind import find_released
from capsa.core.catalog.pages import PageRef
from capsa.core.catalog.scan import PathRange
from capsa.core.snapshots.differences import Differences
from capsa.core.snapshots.listing import pages_of, versions_on
from capsa.core.text.times import show_moment
from capsa.errors import IncompleteError, IntegrityError, LostConnectionError, NotFoundError, UnreachableError


class Revival:
    """Recreates the snapshots that an earlier catalog had. Tree leaves that they share are read only once."""

    def __init__(self, files: FileWriter, service: SnapshotService, progress: Progress) -> None:
        self._files = files
        self._link = files.recorder.link
        self._service = service
        self._progress = progress
        self._claimed = set[PageRef]()
        """A cache of the leaves of current snapshots' file trees whose files were all found still claimed (pinned)."""
        self._fetched = set[object]()
        """The files (by cap) and file tree leaves (by id) of forgotten snapshots that need no further download."""

    async def run(self, past: CatalogView, folder: str) -> AsyncIterator[StoredSnapshot | Stored]:
        """Recreate the missing snapshots that the catalog `past` had within a folder; yield each snapshot or its error.

        A current snapshot with the same name and time but other contents, as after `rm --from-snapshots`, is forgotten.
        """
        found = await read_snapshots(self._link, past, with_unreadable=True)
        wanted = [one for one in found if not isinstance(one, UnreadableSnapshot)]
        for one in found:
            if isinstance(one, UnreadableSnapshot) and not one.lost:
                reason = UnreachableError(
                    "No node that answers has its file.", "Try again when more nodes are running."
                )
                yield Stored("a snapshot of that time", error=reason)
        today = await read_snapshots(self._link, await self._files.catalog.contents())
        last, right, outdone = dict[str, StoredSnapshot](), list[StoredSnapshot](), list[StoredSnapshot]()
        for old in (one for one in wanted if any(one.prefix in paths for paths in PathRange.of_folder(folder))):
            twins = [one for one in today if _label(one) == _label(old) and one not in right]
            try:
                if twin := await self._find_intact(twins, old):
                    right.append(twin)
                    continue
                await self._fetch(old)
                last[old.prefix] = await self._service.revive(old, last.get(old.prefix))
            except LostConnectionError:
                raise
            except (IntegrityError, NotFoundError, UnreachableError) as error:
                # If the old snapshot cannot be recreated, its current variants are kept rather than forgotten.
                right += twins
                yield Stored(f"snapshot of {show_moment(old.created)}", error=error)
            else:
                outdone += twins
                yield last[old.prefix]
        if outdone := [one for one in dict.fromkeys(outdone) if one not in right]:
            with suppress(IncompleteError):
                await self._service.forget(outdone)

    async def _find_intact(self, twins: Sequence[StoredSnapshot], old: StoredSnapshot) -> StoredSnapshot | None:
        """Find an existing snapshot that makes it unnecessary to recreate the snapshot `old`; None if there is none.

        `twins` are the candidates. A match has the same contents, and none of its data was released (unpinned).
        """
        for twin in twins:
            differences = Differences(
                [old.record.listing], [twin.record.listing], PathRange(), look=lambda one: one.cap
            )
            with suppress(IntegrityError, NotFoundError):
                if not await open_snapshot(self._link, old).drive(differences.next_one()) and await self._is_kept(twin):
                    return twin
        return None

    async def _is_kept(self, snapshot: StoredSnapshot) -> bool:
        listing = open_snapshot(self._link, snapshot)
        leaves, pages = await listing.drive(pages_of(snapshot.record.listing))
        for leaf in (leaf for leaf in leaves if leaf.child.page not in self._claimed):
            if await find_released(self._link, (one.claim for one in await listing.drive(versions_on(leaf)))):
                return False
            self._claimed.add(leaf.child.page)
        return not await find_released(self._link, (snapshot.entry.claim, *(page.claim for page in pages.values())))

    async def _fetch(self, snapshot: StoredSnapshot) -> None:
        """Download a forgotten snapshot's removed files to the local node, so that the snapshot can be recreated.

        This is needed because other nodes give no proofs of storage for blocks in their bins (trash).
        """
        listing, today = open_snapshot(self._link, snapshot), await self._files.catalog.contents()
        leaves, _ = await listing.drive(pages_of(snapshot.record.listing))
        for leaf in (leaf for leaf in leaves if leaf.child.page.id not in self._fetched):
            shown = [one for one in await listing.drive(versions_on(leaf)) if one.cap not in self._fetched]
            views = await today.look_up_all(one.key for one in shown)
            gone = [one for one in shown if all(now.cap != one.cap for now in views[one.key].readable)]
            await self._files.restorer.fetch(gone, self._progress)
            self._fetched |= {leaf.child.page.id, *(one.cap for one in gone)}


def _label(snapshot: StoredSnapshot) -> tuple[object, ...]:
    return snapshot.maker, snapshot.prefix, snapshot.created, snapshot.name
