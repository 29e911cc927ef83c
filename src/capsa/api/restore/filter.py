"""The `include` and `exclude` patterns of a restore. They limit what it writes, and what it deletes."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from capsa.api.home.places import absolute, without_links
from capsa.client.catalog.contents import CatalogView
from capsa.client.files.blocks import unless_unreadable
from capsa.client.files.disk_paths import part_of
from capsa.client.gets.order import selected
from capsa.client.scan.exclusions import NO_RULES, Exclusions, with_slashes
from capsa.core.catalog.disk_names import full_path
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.filenames import plain
from capsa.core.files.names import SEPARATOR, folders_of, is_under, last_part
from capsa.core.files.pages import Kind
from capsa.core.files.restore_paths import Selection
from capsa.core.hash_set import HashSet
from capsa.core.snapshots.record import SnapshotRecord


class RestoreFilter:
    """Decides which files the patterns of a restore select. Call `locate` and `survey` first.

    A pattern that matches a folder also matches everything in that folder.
    """

    def __init__(self, stored_path: str, options: Mapping[str, Any]) -> None:
        self.stored_path = self._origin = stored_path
        self._include, self._exclude = (
            [value] if isinstance(value := options.get(name) or (), str) else [*value]
            for name in ("include", "exclude")
        )
        self.name = ascii((self._include, self._exclude)) if self._include or self._exclude else ""
        """A text that identifies the patterns in the record of an unfinished restore; empty without patterns."""
        self.entries = self.files = self.size = 0
        """The totals of what the restore's patterns select.

        `entries` counts all selected entries, `files` omits the non-empty folders, and `size` is their total bytes.
        """
        self.is_estimate = False
        """Whether `files` may be too high: a snapshot's record also counts folders with very long paths."""
        self._folders = set[str]()
        """The stored paths of the parent folders of the selected files."""
        self._unwanted_files = HashSet()
        self._starts: list[str] = []
        self._destination = Path()
        self._readings: dict[str, list[str]] = {}
        """Maps each typed pattern to its interpretations, such as the same path without the destination."""
        self._patterns: list[Exclusions] = []
        self._including = self._excluding = NO_RULES

    async def locate(self, contents: CatalogView, path: Path, origin: str) -> None:
        """Parse the patterns relative to the restored folder. Raises `UsageError`.

        A pattern may begin with the destination (`path`) or with the folder's original location (`origin`).
        """
        folder, self._origin = str(absolute(path)), origin
        self._destination = without_links(path)
        self._readings = {given: await self._read(contents, given) for given in (*self._include, *self._exclude)}
        self._patterns = [
            Exclusions([pattern for given in some for pattern in self._readings[given]], [folder])
            for some in (self._include, self._exclude)
        ]
        self._including, self._excluding = (one.of(folder) for one in self._patterns)
        self._starts = [_fixed_start(one) for one in self._patterns[0].patterns_of(folder) if not one.startswith("!")]

    async def survey(self, contents: CatalogView) -> None:
        """Walk the backup, and count the files and bytes that the patterns select."""
        self.entries = self.files = self.size = 0
        async for version in selected(contents, Selection(self.stored_path)):
            if not self.name or self.admits(full_path(version), is_folder=version.kind is Kind.FOLDER):
                self.entries += 1
                self.files += not version.is_folder_metadata
                self.size += version.size
                self._folders.update(folders_of(full_path(version)) if self.name else ())
            elif version.kind is not Kind.FOLDER:
                self._unwanted_files.add(version.key)

    def take_totals(self, record: SnapshotRecord) -> None:
        """Take the file count and size from a snapshot's record, instead of walking the whole snapshot."""
        self.entries, self.files, self.size, self.is_estimate = record.files, record.files, record.size, True

    @property
    def unmatched(self) -> tuple[str, ...]:
        """Return the patterns that have matched nothing so far."""
        pairs = zip((self._include, self._exclude), self._patterns, strict=True)
        return tuple(one for given, parsed in pairs for one in given if {*self._readings[one]} <= {*parsed.idle})

    def wants(self, version: VersionEntry) -> bool:
        """Whether a file version is restored, because the patterns select it or something inside it."""
        if not self.name:
            return True
        return (stored_path := full_path(version)) in self._folders or self.admits(
            stored_path, is_folder=version.kind is Kind.FOLDER
        )

    def admits(self, stored_path: str, *, is_folder: bool) -> bool:
        """Whether a stored path passes the include and exclude patterns."""
        is_excluded = self._is_excluded(stored_path, is_folder=is_folder)
        if not self._include:
            return not is_excluded
        path = self._path_of(stored_path, is_folder=is_folder)
        return bool(path) and self._including.select(path, is_folder=is_folder) and not is_excluded

    def notice(self, path: str, is_folder: bool) -> None:
        """Record which patterns match an existing entry of the destination, so that they are not `unmatched`."""
        for rules in (self._including, self._excluding):
            if rules.notice is not None:
                rules.notice(path, is_folder)

    def may_concern(self, stored_path: str) -> bool:
        """Whether a file or a folder with unknown content may hold something that is to be restored."""
        if not is_under(stored_path, self.stored_path):
            return is_under(self.stored_path, stored_path)
        if stored_path in self._unwanted_files or self._is_excluded(stored_path, is_folder=True):
            return False
        path = plain(stored_path[len(self.stored_path) :]) + SEPARATOR
        return not self._include or any(path.startswith(start) or start.startswith(path) for start in self._starts)

    def _path_of(self, stored_path: str, *, is_folder: bool) -> str:
        """Return the relative path that patterns are matched against; empty for the restored folder itself."""
        return plain(stored_path[len(self.stored_path) + 1 :] or ("" if is_folder else last_part(stored_path)))

    def _is_excluded(self, stored_path: str, *, is_folder: bool) -> bool:
        if not self._exclude or not (path := self._path_of(stored_path, is_folder=is_folder)):
            return False
        found = [self._excluding.exclude(folder, is_folder=True) for folder in folders_of(path)]
        return self._excluding.exclude(path, is_folder=is_folder) or any(found)

    async def _read(self, contents: CatalogView, given: str) -> list[str]:
        """Return a pattern's interpretations: as typed, and without a leading name of the restored folder.

        That name may be the folder's stored path, original location or destination. As in a backup, a subfolder of the
        same name takes precedence: in `shop`, `shop/x` means `shop/shop/x` if `shop/shop` exists.
        """
        readings = [given]
        sign, pattern = "!" * given.startswith("!"), with_slashes(given.removeprefix("!"))
        is_relative = not pattern.startswith(("/", "./", "../")) and "\0" not in pattern
        typed = [one for one in folders_of(pattern) if is_relative and without_links(Path(one)) == self._destination]
        for top in dict.fromkeys((self.stored_path, with_slashes(self._origin), *typed[:1])):
            if is_under(pattern, top) and (rest := pattern[len(top) :]).strip(SEPARATOR):
                with unless_unreadable():
                    inner = SEPARATOR.join((self.stored_path, *map(part_of, top.split(SEPARATOR))))
                    if is_relative and await contents.is_folder(inner):
                        continue
                readings.append(sign + rest)
        return readings


def _fixed_start(pattern: str) -> str:
    """Return the literal prefix of all paths that a pattern can match.

    A leading slash stands for the restored folder.
    """
    if SEPARATOR not in pattern.rstrip(SEPARATOR):
        return SEPARATOR
    return SEPARATOR + re.split(r"[*?\[\\ ]", unicodedata.normalize("NFC", pattern).lstrip(SEPARATOR))[0]
