"""`capsa.AsyncClient`: a home, for programs that use asyncio."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterable, AsyncIterator, Callable, Sequence
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import BinaryIO, Self, Unpack

from capsa.api.backup.arguments import BackupArguments
from capsa.api.backup.command import backup
from capsa.api.backup.jobs.editing import continue_backup, stop_backup
from capsa.api.backup.jobs.listing import list_backups
from capsa.api.backup.jobs.resume import dismiss_backup, restore_backup, resume_backup
from capsa.api.backup.jobs.targets import stop_using_target, use_target
from capsa.api.backup.request import BackupSummary
from capsa.api.backup.target_bins import EmptiedTargetBin, empty_target_bin
from capsa.api.backup.targets import sync_targets
from capsa.api.catalog import listing
from capsa.api.catalog.gaps import may_be_incomplete, may_end_incomplete
from capsa.api.catalog.lookup import refuse_caps, view_now
from capsa.api.copies import compaction, holders, offload
from capsa.api.copies.compaction import Compaction
from capsa.api.copies.holders import Holders
from capsa.api.copies.reconciliation import repair_copies, verify_and_count
from capsa.api.copies.wait import wait_for_copies
from capsa.api.drill.run import drill
from capsa.api.files import get, moves, put, remove
from capsa.api.files.album_copy import save_published
from capsa.api.files.bin import EmptiedBin, empty_bin, list_bin, restore, restore_at, without_asking
from capsa.api.files.open_file import AsyncStoredFile
from capsa.api.files.put import NewFile, PutArguments, PutFolderArguments
from capsa.api.files.put_run import stored_or_raise
from capsa.api.files.shares import share
from capsa.api.health.acknowledgement import acknowledge
from capsa.api.health.warnings import Topic
from capsa.api.home.connection import CommandContext
from capsa.api.open_home import OpenHome
from capsa.api.publications.folders import Album, leads_into_album, list_albums, publish, unpublish
from capsa.api.restore.plan import ArchiveArguments, RestoreArguments, RestoreSummary
from capsa.api.restore.run import dismiss_restore, restore_folder
from capsa.api.restore.tar import restore_as_tar
from capsa.api.restore.visits import OnWait, ignore_waiting
from capsa.api.results import (
    Backups,
    CopiedFile,
    FailedFile,
    FetchedFile,
    File,
    FileDetails,
    Listing,
    OffloadedFile,
    RemovedFile,
    Restoration,
    Resumption,
    SkippedFile,
    StoredFile,
    TrashEntry,
    Verification,
    Version,
    file_of,
    narrow,
)
from capsa.api.search import find
from capsa.api.search.find import FindArguments, FoundFile
from capsa.api.search.usage import DiskUsage, measure
from capsa.api.snapshots import point_in_time
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import Snapshot, list_snapshots
from capsa.api.snapshots.point_in_time import Change, When
from capsa.api.targets.addresses import BucketArguments
from capsa.api.targets.listing import Target, list_targets
from capsa.api.targets.tasks import AddedTarget, ImportedTarget, TargetUpdate, import_target
from capsa.api.thumbnails.update import update_thumbnails
from capsa.api.thumbnails.viewer import Abandoned, Viewer
from capsa.client.catalog.versions import Expected
from capsa.client.files.media import concerns_photo
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.catalog.entries import Entry
from capsa.core.drill import Drill
from capsa.core.files.caps import looks_like_cap
from capsa.core.files.names import prefix_spellings, spellings
from capsa.core.files.restore_paths import Selection
from capsa.core.snapshots.rules import KeepRules
from capsa.core.text.quantities import parse_duration
from capsa.errors import LockedError, UsageError


class AsyncClient(OpenHome):
    """A home: its files, its node and its network. Tasks may share one.

    It uses the home's running node; without one, it is the home's node itself for as long as it is open, and the copies
    that are missing then are made by the next one. Methods raise `capsa.errors.CapsaError`.
    """

    async def __aenter__(self) -> Self:
        await super().__aenter__()
        self.thumbnails_due = asyncio.Event()
        """Set when this client stores, removes, publishes or views photos: `update_thumbnails` may have work."""
        self._open.link.on_entries = self._notice_photos
        self._viewer = Viewer(self.thumbnails_due.set)
        self._stack.push_async_callback(self._viewer.close)
        return self

    def _notice_photos(self, entries: Sequence[Entry]) -> None:
        if any(map(concerns_photo, entries)):
            self.thumbnails_due.set()

    # --- storing

    async def put(
        self,
        path: str | os.PathLike[str],
        key: str | None = None,
        *,
        progress: Progress = ignore_progress,
        **options: Unpack[PutArguments],
    ) -> StoredFile:
        """Store a file under a key, by default its name; a repeat stores nothing twice.

        `options` are `copies`, `retain`, `private`, `new_version` and `wait`, as `PutArguments` says. Where the key
        holds other bytes, `RefusedError` is raised unless `new_version` is given.
        """
        connection = await self._unlocked()
        put_options = put.make_put_options(connection.clock.now(), options)
        return await put.put_file(connection, path, key, put_options, progress)

    async def write(
        self,
        key: str,
        data: bytes | BinaryIO | AsyncIterable[bytes],
        *,
        modified: datetime | None = None,
        expected: Expected | None = None,
        progress: Progress = ignore_progress,
        **options: Unpack[PutArguments],
    ) -> StoredFile:
        """Store bytes, or all that an open binary file or an asynchronous iterable gives, under a key; as `put`.

        `modified` is the time that the file keeps; by default now. `expected` is called with the id of the key's
        version, or None, when the file is recorded: where it says no, nothing is stored, and `SurpriseError` is raised.
        """
        connection = await self._unlocked()
        put_options = put.make_put_options(connection.clock.now(), options)
        return await put.write(connection, key, data, put_options, progress, modified, expected)

    async def write_several(
        self, files: Sequence[NewFile], **options: Unpack[PutArguments]
    ) -> list[StoredFile | FailedFile]:
        """Store many small files together, in a fraction of the time; one that fails does not stop the rest."""
        connection = await self._unlocked()
        put_options = put.make_put_options(connection.clock.now(), options)
        return await put.write_several(connection, files, put_options)

    async def put_folder(
        self,
        folder: str | os.PathLike[str],
        key: str | None = None,
        *,
        exclude: Sequence[str] = (),
        progress: Progress = ignore_progress,
        **options: Unpack[PutFolderArguments],
    ) -> AsyncIterator[StoredFile | FailedFile | SkippedFile | RemovedFile]:
        """Store all that lies in a folder, under keys that begin with `key`, by default the folder's name.

        `exclude` takes patterns as `.gitignore` has them. A file that fails does not stop the rest. Besides those of
        `put`, `options` are `snapshot` and `mirror`, as `PutFolderArguments` says.
        """
        connection = await self._unlocked()
        async for outcome in put.put_folder(connection, folder, key, options, exclude=exclude, progress=progress):
            yield outcome

    # --- backups

    async def backup(
        self,
        folder: str | os.PathLike[str],
        key: str | None = None,
        *,
        progress: Progress = ignore_progress,
        **options: Unpack[BackupArguments],
    ) -> BackupSummary:
        """Store a folder as it is, under `key` or its name, and make one snapshot; `BackupArguments` has the options.

        A file that fails does not stop the rest, and makes the snapshot partial. If the keep rules of a new schedule
        forget existing snapshots, a warning is logged first, and is repeated in the summary's `warnings`.
        """
        return await backup(await self._unlocked(), folder, key, options, progress=progress)

    @may_be_incomplete
    async def restore_folder(
        self,
        key: str | os.PathLike[str],
        target: str | os.PathLike[str] | None = None,
        *,
        in_place: bool = False,
        progress: Progress = ignore_progress,
        on_wait: OnWait = ignore_waiting,
        **options: Unpack[RestoreArguments],
    ) -> RestoreSummary:
        """Bring a folder or a file back as it was, into `target` or `in_place`; `RestoreArguments` has the options.

        It does not ask before it overwrites or deletes: `dry_run` tells what it would. With `wait`, `on_wait` gets the
        names of the computers that it waits for, and none when it continues.
        """
        if in_place + bool(target) + bool(options.get("into")) != 1:
            raise UsageError("Say where to restore it.", "Give one of a target, into and in_place=True.")
        options["into"] = options.get("into") or None  # an empty name must not mean the working directory
        return await restore_folder(
            await self._unlocked(), os.fspath(key), target or None, options, progress=progress, on_wait=on_wait
        )

    @may_be_incomplete
    async def restore_as_tar(
        self,
        key: str | os.PathLike[str],
        out: BinaryIO,
        *,
        progress: Progress = ignore_progress,
        **options: Unpack[ArchiveArguments],
    ) -> RestoreSummary:
        """Write a folder or a file as it was to a buffered binary stream, as a tar archive."""
        return await restore_as_tar(await self._unlocked(), os.fspath(key), out, options, progress=progress)

    async def dismiss_restore(self, key: str | os.PathLike[str]) -> None:
        """Give up an unfinished restore: from now on, backups take the files that are missing for deleted."""
        await dismiss_restore(await self._unlocked(), os.fspath(key))

    async def stop_backup(self, folder: str | os.PathLike[str]) -> None:
        """Stop the schedule of a folder, given by its path or key."""
        await stop_backup(await self._unlocked(), folder)

    async def continue_backup(self, folder: str | os.PathLike[str]) -> Resumption:
        """Have the node back up a folder again that was stopped, or is paused."""
        return await continue_backup(await self._unlocked(), folder)

    # --- fetching

    @may_be_incomplete
    async def get(
        self,
        key: str,
        target: str | os.PathLike[str] | None = None,
        *,
        version: str | int | None = None,
        at: When | None = None,
        overwrite: bool = False,
        progress: Progress = ignore_progress,
    ) -> FetchedFile:
        """Fetch a file, by key or cap, to a path, into a folder, or here under its own name: whole, or not at all."""
        return await get.get_file(
            await self._for(key, at, version),
            key,
            target,
            version=_text(version),
            overwrite=overwrite,
            progress=progress,
        )

    @may_end_incomplete
    async def get_folder(
        self,
        prefix: str,
        target: str | os.PathLike[str] = ".",
        *,
        at: When | None = None,
        overwrite: bool = False,
        progress: Progress = ignore_progress,
    ) -> AsyncIterator[FetchedFile | FailedFile]:
        """Fetch all that lies under a prefix into a folder; a repeat goes on where it stopped."""
        connection = await self._showing(at, prefix)
        asked = Selection.spellings(prefix)
        async for result in get.get_folder(connection, asked, Path(target), overwrite=overwrite, progress=progress):
            if isinstance(result, FailedFile):
                yield result
            elif result.is_counted:
                yield narrow(result, FetchedFile)

    @may_be_incomplete
    async def open(self, key: str, *, version: str | int | None = None, at: When | None = None) -> AsyncStoredFile:
        """Open a stored file for reading, by key or cap."""
        return await get.open_file(await self._for(key, at, version), key, _text(version))

    async def read(self, key: str, *, version: str | int | None = None, at: When | None = None) -> bytes:
        """Return all bytes of a file, by key or cap."""
        async with await self.open(key, version=version, at=at) as file:
            return await file.read()

    async def _for(self, what: str, at: When | None, version: str | int | None) -> CommandContext:
        """Open the keys unless it is a cap, which needs none, and is one version."""
        point_in_time.check_alone(at, what, version)
        return self._open if looks_like_cap(what) else await self._looking_back(at, what)

    async def _looking_back(self, at: When | None, key: str) -> CommandContext:
        return await point_in_time.catalog_at(await self._unlocked(), at, key)

    async def _showing(self, at: When | None, prefix: str) -> CommandContext:
        """Return a connection that shows the files under a prefix, which may lead into an album."""
        connection = await self._looking_back(at, prefix)
        return await view_now(connection, (prefix,)) if await leads_into_album(connection, prefix) else connection

    # --- the catalog

    @may_end_incomplete
    async def ls(self, prefix: str = "", *, at: When | None = None) -> AsyncIterator[File]:
        """List the files whose keys begin with a prefix, in order; `at` a time, as they were then."""
        async for copies in listing.list_files(await self._showing(at, prefix), prefix_spellings(prefix)):
            yield file_of(copies.version, copies)

    @may_be_incomplete
    async def browse(
        self, prefix: str = "", *, delimiter: str = "/", after: str = "", limit: int = 1000, at: When | None = None
    ) -> Listing:
        """List what a folder holds, a part at a time: `prefix` ends with `/`, and `after` is `next` of the last part.

        With an empty `delimiter`, all files whose keys begin with the prefix are listed, and no folders.
        """
        connection = await self._showing(at, prefix)
        return await listing.browse(connection, prefix, delimiter=delimiter, after=after, limit=limit)

    @may_end_incomplete
    async def find(self, pattern: str = "", **options: Unpack[FindArguments]) -> AsyncIterator[FoundFile]:
        """Find files by a word or a shell pattern of their names, and by `options`, among all that was ever stored."""
        async for found in find.find_files(await self._unlocked(), pattern, options):
            yield found

    @may_be_incomplete
    async def usage(self, prefix: str = "", *, depth: int = 1) -> DiskUsage:
        """Return how much is stored in each folder, what that costs, and what could be freed."""
        return await measure(await self._unlocked(), prefix, depth)

    @may_be_incomplete
    async def search(self, text: str, *, after: str = "", limit: int = 1000) -> Listing:
        """List files and folders by words of their names, a part at a time, as `browse`; a part may be empty."""
        return await find.search(await self._unlocked(), text, after=after, limit=limit)

    @may_be_incomplete
    async def look_up(self, key: str, *, version: str | int | None = None, at: When | None = None) -> File:
        """Return one file, or a version of it, at once: as `info`, without asking other computers."""
        return await listing.look_up(await self._for(key, at, version), key, _text(version))

    @may_be_incomplete
    async def info(self, key: str, *, at: When | None = None) -> File:
        """Return one file, with its copies; the members are asked for those of what another device stored."""
        return await holders.describe(await self._looking_back(at, key), key)

    @may_be_incomplete
    async def details(self, key: str, *, at: When | None = None) -> FileDetails:
        """Return how a file was stored, and where a link leads; unlike `info`, this reads the file's first block."""
        return await get.read_details(await self._looking_back(at, key), key)

    @may_be_incomplete
    async def holders(self, key: str, *, version: str | int | None = None) -> Holders:
        """Return which nodes have a file, and how much of it each proves to have now."""
        return await holders.find_holders(await self._unlocked(), key, _text(version))

    @may_be_incomplete
    async def history(self, key: str) -> list[Version]:
        """Return the versions of a file, newest first."""
        return [version for version, _ in await listing.list_versions(await self._unlocked(), spellings(key))]

    @may_be_incomplete
    async def share(self, key: str, *, at: When | None = None) -> str:
        """Return the cap of a file: a secret by which anybody in the network can read it, as it is now, or was `at`.

        Unlike the `cap` attribute of a `movable` file, this cap stays valid after compaction.
        """
        return (await share(await self._looking_back(at, key), spellings(key))).cap

    @may_be_incomplete
    async def copy(
        self,
        source: str,
        target: str,
        *,
        version: str | int | None = None,
        new_version: bool = False,
        merge: bool = False,
        expected: Expected | None = None,
    ) -> list[CopiedFile]:
        """Copy a file, one `version` of it, or a folder; privacy and the number of copies stay, and no data is sent.

        `target` is the new name; with a slash at its end, the folder to go into. `RefusedError` is raised, and nothing
        is copied, if it is a folder that exists, unless `merge` is given, or if a key holds other bytes, unless
        `new_version` is given, which merges, too. `expected` is called for the target as by `write`. A copy has no
        older versions, and is not retained.
        """
        copied = moves.copy_or_move(
            await self._unlocked(),
            source,
            target,
            move=False,
            new_version=new_version,
            merge=merge,
            version=_text(version),
            expected=expected,
        )
        return [narrow(one, CopiedFile) async for one in copied]

    @may_be_incomplete
    async def move(
        self,
        source: str,
        target: str,
        *,
        new_version: bool = False,
        merge: bool = False,
        expected: Expected | None = None,
    ) -> list[CopiedFile]:
        """Rename a file or a folder, as `copy` copies it; all versions move, and caps that were handed out stay valid.

        Nothing is moved if a file is retained (`RefusedError`), or if the target is the source or lies in it
        (`UsageError`).
        """
        moved = moves.copy_or_move(
            await self._unlocked(), source, target, move=True, new_version=new_version, merge=merge, expected=expected
        )
        return [narrow(one, CopiedFile) async for one in moved]

    @may_be_incomplete
    async def remove(
        self,
        key: str,
        *,
        version: str | int | None = None,
        recursive: bool = False,
        expected: Expected | None = None,
    ) -> list[RemovedFile]:
        """Remove a file, one version of it, or all under a prefix; `restore` can bring it back from the bin.

        Only the prefix `.` means everything. `expected` is called as by `write`; a folder has no version.

        An empty path and `/` are refused.
        """
        connection = await self._unlocked()
        return await remove.remove(connection, key, version=_text(version), recursive=recursive, expected=expected)

    @may_end_incomplete
    async def trash(self, prefix: str = "", *, after: str = "") -> AsyncIterator[TrashEntry]:
        """List the removed versions that may still be restored, by their keys, from behind `after` on."""
        async for entry in list_bin(await self._unlocked(), prefix_spellings(prefix), after):
            yield narrow(entry, TrashEntry)

    @may_be_incomplete
    async def restore(self, key: str, *, version: str | int | None = None, to: str | None = None) -> StoredFile:
        """Restore one file from the bin to the catalog, by default its newest version.

        `to` gives the file another stored path. Nothing is written to your folders on the disk.
        """
        [result] = [
            one async for one in restore(await self._unlocked(), [spellings(key)], version=_text(version), to=to)
        ]
        return stored_or_raise(result)

    async def restore_removed(
        self, prefix: str, *, to: str | None = None
    ) -> AsyncIterator[StoredFile | FailedFile | SkippedFile]:
        """Bring the removed files under a prefix back, each with all its versions; the prefix `.` means everything."""
        async for one in restore(await self._unlocked(), [Selection.spellings(prefix)], recursive=True, to=to):
            yield narrow(one, StoredFile) if isinstance(one, StoredFile) else one

    async def restore_at(
        self,
        at: str | datetime,
        prefix: str = "",
        *,
        holder: str | None = None,
        progress: Progress = ignore_progress,
        on_added: Callable[[int], None] | None = None,
        remove_added: bool = False,
    ) -> AsyncIterator[StoredFile | FailedFile | Snapshot | RemovedFile]:
        """Bring back every version and snapshot that there was at a time, from the members' bins; later ones stay.

        With a `holder`, only the computer of that name is believed about what was stored then. `on_added` is told how
        many files were added since; `remove_added` moves them to the bin, if `prefix` names a folder.
        """
        connection, confirm = await self._unlocked(), without_asking if remove_added else None
        async for one in restore_at(
            connection, at, prefix, holder=holder, progress=progress, on_added=on_added, confirm_removal=confirm
        ):
            yield narrow(one, StoredFile) if isinstance(one, StoredFile) else one

    async def acknowledge(self, folder: str = "") -> int:
        """Confirm that the deletions and changes so far were intended, in one stored folder or in all.

        This also accepts the current versions of files with a `conflict`. Returns how many deleted or changed files in
        other folders are still reported.
        """
        return (await acknowledge(await self._unlocked(), folder, topics=(Topic.CHANGES, Topic.CONFLICTS))).left

    async def acknowledge_lost_catalogs(self) -> list[str]:
        """Accept that the catalogs of revoked computers are lost, and return the names of these computers."""
        return (await acknowledge(await self._unlocked(), topics=(Topic.LOST_CATALOGS,))).lost_catalogs

    async def acknowledge_unreadable_records(self) -> list[str]:
        """Discard the health records that cannot be read, and return their paths within the data directory."""
        return (await acknowledge(await self._unlocked(), topics=(Topic.UNREADABLE_RECORDS,))).unreadable_records

    async def acknowledge_bad_sectors(self) -> list[str]:
        """End the warnings about the sectors that parity has corrected, and return the names of their targets."""
        return (await acknowledge(await self._unlocked(), topics=(Topic.BAD_SECTORS,))).bad_sectors

    async def meant(self, folder: str = "") -> int:
        """Call `acknowledge`, which had this name in earlier releases."""
        return await self.acknowledge(folder)

    async def empty_trash(self, *, preview: bool = False) -> EmptiedBin:
        """Delete all in this computer's bin, of all owners; with `preview`, only return what would be lost."""
        return await empty_bin(await self._unlocked_if_possible(), preview=preview)

    async def empty_target_trash(
        self, name: str, *, preview: bool = False, progress: Progress = ignore_progress
    ) -> EmptiedTargetBin:
        """Delete this computer's removed data from a target now; with `preview`, only return what would be lost.

        Raises `RefusedError` while deleting is not safe, for example during an unacknowledged mass change.
        """
        return await empty_target_bin(await self._unlocked(), name, preview=preview, progress=progress)

    async def _unlocked_if_possible(self) -> CommandContext:
        with suppress(LockedError):
            return await self._unlocked()
        return self._open

    # --- albums

    async def albums(self) -> list[Album]:
        """Return the folders that members publish. `ls`, `browse`, `get` and `open` take their paths as keys."""
        return await list_albums(self._open)

    async def publish(self, key: str, name: str = "") -> Album:
        """Let all members read a folder, now and later; `RefusedError` if another is published under that name."""
        connection = await self._unlocked()
        folder = await publish(connection, key, name, replacing=False)
        self.thumbnails_due.set()
        return Album.of(folder, connection.home.owner)

    async def unpublish(self, name: str) -> None:
        """End the album of this name; its files stay, and so does what members saved of them."""
        await unpublish(await self._unlocked(), name)

    async def search_albums(self, text: str, *, after: str = "", limit: int = 1000) -> Listing:
        """List what other members publish by words of its names, as `search`."""
        return await find.search_albums(await self._unlocked(), text, after=after, limit=limit)

    @may_be_incomplete
    async def save_album(self, source: str, target: str) -> int:
        """Store an album, or a file or folder in it, under a key of one's own; return the number of its files.

        Nothing is overwritten: a file whose name is taken gets a number. A repeat stores only what is missing.
        """
        return await save_published(await self._unlocked(), source, target)

    # --- photos

    @may_be_incomplete
    async def thumbnail(
        self,
        key: str,
        *,
        version: str | int | None = None,
        at: When | None = None,
        large: bool = False,
        abandoned: Abandoned = None,
    ) -> bytes:
        """Return a small WebP picture of a photo, or a `large` one of 1,600 pixels; `NotFoundError` if it has none.

        Missing ones are made one at a time. If a call is `abandoned` when its turn comes, `BusyError` is raised.
        Another member's photo is never decoded: it has only the small picture that this member made.
        """
        refuse_caps(key)
        connection = await self._for(key, at, version)
        return await self._viewer.picture(connection, key, _text(version), large=large, abandoned=abandoned)

    async def update_thumbnails(self) -> int:
        """Store the thumbnails that this computer's photos lack, and free unused ones; return how many were tried."""
        return await update_thumbnails(await self._unlocked())

    # --- snapshots

    @may_be_incomplete
    async def snapshot(self, prefix: str = "", name: str = "") -> Snapshot:
        """Make a snapshot of a folder, or of everything: as long as it is kept, `at` shows files as they are now."""
        return await make_snapshot(await self._unlocked(), prefix, name)

    @may_be_incomplete
    async def snapshots(self) -> list[Snapshot]:
        """Return the snapshots that all of the owner's devices made, the oldest first."""
        return await list_snapshots(await self._unlocked())

    @may_end_incomplete
    async def diff(
        self, before: When, after: When = "now", prefix: str = "", *, start_after: str = ""
    ) -> AsyncIterator[Change]:
        """List the files that differ between two times, by their keys, from behind `start_after` on."""
        connection = await self._unlocked()
        old, new = [await point_in_time.catalog_at(connection, at, prefix) for at in (before, after)]
        async for change in point_in_time.list_changes(old, new, prefix, start_after):
            yield change

    @may_be_incomplete
    async def bring_back(self, key: str, at: When) -> list[StoredFile]:
        """Store a file, or all that was in a folder, again as it was at a time, where it differs; the rest stays."""
        return await point_in_time.bring_back(await self._unlocked(), key, at)

    @may_be_incomplete
    async def forget_snapshots(
        self, *chosen: Snapshot | str, keep: KeepRules | None = None, preview: bool = False
    ) -> list[Snapshot]:
        """Forget some snapshots, by default all, but for those that the rules `keep`; return which.

        Rules spare snapshots that have a name. What nothing else shows goes into the trash. `chosen` may be ids. With
        `preview`, they are only named.
        """
        choice = SnapshotChoice(ids=[one.id if isinstance(one, Snapshot) else one for one in chosen])
        return (await forget_snapshots(await self._unlocked(), choice, keep, preview=preview)).forgotten

    # --- backups

    @may_be_incomplete
    async def backups(self) -> Backups:
        """Return the kept folders of all of the owner's computers; those of one that this one replaces are paused."""
        return await list_backups(await self._unlocked())

    @may_be_incomplete
    async def restore_backup(
        self,
        key: str,
        folder: str | os.PathLike[str] | None = None,
        *,
        device: str = "",
        progress: Callable[[Restoration], None] = lambda restoration: None,
        wait: bool = False,
        on_wait: OnWait = ignore_waiting,
    ) -> Restoration:
        """Restore the last whole backup of a paused folder, by default to its old place; nothing is overwritten.

        With the `device` of a `Backup`, that computer's folder is restored, even if this computer has not replaced it.
        """
        connection = await self._unlocked()
        return await restore_backup(connection, key, folder, progress, device=device, wait=wait, on_wait=on_wait)

    @may_be_incomplete
    async def resume_backup(
        self, key: str, folder: str | os.PathLike[str] | None = None, *, anyway: bool = False
    ) -> Resumption:
        """Back up a paused folder from this computer; `RefusedError` while it lacks files, unless `anyway`."""
        return await resume_backup(await self._unlocked(), key, folder, anyway=anyway)

    async def dismiss_backup(self, key: str) -> None:
        """Stop listing a folder that a revoked computer backed up; its files and snapshots stay."""
        await dismiss_backup(await self._unlocked(), key)

    # --- targets

    async def targets(self) -> list[Target]:
        """Return this computer's targets: disks, shares and buckets with a complete copy of its files."""
        return await list_targets(await self._unlocked_if_possible())

    async def add_target(
        self,
        place: str | os.PathLike[str],
        *,
        name: str = "",
        bin_days: int | None = None,
        parity: bool | None = None,
        **service: Unpack[BucketArguments],
    ) -> AddedTarget:
        """Use a place as a target; `sync_targets` or the next backup fills it.

        `place` is an existing folder, `s3://BUCKET/PREFIX`, `sftp://USER@HOST/PATH` or `rclone:REMOTE:PATH`.

        A new target keeps removed files for `bin_days`. Raises `RefusedError` if somebody else's target is there.
        `parity` switches parity on or off for a folder, also if it is a target already. A new target has it by default.
        """
        return await use_target(await self._unlocked(), place, service, name=name, bin_days=bin_days, parity=parity)

    async def sync_targets(
        self, *names: str, check: bool = False, drop_removed: bool = False, progress: Progress = ignore_progress
    ) -> list[TargetUpdate]:
        """Update these targets, by default all. A target that is absent or fails raises nothing: see its `state`.

        With `check`, all of this computer's data on them is read first, and damaged blocks are written again. With
        `drop_removed`, a full target gives up its copies of the files that were removed, or renamed and changed,
        since its last update; that needs the keys.
        """
        connection = await (self._unlocked() if drop_removed else self._unlocked_if_possible())
        return await sync_targets(connection, names, check=check, drop_removed=drop_removed, progress=progress)

    async def remove_target(self, name: str, *, force: bool = False, progress: Progress = ignore_progress) -> Target:
        """Stop using a target; nothing is deleted from it. Data that is only there is copied to this computer first.

        If that fails, the error is raised and the target stays, unless `force` gives up that data. The name or id
        of a target that a revoked computer has left behind makes capsa forget that target.
        """
        return await stop_using_target(
            await self._unlocked_if_possible(), name, self._unlocked, force=force, progress=progress
        )

    async def import_target(
        self, place: str | os.PathLike[str], *, progress: Progress = ignore_progress, **service: Unpack[BucketArguments]
    ) -> ImportedTarget:
        """Have the running node take its copies from another member's target, which is only read."""
        return await import_target(self._open, place, service, progress)

    # --- copies

    async def wait(self, *keys: str, timeout: float | str | None = None) -> int:
        """Wait for missing copies, and return the number of files that still lack copies.

        Without paths, it waits for the files of all your computers. `timeout` is a number of seconds, or a string such
        as `"1h"`.
        """
        seconds = parse_duration(timeout) if isinstance(timeout, str) else timeout
        return await wait_for_copies(await self._unlocked(), [spellings(key) for key in keys], seconds)

    @may_be_incomplete
    async def verify(self, key: str = "", *, deep: bool = False) -> Verification:
        """Have the members prove that all copies of a file, of a folder or of everything exist.

        With `deep`, every byte of each copy is read, by the node that has it.
        """
        return (await verify_and_count(await self._unlocked(), key, deep=deep)).verification

    @may_be_incomplete
    async def repair(self, key: str = "", *, release_unneeded: bool = False) -> Verification:
        """Verify copies, and have the missing ones made now; the node goes on if this is cancelled.

        With `release_unneeded`, data that no file or snapshot needs goes to the bin at once, instead of after a week.
        """
        return (await repair_copies(await self._unlocked(), key, release_unneeded=release_unneeded)).verification

    async def drill(self, *, everything: bool = False, words: str | None = None) -> Drill:
        """Try a recovery: fetch the lists of files and a sample, or `everything`, from the other members alone.

        Nothing is kept. Raises `UsageError` if `words` are given, and are not this owner's recovery words.
        """
        return await drill(await self._unlocked(), everything=everything, words=words)

    @may_be_incomplete
    async def compact(self, *, puts: bool = False, dry_run: bool = False) -> Compaction:
        """Get back the space of removed files, by moving what is still needed out of packs that are mostly unused.

        Moved files get new caps. So only those of backups are moved, unless `puts` is true.
        """
        run = compaction.preview_compaction if dry_run else compaction.compact
        return await run(await self._unlocked(), puts=puts)

    async def offload(self, *keys: str, recursive: bool = False, undo: bool = False) -> list[OffloadedFile]:
        """Free this computer's disk of files, once other nodes have all copies; reading fetches them from there.

        With `recursive`, all under some prefixes is meant; with `undo`, files are fetched back and kept here.
        """
        connection = await self._unlocked()
        outcomes = [one async for one in offload.offload(connection, keys, recursive=recursive, undo=undo)]
        if failed := [one for one in outcomes if isinstance(one, FailedFile)]:
            raise failed[0].error
        return [one for one in outcomes if isinstance(one, OffloadedFile)]


def _text(version: str | int | None) -> str | None:
    return None if version is None else str(version)
