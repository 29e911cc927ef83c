"""Make the snapshot at the end of a backup or put, with the files that it found and a record of its problems."""

from __future__ import annotations

import os
import stat
from collections.abc import Container, Iterable, Sequence
from contextlib import suppress
from functools import partial
from operator import attrgetter
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from capsa.advice import Hint, at_terminal
from capsa.api.files.sources import PutSources, is_folder
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import absolute, portable
from capsa.api.pipes import EMPTY_OUTPUT, EMPTY_OUTPUT_SIZE_MAX
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.late import find_continued
from capsa.api.snapshots.listing import Snapshot, check_snapshot, find_recorded_snapshots
from capsa.client.catalog.contents import CatalogView
from capsa.client.files.disk_paths import name_of, status_of
from capsa.client.listings.patch import current_of
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.client.scan.evaluator import FoundTag
from capsa.client.scan.exclusions import Rules, rooted
from capsa.client.scan.jobs import Job, Stored
from capsa.client.scan.mounts import CACHE_TAG, Mounts, ScanLimits
from capsa.client.scan.walk import Placeholder, Skipped, find_tag, read_start, shown, walk
from capsa.client.snapshots.checkpoints import read_checkpoint, write_checkpoint
from capsa.client.snapshots.maker import Difference
from capsa.client.snapshots.series import count_changes, newest_first
from capsa.core.catalog.disk_names import full_path
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.scan import PathRange, PathRanges
from capsa.core.catalog.view import PathView
from capsa.core.files.names import SEPARATOR, overlap
from capsa.core.files.pages import Kind
from capsa.core.snapshots.exclusions import ExclusionPolicy, has_same_exclusions
from capsa.core.snapshots.listing import LISTING
from capsa.core.snapshots.runs import (
    CHANGING_SIZE_MAX,
    PINNED,
    RunFilters,
    RunMark,
    RunRecord,
    Tally,
    covering,
    encode_texts,
    fewest_files,
    truncate_to_size,
)
from capsa.core.text.quantities import count_of
from capsa.errors import ChangedError, IntegrityError, NotFoundError, RefusedError, UnreachableError
from capsa.runtime import Lane

CHECK_EXCLUSIONS: Final = "Check the exclusions." + at_terminal(
    "If they are right, repeat the command with --acknowledge."
)
"""The advice of a backup that is refused because its exclusions leave too few files."""


class RunSnapshot:
    """Builds a folder's snapshot from the files that a backup or put has found. Create it with `open`."""

    def __init__(
        self, connection: CommandContext, sources: PutSources, path: str, before: StoredSnapshot | None
    ) -> None:
        assert sources.findings is not None
        self._connection = connection
        self._sources = sources
        self._findings = sources.findings
        self._path = path
        self.stored_path = sources.stored_path_of(path)
        self.before = before
        """The last snapshot of the folder by this computer, or by one that it replaces."""
        self._lamport = 0
        self._last_change = 0
        """The Lamport time of the folder's newest entry."""
        self._checkpoint: int | None = None
        """The Lamport time up to which the folder's stored files belong to finished backups, if that is recorded.

        It is read when the run begins.
        """
        self._continues: tuple[RunMark, ...] = ()
        """The folder's version vector when the run began."""
        self.away: list[str] = []
        """The stored paths of mount points in the folder whose disks are absent. Their files stay in the snapshot."""
        self.interims: list[StoredSnapshot] = []
        """The temporary snapshots, made between regular ones, that the new snapshot replaces."""
        self._is_interim = self._is_acknowledged = self._follows_interim = self._lacks_later = False

    @classmethod
    async def open(
        cls,
        connection: CommandContext,
        sources: PutSources,
        path: str,
        *,
        interim: bool = False,
        acknowledged: bool = False,
    ) -> RunSnapshot:
        """Prepare a snapshot: find the folder's previous snapshot, and the disks that are no longer mounted in it.

        A regular snapshot is compared with the last regular snapshot; an `interim` snapshot, with the last of either
        kind. `acknowledged` means that the owner has confirmed all changes: the folder may be empty, and the files of
        absent disks count as deleted.
        """
        stored_path, here = sources.stored_path_of(path), connection.home.node
        own = (await connection.roster()).predecessors(here) | {here}
        series = [
            one for one in await find_recorded_snapshots(connection) if one.prefix == stored_path and one.maker in own
        ]
        earlier = newest_first(one for one in series if (one.run or not one.name) and not one.imported)
        run = cls(connection, sources, path, next((one for one in earlier if interim or not one.interim), None))
        run.interims = [one for one in earlier if one.interim and one.maker == here]
        run._is_interim, run._follows_interim = interim, any(one.interim for one in earlier[:1])
        run._is_acknowledged = acknowledged
        run._continues = await find_continued(connection, stored_path, series)
        run._checkpoint = await read_checkpoint(await connection.contents(), here, stored_path)
        mounts = run._findings.mounts.setdefault(path, Mounts(path))
        before = None if acknowledged else run.before
        if before and before.run and (before.maker, before.run.folder) == (here, portable(path)):
            run.away = sorted(set(before.run.disks) - run._disks(mounts).keys())
        return run

    async def check_not_emptied(self, *, nearly: bool = True) -> None:
        """Raise `RefusedError` if the folder has lost all its files, as happens when its disk is not mounted.

        If `nearly` is set, the loss of nearly all files is refused too.

        The same goes for a source that is a single file and has lost its content, and for a folder that a new
        marker of `--exclude-if-present` excludes completely.
        """
        if self._sources.streams or self._is_acknowledged:
            return
        remedy = at_terminal("If that is intended, run: `capsa backup --acknowledge {path}`", path=shown(self._path))
        if self.before and self.before.record.size:
            self._check_has_content(self.before, remedy)
        files = max(0, self.before.record.files - len(self._sources.unfinished)) if self.before else 0
        fewest = min(files, 1) if self.away or not (nearly and self.before and self.before.run) else fewest_files(files)
        with_folders = not (nearly and fewest and await self._has_only_folders_left())
        if not with_folders:
            fewest = 1
        elif (scan := self._findings.scan) and scan.unchanged_files >= fewest:
            return
        if not fewest or (found := await self._count(fewest, with_folders=with_folders)) == fewest:
            return
        # An empty folder counts as one file, so the folder may have been empty in the last snapshot too.
        if files == 1 and self.before and (await self._listing().look_up(self.stored_path)).current:
            return
        if await self._count(fewest, with_excluded=True, with_folders=with_folders) == fewest:
            left = f"only {count_of(found, 'file')}" if found else "nothing"
            raise RefusedError(
                f"The exclusions leave {left} of {shown(self._path)}, which had {count_of(files, 'file')}.",
                CHECK_EXCLUSIONS,
            )
        raise RefusedError(
            f"{shown(self._path)} {f'has only {found}' if found else 'is empty'}, but had {count_of(files, 'file')}.",
            "Is its disk mounted?" + remedy,
        )

    async def _has_only_folders_left(self) -> bool:
        """Whether a folder that had content has nothing but empty subfolders now, which otherwise count as files."""
        scan = self._findings.scan
        if self.away or scan is None or scan.size or not (self.before and self.before.record.size):
            return False
        return not await self._count(1, with_folders=False)

    def _check_has_content(self, before: StoredSnapshot, remedy: Hint) -> None:
        """Raise `RefusedError` if a single-file source is now empty, or a new marker excludes the whole folder."""
        path, size = Path(self._path), before.record.size
        if (status := status_of(path)) and stat.S_ISREG(status.st_mode):
            has_shrunk = status.st_size < min(size, EMPTY_OUTPUT_SIZE_MAX)
            start = read_start(path.resolve(), EMPTY_OUTPUT_SIZE_MAX) if has_shrunk else b""
            if has_shrunk and len(start) == status.st_size and EMPTY_OUTPUT.fullmatch(start):
                what = "an empty compressed stream" if start else "empty"
                raise RefusedError(f"{shown(self._path)} is {what}, but had {count_of(size, 'byte')}.", remedy)
        tags = [tag for tag in self._sources.scan_limits.tags if tag != CACHE_TAG]
        if tags and not (before.run and self.stored_path in before.run.skipped):
            with suppress(OSError):  # the walk reports a folder that cannot be listed
                if tag := find_tag(self._path, {entry.name for entry in path.iterdir()}, tags):
                    raise RefusedError(f"{tag.name} now excludes all of {shown(self._path)}.", CHECK_EXCLUSIONS)

    async def is_all_excluded(self) -> bool:
        """Whether the folder has files, and the exclusions leave none of them."""
        return not (self._sources.streams or await self._count(1)) and bool(await self._count(1, with_excluded=True))

    async def _count(self, most: int, *, with_excluded: bool = False, with_folders: bool = True) -> int:
        """Count the source's files, and stop at `most`. A source that cannot be listed counts as having `most`.

        `with_excluded` ignores the exclusions, and `with_folders` counts each empty subfolder as a file.
        """
        rules, scan_limits = self._sources.exclusions.of(self._path), self._sources.scan_limits
        if with_excluded:
            rules, scan_limits = Rules(reads_ignore_files=False), scan_limits.without_exclusions()
        return await self._connection.workers.run(
            Lane.SEAL, self._count_in, rules, scan_limits, most, with_folders=with_folders
        )

    def _count_in(self, rules: Rules, scan_limits: ScanLimits, most: int, *, with_folders: bool) -> int:
        count = 0
        for one in walk(self._path, self.stored_path, rules, scan_limits=scan_limits):
            if isinstance(one, Placeholder):
                count += most if one.is_folder else 1
            elif isinstance(one, Stored) and one.path == self.stored_path and is_folder(self._path):
                return most
            elif isinstance(one, Job) and one.is_folder:
                count += with_folders and not one.folder_metadata and one.path != self.stored_path
            elif not isinstance(one, Skipped):
                count += 1
            if count >= most:
                return most
        return count

    async def compare(self, *, verbose: bool = False) -> Tally:
        """Count the changes since the previous snapshot.

        Raises `ChangedError` if the folder vanished during the put.
        """
        began, now = self._findings.mounts[self._path], Mounts(self._path)
        if began.top != now.top or not (self._sources.streams or status_of(self._path)):
            raise ChangedError(f"{shown(self._path)} vanished while it was read.", "Is its disk mounted?")
        disks, known = self._disks(now), self.before.run.disks if self.before and self.before.run else ()
        changed = (stored_path for stored_path, name in self._disks(began).items() if disks.get(stored_path) != name)
        self._findings.failed |= {
            stored_path for stored_path in changed if stored_path in known or self._findings.has_entered(stored_path)
        }
        contents = await self._connection.contents()
        self._lamport = contents.lamport
        self.away = [stored_path for stored_path in self.away if await contents.is_folder(stored_path)]
        self._findings.passed.update(self.away)
        count = partial(
            count_changes, now=contents, folder=self.stored_path, shown=self._included_versions, verbose=verbose
        )
        # If the last snapshot's listing cannot be read, the folder is compared with an empty listing below.
        with suppress(IntegrityError, NotFoundError, UnreachableError):
            if self.before and self.before.id == self._findings.snapshot and self._findings.changed_paths is not None:
                tally = await count(self._listing(), paths=self._findings.changed_paths)
                return replace(tally, files=self.before.record.files)
            return await count(self._listing())
        return await count(CatalogView(self._connection.link, {}))

    async def pin_before(self) -> Snapshot | None:
        """Pin the previous snapshot, so that no retention policy deletes it.

        Another computer's snapshot is copied instead, because only that computer may change it.
        """
        if (before := self.before) is None:
            return None
        async with snapshot_service(self._connection) as service:
            if before.device == self._connection.home.node:
                return next(map(Snapshot.of, await service.rename([before], PINNED)), None)
            return Snapshot.of(await service.make(self.stored_path, PINNED, before))

    async def make(self, *, owns: bool = False) -> Snapshot:
        """Store and return a snapshot of the files that this run has found. Call `compare` first.

        `owns` says that the run is a backup, which owns its stored folder, rather than just a put.
        """
        stored_paths = self._findings.changed_paths
        since = (
            None
            if stored_paths is None
            else Difference(self._findings.snapshot, PathRanges(map(PathRange.only, stored_paths)))
        )
        async with snapshot_service(self._connection) as service:
            made = await service.make(
                self.stored_path, run=self.record(owns=owns), shown=self._included_versions, since=since
            )
        return await check_snapshot(self._connection, Snapshot.of(made))

    async def checkpoint(self) -> None:
        """Record in the catalog that all files stored in the folder so far belong to finished backups.

        If the folder already has such a checkpoint, another is written only if `compare` has found later changes.
        """
        connection = self._connection
        last = await read_checkpoint(await connection.contents(), connection.home.node, self.stored_path)
        if last is None or last < self._last_change:
            await write_checkpoint(connection.files().recorder, self.stored_path)

    def record(self, *, owns: bool) -> RunRecord:
        """Return the metadata that the snapshot keeps about this run, such as its source, exclusions and unread files.

        `owns` says that the run is a backup, which owns its stored folder, rather than just a put.
        """
        findings, within = self._findings, self._within
        unread = within(findings.failed | findings.passed | findings.placeholders.not_backed_up)
        entered = (
            stored_path
            for stored_path in self._disks(findings.mounts[self._path])
            if findings.has_entered(stored_path) or stored_path in unread
        )
        marked = self.before.run.changing if self.before and self.before.run else ()
        still_marked = {stored_path for stored_path in marked if any(overlap(stored_path, other) for other in unread)}
        still_marked |= {
            stored_path
            for stored_path in marked
            if any(overlap(stored_path, other) for other in findings.placeholders.found)
        }
        record = RunRecord(
            b"" if self._sources.streams else portable(self._path),
            self._lamport,
            owns,
            failed=len(within(findings.failed)),
            unread=covering(unread),
            disks=truncate_to_size(sorted({*self.away, *entered})),
            changing=covering(within(findings.changing | still_marked), CHANGING_SIZE_MAX),
            interim=self._is_interim,
            in_cloud=bool(within(findings.placeholders.not_backed_up)),
            continues=self._continues,
        )
        recognisable = set(filter(self._has_stored_marker, findings.skipped))
        return self._policy(recognisable).recorded_in(record, recognisable)

    def _policy(self, recognisable: Container[str]) -> ExclusionPolicy:
        """Return this run's exclusions. `recognisable` are the skipped folders that the snapshot need not name."""
        scan_limits, exclusions, reasons = self._sources.scan_limits, self._sources.exclusions, self._findings.skipped
        filters = RunFilters(
            top=os.fsencode(rooted(str(absolute(self._path)))),
            listed=encode_texts(exclusions.listed),
            tags=tuple(_encode_tag(tag) for tag in scan_limits.tags if tag != CACHE_TAG),
            size_max=scan_limits.size_max,
        )
        skipped = sorted(self._within(reasons), key=lambda path: (reasons[path] != "mount", path in recognisable))
        return ExclusionPolicy(
            patterns=tuple(exclusions.patterns_of(self._path)),
            filters=filters,
            excludes_caches=CACHE_TAG in scan_limits.tags,
            other_options=tuple(name for name in scan_limits.exclusions if name not in ("tags", "size_max")),
            skipped=tuple(skipped),
            unknown=tuple(self._within(self._findings.folders.with_unstored_rules)),
        )

    def _has_stored_marker(self, skipped: str) -> bool:
        """Whether a skipped path is a folder whose marker file, which is the reason, is in the snapshot."""
        reason, tags = self._findings.skipped[skipped], self._sources.scan_limits.tags
        markers = [marker.name for marker in map(FoundTag.of, tags) if marker.reason == reason]
        return any(self._findings.has(f"{skipped}{SEPARATOR}{name}") for name in markers)

    def _within(self, stored_paths: Iterable[str]) -> list[str]:
        """Return those of the stored paths that are this run's folder or are below it, sorted."""
        return sorted(path for path in stored_paths if f"{path}{SEPARATOR}".startswith(self.stored_path + SEPARATOR))

    def _included_versions(self, view: PathView) -> Sequence[VersionEntry]:
        """Return a path's versions for the snapshot: the versions that this run read, even if newer ones exist."""
        self._last_change = max(self._last_change, view.lamport)
        entries = [one for one in current_of(view) if self._includes(one)]
        for place, entry in enumerate(entries):
            versions = view.metadata if entry.is_folder_metadata else view.versions
            if len(versions) > 1:
                entries[place] = next(filter(self._findings.was_read, versions), entry)
                if entries[place] != entry:
                    self._findings.mark_for_recheck(view.path)
        self._findings.check_shown(view.path, entries)
        return sorted(entries, key=lambda one: one.dot) if len(entries) > 1 else entries

    def _includes(self, version: VersionEntry) -> bool:
        """Whether a version belongs in the snapshot, because this run found it or it is carried over.

        Unreadable files are carried over, and so are files that an unfinished restore has yet to write. So is a file
        with the size and time of a file that failed, because it may have been renamed.
        """
        findings, sources = self._findings, self._sources
        if findings.shows(version):
            return True
        if version.key in sources.unfinished and version.kind is Kind.FOLDER:
            return True
        may_be_renamed = version.kind is Kind.FILE and (version.size, version.mtime_ns) in sources.unstored
        may_be_renamed = (may_be_renamed and bool(findings.failed)) or self._may_be_in_cloud(version)
        if is_carried := version.key in sources.unfinished or may_be_renamed:
            findings.passed.add(version.key)
        elif self.before and self.before.run:
            self._lacks_later |= version.lamport > self.before.run.lamport
        return is_carried

    def _may_be_in_cloud(self, version: VersionEntry) -> bool:
        """Whether a missing file may have become a cloud placeholder. If it is still on the disk, it was excluded."""
        placeholders = self._findings.placeholders
        if not placeholders.may_be_renamed(version):
            return False
        # The disk is not checked, because Windows and macOS would also find the file under its old spelling.
        if placeholders.has_other_spelling(version.key):
            return True
        within = full_path(version).removeprefix(self.stored_path + SEPARATOR)
        return status_of(Path(self._path, name_of(within)), follow=False) is None

    def is_needed_at_once(self, tally: Tally) -> bool:
        """Whether a snapshot is needed now, since restoring the last snapshot plus the newer files would be wrong.

        That is the case if a file was deleted, such as a database's journal, or if the sets of unreadable or changing
        files differ.
        """
        now, before = self.record(owns=True), (self.before and self.before.run) or RunRecord(b"")
        return tally.gone > 0 or self._lacks_later or (now.unread, now.changing) != (before.unread, before.changing)

    def is_as_before(self, tally: Tally) -> bool:
        """Whether this computer's last run has made the same snapshot already."""
        if (before := self.before) is None or before.run is None or tally.differs or self._follows_interim:
            return False
        if min(self._checkpoint or 0, self._last_change) > before.run.lamport:
            # Without a new snapshot, a restore would add the files that the watched folder has stored since the last
            # snapshot, although these changes were undone later.
            return False
        looks, now = (
            attrgetter("folder", "failed", "unread", "changing", "in_cloud", "continues"),
            self.record(owns=True),
        )
        is_alike = looks(before.run) == looks(now) and has_same_exclusions(before.run, now)
        return before.device == self._connection.home.node and is_alike

    def _disks(self, mounts: Mounts) -> dict[str, str]:
        return {f"{self.stored_path}{SEPARATOR}{stored_path}": name for stored_path, name in mounts.disks.items()}

    def _listing(self) -> CatalogView:
        link, pages = self._connection.link, self._connection.catalog.pages
        return CatalogView(link, {LISTING: self.before.record.listing} if self.before else {}, lasting=pages)


def _encode_tag(tag: str) -> bytes:
    """Encode an `--exclude-if-present` marker in the file system's encoding, or in UTF-8 if that is impossible."""
    try:
        return os.fsencode(tag)
    except UnicodeEncodeError:
        return encode_texts([tag])[0]
