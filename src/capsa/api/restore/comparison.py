"""Compare a backup with the restore's destination, to find missing, changed and extra files."""

from __future__ import annotations

import os
import stat
import unicodedata
from collections.abc import AsyncIterator, Callable, Container, Iterable, Sequence
from contextlib import closing, suppress
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.api.files.sources import make_sources
from capsa.api.home.connection import CommandContext
from capsa.api.restore.exclusions import SnapshotExclusions
from capsa.api.restore.plan import RestorePlan
from capsa.api.snapshots.restores import read_created_folders
from capsa.client.batches import abatched
from capsa.client.files.disk_paths import encode_path, part_of, status_of
from capsa.client.gets.order import hard_link_identity
from capsa.client.gets.target_tree import Existence, ExistingFile, Look, OnlineOnlyError, TargetTree, compare_existing
from capsa.client.scan.attributes import AttributeReader
from capsa.client.scan.evaluator import Inclusion
from capsa.client.scan.exclusions import Rules
from capsa.client.scan.jobs import Job, Stored
from capsa.client.scan.mounts import FileSystems, Mounts, kind_of
from capsa.client.scan.walk import Skipped, job_at, shown, walk
from capsa.core.catalog.disk_names import full_path, is_within
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import read_attributes
from capsa.core.files.attributes import Attributes
from capsa.core.files.filenames import escape_link_target
from capsa.core.files.long_paths import is_shortened, shorten
from capsa.core.files.names import SEPARATOR, folders_of
from capsa.core.files.pages import Kind
from capsa.core.files.restore_paths import RestorePath
from capsa.core.hash_set import HashSet
from capsa.errors import CapsaError, RefusedError
from capsa.platform.files import open_folder
from capsa.platform.folders import HAS_MODES, join_device, list_folder, read_link
from capsa.platform.machine.mounts import may_lack_change_time
from capsa.platform.status import Status, is_placeholder, is_same_file, read_status
from capsa.runtime import Lane
from capsa.suppression import log_suppressed, suppress_and_log

_BATCH_SIZE: Final = 256


class _DiskEntry(Struct, frozen=True):
    """The result of examining the destination path of one stored file."""

    look: Look | CapsaError
    """How the existing file compares with the stored file, or the error that prevented the comparison."""
    status: Status | None = None
    """The `stat` result of the existing file; None if there is none."""


class Blocked(Struct, frozen=True):
    """A file or folder of the backup that overwriting cannot restore, as when a file has replaced its folder."""

    error: CapsaError
    """The reason why the file or folder cannot be written."""
    path: Path | None
    """The destination path; None if the file system does not allow the name."""
    is_counted: bool
    """Whether it counts as one of the restore's files. A folder with content does not."""


class DiskComparison:
    """The differences between a backup and the restore's destination. `run` computes them."""

    def __init__(self, connection: CommandContext, plan: RestorePlan) -> None:
        snapshot = plan.backup.snapshot
        self._connection = connection
        self._plan = plan
        self._contents = plan.backup.contents
        self._order = plan.order
        self._tree = TargetTree(self._order.target)
        self._run = snapshot.run if snapshot else None
        top = snapshot.prefix if snapshot else plan.summary.key
        self._exclusions = SnapshotExclusions(connection, self._contents, top, self._run)
        self._flaws = {*plan.summary.unread, *plan.summary.changing}
        self._wanted = HashSet()
        """All paths that are restored, each with whether it is a folder."""
        self._linked: dict[tuple[int, int], object] = {}
        """The identity of the stored file that each unchanged, hard-linked file matches, by device and inode."""
        self._different_inodes: dict[str, tuple[int, int]] = {}
        """The device and inode of each hard-linked file that differs from the backup, by stored path."""
        self._missing = HashSet()
        self._is_absent = False
        self._enclosing: list[EnclosingFolder] = []
        self._skipped = set(self._run.skipped if self._run else ())
        self._shared = set[str]()
        """The stored paths of folders that also hold unrelated files, which a restored mode could expose to others."""
        self.kept = KeptFolders(created=[plan.summary.key])
        self.same = HashSet()
        """The stored paths of the files that match the backup, and whose change times would reveal a later change."""
        self._systems = FileSystems()
        self.different: dict[str, Path] = {}
        """The existing files and links that differ from the backup or cannot be read, by stored path."""
        self.obstacles = set[str]()
        """The stored paths whose files on the disk must be deleted before they can be restored.

        These files have another type than in the backup, or the wrong hard links.
        """
        self.online_only = set[str]()
        """The stored paths of files that differ from the backup, and are only cloud placeholders on the disk.

        This includes files behind a stub. A restore neither reads nor replaces them.
        """
        self.doubtful = set[str]()
        """The stored paths of files that differ on the disk, and whose backed-up version is unreliable.

        That version was carried over from an earlier backup, or the file changed while it was read.
        """
        self.hidden: dict[str, CapsaError] = {}
        """The error for each file whose destination folder is inaccessible, by stored path."""
        self.blocked: dict[str, Blocked] = {}
        """The files and folders that cannot be written in the disk's current state, by stored path."""
        self.freed = set[Path]()
        """The destination paths that become writable once the restore deletes the files that the backup lacks."""
        self.extra: list[Job] = []
        """The files and folders at the destination that the backup lacks, except those that it excluded or skipped."""
        self.unlisted: dict[str, CapsaError] = {}
        """The error for each destination folder that could not be searched for extra files."""
        self.read_only: list[str] = []
        """The paths of the restored folders that their owner cannot write to."""

    @property
    def is_incomplete(self) -> bool:
        """Whether the comparison is incomplete because a destination folder was inaccessible."""
        return bool(self.hidden or self.unlisted)

    def is_missing(self, stored_path: str) -> bool:
        return self._is_absent or stored_path in self._missing

    def is_restored_folder(self, path: str) -> bool:
        return (path, True) in self._wanted

    async def run(self, on_enter: Callable[[str], None] = lambda path: None) -> None:
        """Scan the destination, compare its files with the backup, and record the totals in the plan's summary.

        `on_enter` is called with the path of each folder that the scan enters.
        """
        workers, done, path = self._connection.workers, self._plan.summary, self._plan.path
        done.files, done.size, done.unchanged = self._plan.filter.files, self._plan.filter.size, 0
        status = await workers.run(Lane.SEAL, lambda: status_of(path, follow=False))
        if status is None:
            self._is_absent = True
            return
        async for version in self._order.versions(self._contents):
            self._note_wanted(version)
        if stat.S_ISDIR(status.st_mode):
            await self._find_extra(str(path), done.key, on_enter)
        elif self.is_restored_folder(str(path)):
            self.extra.append(job_at(str(path), done.key, AttributeReader()))
        with closing(self._tree):
            async for some in abatched(self._each_version(), _BATCH_SIZE):
                for version, found in zip(some, await workers.run(Lane.SEAL, self._compare_all, some), strict=True):
                    self._note_if_blocked(version, found)
                    if not version.is_folder_metadata:
                        await self._note(version, found)
        if self.extra:
            self.extra = await workers.run(Lane.SEAL, without_occupied_folders, self.extra)
        if blocked := [one.path for one in self.blocked.values() if one.path]:
            self.freed = await workers.run(Lane.SEAL, find_freed, blocked, self.extra)
        created = read_created_folders(self._connection.home.root, self._plan.record)
        self.kept = await workers.run(Lane.SEAL, find_kept_folders, self._enclosing, created)
        done.keeps_destination, done.more_open = done.key in self.kept.paths, tuple(self.kept.more_open)
        # Setting the time of an unchanged file would look like an edit of its other names, so these are removed first.
        self.obstacles.update(
            stored_path for stored_path, inode in self._different_inodes.items() if inode in self._linked
        )
        done.different, done.unmatched = (*self.different, *self.hidden), self._plan.filter.unmatched
        done.extra = tuple(job.local_path for job in self.extra if not job.folder_metadata)

    def _note_wanted(self, version: VersionEntry) -> None:
        # An invalid name is skipped here, because the restore reports it when it tries to write the file.
        with suppress(RefusedError):
            path = str(self._tree.path_of(self._order.place(version)))
            self._wanted.add((path, version.kind is Kind.FOLDER))
            while (path := path.rpartition(os.sep)[0]) and not self.is_restored_folder(path):
                self._wanted.add((path, True))

    async def _each_version(self) -> AsyncIterator[VersionEntry]:
        """Yield the versions that are compared with the disk, and note the enclosing folders on the way."""
        async for version in self._order.versions(self._contents):
            if version.kind is Kind.FOLDER and self._only_encloses(version):
                # An invalid name is skipped here, because the restore reports it when it tries to write the file.
                with suppress(RefusedError):
                    path = str(self._tree.path_of(self._order.place(version)))
                    self._enclosing.append(EnclosingFolder(full_path(version), path, read_attributes(version)))
            yield version

    def _only_encloses(self, folder: VersionEntry) -> bool:
        """Whether a folder is restored only as a parent of selected files, or is a skipped mount point."""
        stored_path = full_path(folder)
        was_not_entered = stored_path in self._skipped and not folder.is_folder_metadata
        return was_not_entered or stored_path in self._shared or self._plan.only_encloses(stored_path)

    # --- files that are restored

    def _compare_all(self, versions: Sequence[VersionEntry]) -> list[_DiskEntry]:
        found = []
        for version in versions:
            try:
                status = self._tree.find(place := self._order.place(version))
                found.append(
                    _DiskEntry(self._compare_one(version, place, status) if status else Existence.NOTHING, status)
                )
            except CapsaError as error:
                found.append(_DiskEntry(error))
        return found

    def _compare_one(self, version: VersionEntry, place: RestorePath, status: Status) -> Look:
        is_alike = _type_of(version) == (stat.S_IFMT(status.st_mode), status.st_rdev)
        # A file in place of a folder, or the reverse, counts as an extra entry, and the stored entry as missing.
        if stat.S_ISDIR(status.st_mode) or version.kind is Kind.FOLDER:
            return Existence.SAME if is_alike else Existence.NOTHING
        try:
            if is_alike and stat.S_ISREG(status.st_mode):
                return compare_existing(self._tree, place, version, status, overwrite=True)
            if is_alike and stat.S_ISLNK(status.st_mode):
                target = encode_path(read_link(place.name, folder=self._tree.open(place.folders)))
                is_alike = blake3(escape_link_target(target).encode()).digest() == version.digest
        except (CapsaError, OSError) as error:
            log_suppressed(error, reason="A file that cannot be read counts as different.")
            is_alike = False
        return Existence.SAME if is_alike else Existence.OTHER

    def _note_if_blocked(self, version: VersionEntry, found: _DiskEntry) -> None:
        error = found.look if isinstance(found.look, CapsaError) else None
        if error is None and not (found.status and found.look is Existence.NOTHING):
            return
        if error is not None and (isinstance(error, OnlineOnlyError) or isinstance(error.__cause__, OSError)):
            # A cloud-only or inaccessible file counts as different, not as blocked.
            return
        path = None
        # An invalid name has no local path.
        with suppress(RefusedError):
            path = self._tree.path_of(self._order.place(version))
        what = "is not a folder, or is a link to one" if version.kind is Kind.FOLDER else "is a folder"
        error = error or RefusedError(f"{shown(str(path))} {what}.")
        self.blocked[version.key] = Blocked(error, path, is_counted=not version.is_folder_metadata)

    async def _note(self, version: VersionEntry, found: _DiskEntry) -> None:
        stored_path, status = version.key, found.status
        if isinstance(found.look, CapsaError) and isinstance(found.look.__cause__, OSError):
            self.hidden[stored_path] = found.look
        # An iCloud stub has replaced the file, or a bundle that contains the file.
        if isinstance(found.look, OnlineOnlyError):
            self.different[stored_path] = self._tree.path_of(self._order.place(version))
            self.online_only.add(stored_path)
            return
        if status is None or found.look is Existence.NOTHING:
            self._missing.add(stored_path)
            return
        existence: Existence | None = found.look if isinstance(found.look, Existence) else None
        if isinstance(found.look, ExistingFile):
            with (
                closing(found.look),
                suppress_and_log(CapsaError, reason="A file that cannot be read counts as different."),
            ):
                while existence is None:
                    existence = await self._connection.workers.run(Lane.SEAL, found.look.compare)
        if existence is Existence.SAME and not self._is_linked_wrongly(version, status):
            system = self._systems.name_of(status, lambda: self._tree.path_of(self._order.place(version)))
            if not may_lack_change_time(kind_of(system), status):
                self.same.add(stored_path)
            self._plan.summary.unchanged += 1
            return
        self.different[stored_path] = self._tree.path_of(self._order.place(version))
        is_link_for_link = stat.S_ISLNK(status.st_mode) and version.kind is Kind.LINK
        if existence is Existence.SAME or not (stat.S_ISREG(status.st_mode) or is_link_for_link):
            self.obstacles.add(stored_path)
        if status.st_nlink > 1:
            self._different_inodes[stored_path] = status.st_dev, status.st_ino
        if is_placeholder(status):
            self.online_only.add(stored_path)
        if is_within(version, self._flaws):
            self.doubtful.add(stored_path)

    def _is_linked_wrongly(self, version: VersionEntry, status: Status) -> bool:
        if status.st_nlink < 2 or version.kind is Kind.FOLDER:
            return False
        file = hard_link_identity(version) or version.key
        return self._linked.setdefault((status.st_dev, status.st_ino), file) != file

    # --- extra files

    async def _find_extra(self, folder: str, stored_path: str, on_enter: Callable[[str], None]) -> None:
        run, mounted = self._run, {f"{stored_path}{SEPARATOR}{inner}" for inner in Mounts(folder).disks}
        spared = mounted.difference(run.disks) if run else mounted
        today = make_sources([folder], stored_path, homes=[self._connection.home.root]).scan_limits
        scan_limits = replace(
            self._exclusions.scan_limits, homes=today.homes, made_up=today.made_up, mounted=today.mounted
        )
        rules = Rules(notice=self._plan.filter.notice if self._plan.filter.name else None)
        found = walk(folder, stored_path, rules, scan_limits=scan_limits, on_enter=on_enter)
        while some := await self._connection.workers.run(Lane.SEAL, lambda: list(islice(found, _BATCH_SIZE))):
            for one in some:
                if self._plan.merges and isinstance(one, Job) and not self._is_wanted(one):
                    self._shared.update(folders_of(self._full_path(one)))
                if isinstance(one, Skipped):
                    spared.add(one.path)
                elif isinstance(one, Stored):
                    if one.error and not await self._is_left_out(one.path, spared, is_folder=True):
                        self.unlisted[one.path] = one.error
                elif self._is_wanted(one):
                    if one.is_folder and one.fingerprint and not one.fingerprint.mode & stat.S_IWUSR:
                        self.read_only.append(one.local_path)
                elif not await self._is_left_out(self._full_path(one), spared, is_folder=one.is_folder):
                    self.extra.append(one)
        self.unlisted.update(self._exclusions.unclear)

    def _full_path(self, job: Job) -> str:
        if not is_shortened(job.path):
            return job.path
        return SEPARATOR.join(
            (self._plan.summary.key, *map(part_of, Path(job.local_path).relative_to(self._plan.path).parts))
        )

    def _is_wanted(self, job: Job) -> bool:
        """Whether the restore includes a file that was found on the disk.

        Another Unicode normal form of the name counts only if the file system treats both forms as the same file.
        """
        if (job.local_path, job.is_folder) in self._wanted:
            return True
        for other in {unicodedata.normalize("NFC", job.local_path), unicodedata.normalize("NFD", job.local_path)}:
            with suppress(OSError):
                if (other, job.is_folder) in self._wanted and is_same_file(
                    read_status(job.local_path, follow=False), own := read_status(other, follow=False)
                ):
                    return job.is_folder or own.st_nlink == 1
        return False

    async def _is_left_out(self, stored_path: str, spared: set[str], *, is_folder: bool) -> bool:
        """Whether a path is excluded by the restore's patterns, or was not certainly included by the backup."""
        return not (
            spared.isdisjoint((stored_path, shorten(stored_path), *folders_of(stored_path)))
            and self._plan.filter.admits(stored_path, is_folder=is_folder)
            and await self._exclusions.judge(stored_path, is_folder=is_folder) is Inclusion.INCLUDED
        )


def _type_of(version: VersionEntry) -> tuple[int, int]:
    """Return the type bits and the device number that a version has on the disk."""
    if version.kind is not Kind.FILE:
        return stat.S_IFDIR if version.kind is Kind.FOLDER else stat.S_IFLNK, 0
    if not version.size and (stored := read_attributes(version)) and stored.special:
        return stat.S_IFMT(stored.mode), join_device(*stored.extras.device or (0, 0))
    return stat.S_IFREG, 0


def without_occupied_folders(extra: Sequence[Job]) -> list[Job]:
    """Filter the entries that a restore would delete: omit each folder that contains anything to keep.

    Such a folder may contain a target, for example. This reads the disk.
    """
    deleted = {job.local_path for job in extra}
    # The innermost folders come first, because a folder that stays also keeps its parents from being deleted.
    for folder in sorted((job.local_path for job in extra if job.is_folder), key=len, reverse=True):
        with suppress(OSError):  # the attempt to delete the folder reports this
            if any(f"{folder}{os.sep}{name}" not in deleted for name in _names_in(folder)):
                deleted.remove(folder)
    return [job for job in extra if job.local_path in deleted]


def find_freed(paths: Iterable[Path], deleted: Sequence[Job]) -> set[Path]:
    """Return the blocked destination paths that become free when the given entries are deleted.

    A path is freed if it or one of its parents is deleted. This reads the disk, which may ignore letter case.
    """
    spellings: dict[str, list[str]] = {}
    for job in deleted:
        spellings.setdefault(job.local_path.casefold(), []).append(job.local_path)

    def is_deleted(path: Path) -> bool:
        return any(_is_same_entry(path, other) for other in spellings.get(str(path).casefold(), ()))

    return {path for path in paths if any(map(is_deleted, (path, *path.parents)))}


def _names_in(folder: str) -> list[str]:
    descriptor = open_folder(folder, follow=False, keep_access_time=True)
    try:
        return list(list_folder(descriptor))
    finally:
        os.close(descriptor)


def _is_same_entry(path: Path, other: str) -> bool:
    first, second = status_of(path, follow=False), status_of(other, follow=False)
    return first is not None and second is not None and is_same_file(first, second)


class EnclosingFolder(NamedTuple):
    """A folder of the backup that is not restored for its own sake, such as the parent of an included file."""

    stored_path: str
    path: str
    stored: Attributes | None
    """The attributes that the backup has for the folder, if any."""


class KeptFolders(Struct):
    """The parent folders of restored files, divided into existing folders and folders that the restore creates."""

    paths: dict[str, str] = {}
    """The local paths of the folders that existed before the restore, by stored path."""
    created: list[str] = []
    """The stored paths of the folders that the restore creates. They get the attributes from the backup."""
    more_open: list[str] = []
    """The paths of the existing folders whose permissions give more users access than in the backup."""


def find_kept_folders(folders: Iterable[EnclosingFolder], created: Container[str]) -> KeptFolders:
    """Check which parent folders existed before the restore, and so keep their own permissions.

    `created` contains the stored paths of the folders that an interrupted attempt has created.
    """
    kept = KeptFolders()
    for stored_path, path, stored in folders:
        status = status_of(path, follow=False)
        if (
            status is None
            or not stat.S_ISDIR(status.st_mode)
            or any(one in created for one in (stored_path, *folders_of(stored_path)))
        ):
            kept.created.append(stored_path)
            continue
        kept.paths[stored_path] = path
        if HAS_MODES and stored is not None and _admits_more(status, stored):
            kept.more_open.append(path)
    return kept


def _admits_more(status: Status, stored: Attributes) -> bool:
    """Whether a folder can be entered by a group, or by other users, who could not enter the stored one."""
    if stored.mode & stat.S_IXOTH:
        return False
    admitted = stored.mode if status.st_gid == stored.group.number else 0
    return bool(status.st_mode & ~admitted & (stat.S_IXGRP | stat.S_IXOTH))
