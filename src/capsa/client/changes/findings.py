"""Record which files a put found on disk, so that its snapshot contains exactly those files."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.client.changes.additions import FolderState, is_later
from capsa.client.changes.placeholders import Placeholders
from capsa.client.scan.jobs import Job
from capsa.client.scan.mounts import Mounts
from capsa.client.scan.scanner import Scan
from capsa.client.scan.walk import Found, ListedFolders, Placeholder, Skipped
from capsa.core.catalog.disk_names import is_within
from capsa.core.catalog.entries import VersionEntry
from capsa.core.hash_set import HashSet
from capsa.errors import CapsaError, NotFoundError


class Findings:
    """The paths that one put stored, skipped or failed to read.

    Stored paths are kept only as hashes, because there may be millions. After an incremental scan, the put sees only
    the changed files, and the unchanged files count as found and stored.
    """

    def __init__(self) -> None:
        self._stored = HashSet()
        self._versions = HashSet()
        self.failed: set[str] = set()
        """Files and folders that could not be read or stored."""
        self.passed: set[str] = set()
        """The paths that keep their last versions although they were not found, as when their disk is unplugged."""
        self.changing: set[str] = set()
        """Files that changed while they were read, and are stored as they were read."""
        self.has_waiting = False
        """Whether any file still has a local copy although the put was asked to drop local copies."""
        self.folders = ListedFolders()
        self._met = HashSet()
        self.skipped: dict[str, str] = {}
        """The reason why each skipped path is not stored."""
        self.placeholders = Placeholders()
        self.mounts: dict[str, Mounts] = {}
        """For each folder to back up, the file systems that were mounted in it when the put began to read it."""
        self.scan: Scan | None = None
        self.catalog: FolderState = {}
        """The state of the catalog when an incremental scan began."""
        self.snapshot = ""
        """The id of a snapshot that shows the unchanged files as they are, if there is one."""

    @property
    def changed_paths(self) -> set[str] | None:
        """The only paths that may differ from the previous snapshot; None if any path may differ."""
        return self.scan.changed_paths if self.scan and self.scan.is_incremental else None

    def note(
        self, path: str, error: CapsaError | None = None, *, is_folder: bool = False, version: bytes = b""
    ) -> None:
        """Record the outcome of storing a file or a folder's metadata. A file that has vanished is not a failure.

        `version` is the id of the stored version with the content that was read.
        """
        if error is None:
            self._stored.add((path, is_folder))
            self._versions.add(version)
        if error is None or isinstance(error, NotFoundError):
            self.failed.discard(path)
        else:
            self.failed.add(path)
        # The file may have appeared after the scan, which then has not listed it as changed.
        if (changed := self.changed_paths) is not None:
            changed.add(path)

    def note_skipped(self, skipped: Skipped) -> None:
        """Record a file that the scan skipped, such as a special file or a cloud placeholder."""
        if isinstance(skipped, Placeholder):
            self.placeholders.add(skipped)
        else:
            self.skipped[skipped.path] = skipped.what

    def is_new(self, found: Found) -> bool:
        """Record an item that the directory walk found; return False if an earlier walk of this put has handled it."""
        if not isinstance(found, Job):
            return not any(found.path in paths for paths in (self.failed, self.skipped, self.placeholders.found))
        if not found.is_folder and self._is_unchanged(found.path):
            return False
        file = found.path, found.fingerprint and found.fingerprint.inode
        if file in self._met:
            return (found.path, found.folder_metadata) not in self._stored and found.path not in self.failed
        self._met.add(file)
        return True

    def has(self, path: str) -> bool:
        """Whether a file or folder was found, and is stored."""
        return (path, False) in self._stored or (path, True) in self._stored or self._is_unchanged(path)

    def has_entered(self, path: str) -> bool:
        """Whether the file system that is mounted at a path was read, and not just stored as an empty mount point."""
        return self.has(path) and self.skipped.get(path) not in ("mount", "kernel")

    def was_read(self, version: VersionEntry) -> bool:
        """Whether a stored version has the content that this put found on disk."""
        if self._is_unchanged(version.key):
            return not is_later(version.dot, self.catalog)
        return version.id in self._versions

    def shows(self, version: VersionEntry) -> bool:
        """Whether a current version belongs in the snapshot: its file was found, or could not be read this time."""
        if self.scan and self.scan.is_unchanged(version.key):
            return version.is_folder_metadata == self.scan.has_entries(version.key)
        if (version.key, version.is_folder_metadata) in self._stored:
            return True
        return any(is_within(version, paths) for paths in (self.failed, self.passed, self.placeholders.found) if paths)

    def _is_unchanged(self, path: str) -> bool:
        return self.scan is not None and self.scan.is_unchanged(path)

    # --- for the next backup

    def mark_for_recheck(self, path: str) -> None:
        """Make the next backup compare a file or folder with the catalog, even if its metadata is unchanged."""
        if self.scan is not None:
            self.scan.mark_for_recheck(path)

    def check_shown(self, path: str, shown: Sequence[VersionEntry]) -> None:
        """Make the next backup check a path again, unless the snapshot has exactly what this put read."""
        if self.scan is not None and not self.scan.is_unchanged(path):
            is_right = self.scan.has(path) and all(map(self.was_read, shown)) if shown else not self.has(path)
            if not is_right:
                self.scan.mark_for_recheck(path)

    def recheck_unstored(self) -> None:
        """Make the next backup check again every scanned file that this put did not store as it is."""
        assert self.scan is not None
        for path in (*self.failed, *self.changing):
            self.scan.mark_for_recheck(path)
        for path in self.scan.paths_to_compare():
            if not self.has(path):
                self.scan.mark_for_recheck(path)
