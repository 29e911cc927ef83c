"""Find the files that have changed since the last backup, using only one `stat` call for each file.

A scan hashes each result to a *stamp*, and compares the stamps of each folder with the *row* that the last scan cached
for that folder. A file with the same stamp is not examined further, unless it is *doubtful*: the last backup could not
store it properly, or its entries in the catalog have changed. A file without a change time is always examined, if the
walk says so (`capsa.client.scan.rereads`). This code blocks.
"""

from __future__ import annotations

import stat
from collections import defaultdict
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Final, TypeAlias

from msgspec import msgpack

from capsa.client.scan.sources import Fingerprint
from capsa.client.scan.walk import ITSELF, Found, Select, Skipped
from capsa.core.files.long_paths import is_deep, is_shortened, shorten
from capsa.core.files.names import SEPARATOR
from capsa.platform.status import Status

CHANGES_MAX: Final = 30_000
"""The maximum number of changed paths that a scan holds in memory. Beyond it, the backup compares every file."""
_SUBFOLDER: Final = 0
"""The dummy metadata hash of a subfolder in its parent's cache row. The subfolder has a row of its own."""
_LONG_PATH: Final = 240
"""The length in characters below which a path never needs shortening, however many bytes its characters take."""

Rows: TypeAlias = dict[str, bytes]
"""The cache by which a scan detects changes: for each folder's path, the encoded metadata hashes of its entries.

The hashes are keyed by name. The hash of the folder itself has the empty name (`ITSELF`).
"""
_Stamps: TypeAlias = dict[str, int]
_DECODER: Final = msgpack.Decoder(_Stamps)


class Scan:
    """An incremental scan of a folder, which finds changed files by comparing their metadata with the last scan."""

    def __init__(self, began_ns: int, cached: Rows | None = None, doubtful: Collection[str] = ()) -> None:
        """Prepare a scan that starts at the Unix time `began_ns`.

        `cached` has the rows of the last scan; without them, every file counts as changed. The paths in `doubtful`
        count as changed in any case.
        """
        self._began_ns = began_ns
        self._cached = dict(cached or {})
        self._doubted = defaultdict[str, set[str]](set)
        for path in doubtful:
            folder, _, part = path.rpartition(SEPARATOR)
            self._doubted[folder].add(part)
            self._doubted[path].add(ITSELF)
        self._stamps_in = lru_cache(64)(lambda folder: _decode(self.rows.get(folder)))
        self.rows: Rows = {}
        self.is_incremental = cached is not None
        """Whether the files that this scan does not report can be assumed unchanged since the last backup."""
        self.changes: list[Found] | None = []
        """The files and folders that must be compared with the catalog, and those that were skipped or unreadable.

        None if there are too many, or if all files must be compared. The backup then walks the folder again.
        """
        self.changed_paths = set(doubtful)
        """The paths of the files and folders that may have changed, including deleted files."""
        self.doubtful = set[str]()
        """The paths that the next scan must treat as changed, whatever their metadata is."""
        self.size = 0
        """The total size of all scanned files, in bytes."""
        self.newest_ns = 0
        """The latest modification or change time among the changed files, in Unix nanoseconds."""
        self.unchanged_files = self.unchanged_size = 0

    def run(self, walk: Callable[[Select], Iterable[Found]]) -> None:
        """Scan the folder by calling `walk` with a filter that selects only the changed entries."""
        for found in walk(self._select):
            if self.changes is not None:
                self.changes.append(found)
                self._note_changed(() if isinstance(found, Skipped) else [found.path])
        # The remaining cached folders were not entered by the walk, so their entries may have been deleted.
        for folder, row in self._cached.items() if self.is_incremental else ():
            self._note_changed(_path_of(folder, part) for part in _decode(row))
        self._cached = {}

    def compare_all(self) -> None:
        """Abandon the incremental scan, so that the backup compares every file with the catalog."""
        self.is_incremental, self.changes, self.changed_paths = False, None, set()
        self.unchanged_files = self.unchanged_size = 0

    def mark_for_recheck(self, path: str) -> None:
        """Make the next backup compare a file or folder with the catalog, even if its metadata is unchanged."""
        if len(self.doubtful) <= CHANGES_MAX:
            self.doubtful.add(path)

    def has(self, path: str) -> bool:
        """Whether the scan found a file or folder."""
        folder, _, part = path.rpartition(SEPARATOR)
        return path in self.rows or self._stamps_in(folder).get(part, _SUBFOLDER) != _SUBFOLDER

    def has_entries(self, path: str) -> bool:
        """Whether the scan found a folder that is not empty."""
        return path in self.rows and len(self._stamps_in(path)) > 1

    def is_unchanged(self, path: str) -> bool:
        """Whether a file or folder is as the catalog had it when the scan began."""
        return self.is_incremental and path not in self.changed_paths and self.has(path)

    def paths_to_compare(self) -> Iterator[str]:
        """Yield the paths of all scanned files and folders that are not known to be unchanged."""
        if self.is_incremental:
            yield from filter(self.has, self.changed_paths)
            return
        for folder, row in self.rows.items():
            yield from (_path_of(folder, part) for part, stamp in _decode(row).items() if stamp != _SUBFOLDER)

    def _select(
        self, folder: str, status: Status, entries: Mapping[str, Status], unproven: Collection[str]
    ) -> Container[str]:
        """Cache the metadata hashes of a folder's entries, and return the names of those that may have changed."""
        statuses = {part: one for part, one in entries.items() if not stat.S_ISDIR(one.st_mode)} | {ITSELF: status}
        stamps = dict.fromkeys(entries, _SUBFOLDER) | {part: _stamp(one) for part, one in statuses.items()}
        before, self.rows[folder] = _decode(self._cached.pop(folder, None)), msgpack.encode(stamps)
        selected = self._doubted.pop(folder, set()).union(unproven) & statuses.keys()
        if stamps != before:
            selected.update(part for part in statuses if stamps[part] != before.get(part))
            if stamps.keys() != before.keys():
                # The folder itself is compared too, because it may have become empty, or may no longer be empty.
                selected.add(ITSELF)
                self._note_changed(_path_of(folder, part) for part in before.keys() - stamps.keys())
        # Files whose stored paths are shortened are always compared, because the cache has only their full paths.
        if len(folder) + max(map(len, statuses)) >= _LONG_PATH:
            selected.update(part for part in statuses if is_deep(f"{folder}{SEPARATOR}{part}"))
        # A folder whose name merely looks like a shortened path is stored like a deeply nested folder.
        if is_shortened(folder):
            selected.add(ITSELF)
        for part in selected:
            self._note_time(folder, part, Fingerprint.of(statuses[part]))
        self._count({part: one for part, one in statuses.items() if part != ITSELF or not entries}, selected)
        return () if self.changes is None else selected

    def _note_changed(self, paths: Iterable[str]) -> None:
        if self.is_incremental:
            self.changed_paths.update(paths)
        if max(len(self.changed_paths), len(self.changes or ())) > CHANGES_MAX:
            self.compare_all()

    def _note_time(self, folder: str, part: str, fingerprint: Fingerprint) -> None:
        self.newest_ns = max(self.newest_ns, fingerprint.mtime_ns, fingerprint.ctime_ns)
        if fingerprint.is_racy(self._began_ns):
            self.mark_for_recheck(_path_of(folder, part))

    def _count(self, files: Mapping[str, Status], selected: set[str]) -> None:
        """Add up the files of a folder; an empty folder counts as a file."""
        sizes = {part: one.st_size for part, one in files.items() if stat.S_ISREG(one.st_mode)}
        self.size += sum(sizes.values())
        if self.is_incremental:
            self.unchanged_files += len(files) - len(selected & files.keys())
            self.unchanged_size += sum(sizes.values()) - sum(sizes.get(part, 0) for part in selected)


def _stamp(status: Status) -> int:
    """Hash a `stat` result to 64 bits, to detect changes. The change time covers owners and extended attributes."""
    fields = status.st_mode, status.st_size, status.st_ino, status.st_dev, status.st_mtime_ns, status.st_ctime_ns
    return hash(fields) | 1


def _decode(row: bytes | None) -> _Stamps:
    return _DECODER.decode(row) if row else {}


def _path_of(folder: str, part: str) -> str:
    return shorten(folder if part == ITSELF else f"{folder}{SEPARATOR}{part}")
