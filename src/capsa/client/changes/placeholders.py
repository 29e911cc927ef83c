"""Track the cloud placeholders (online-only files) that a put finds, and whether their content is backed up."""

from __future__ import annotations

import unicodedata
from itertools import product
from typing import Final

from capsa.client.catalog.contents import CatalogView
from capsa.client.scan.walk import Placeholder
from capsa.core.catalog.disk_names import is_within
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.view import PathView
from capsa.core.files.long_paths import shorten
from capsa.core.files.names import SEPARATOR, last_part
from capsa.core.files.pages import Kind

_SECOND_NS: Final = 1_000_000_000
_PRECISION_NS: Final = 2 * _SECOND_NS
"""The tolerance for comparing a placeholder's modification time, because cloud services round to whole seconds."""


class Placeholders:
    """The cloud placeholders (online-only files) that one put found. Its snapshot has their last stored versions."""

    def __init__(self) -> None:
        self.acknowledged: frozenset[str] = frozenset()
        """The paths of the placeholders for which the owner has accepted that they are not backed up."""
        self.clear()

    def clear(self) -> None:
        """Forget all that was found."""
        self.found: dict[str, Placeholder] = {}
        """All placeholders found, by their stored paths, which are shortened as in the catalog."""
        self.not_backed_up: set[str] = set()
        """The paths of the placeholders whose present content is not known to be stored. `compare` fills this set."""
        self._has_unacknowledged = False
        self._folded_paths: set[str] = set()
        self._looks: set[tuple[int | None, int]] = set()
        self._folder_names: set[str] = set()
        self._folder_times: set[int] = set()
        self._renamed_folders: set[str] = set()

    def add(self, placeholder: Placeholder) -> None:
        self.found[shorten(placeholder.path)] = placeholder

    async def compare(self, contents: CatalogView) -> None:
        """Compare the online-only cloud files with the catalog, and record those whose content is not backed up."""
        self.not_backed_up = set(self.found)
        async for views in contents.views_of(self.found):
            self.not_backed_up -= {view.path for view in views if _is_stored(self.found[view.path], view.current)}
            for view in (one for one in views if self.found[one.path].is_folder and not _folders_in(one)):
                self._folder_names.add(last_part(view.path))
                self._folder_times.add(self.found[view.path].mtime_ns // _SECOND_NS)
        self._folded_paths = {_fold(path) for path in self.not_backed_up}
        self._has_unacknowledged = not self.not_backed_up <= self.acknowledged
        files = (one for path, one in self.found.items() if path in self.not_backed_up and not one.is_folder)
        self._looks = {(one.size, one.mtime_ns // _SECOND_NS) for one in files}

    @property
    def has_new_folders(self) -> bool:
        """Whether `compare` found an online-only folder whose path is not stored as a folder."""
        return bool(self._folder_names)

    def note_missing(self, view: PathView) -> None:
        """Check whether a stored folder that is missing on disk may have been renamed to an online-only folder.

        The folder is remembered as renamed if a new online-only folder has the same name or modification time.
        """
        for folder in _folders_in(view):
            if last_part(view.path) in self._folder_names or not self._folder_times.isdisjoint(
                _around(folder.mtime_ns)
            ):
                self._renamed_folders.add(view.path)

    def has_other_spelling(self, path: str) -> bool:
        """Whether a path is at or below an online-only cloud file or folder that is not backed up.

        Letter case and Unicode form are ignored.
        """
        parts = _fold(path).split(SEPARATOR)
        return any(SEPARATOR.join(parts[: end + 1]) in self._folded_paths for end in range(len(parts)))

    def may_be_renamed(self, version: VersionEntry) -> bool:
        """Whether a missing file, or its folder, may have been renamed to an online-only item that is not backed up.

        A file that was also edited in the cloud cannot be recognised. So this is true for every file until the owner
        has acknowledged those cloud placeholders. After that, a file is recognised by its size and its time.
        """
        if self._has_unacknowledged:
            return True
        if self._renamed_folders and is_within(version, self._renamed_folders):
            return True
        if not self._looks or version.kind is not Kind.FILE:
            return False
        return not self._looks.isdisjoint(product((version.size, None), _around(version.mtime_ns)))


def _fold(path: str) -> str:
    return unicodedata.normalize("NFC", path).casefold()


def _around(time_ns: int) -> range:
    """Return the range of whole seconds to which a cloud service may have rounded a time."""
    return range((time_ns - _PRECISION_NS + 1) // _SECOND_NS, (time_ns + _PRECISION_NS - 1) // _SECOND_NS + 1)


def _folders_in(view: PathView) -> list[VersionEntry]:
    return [one for one in (*view.metadata[:1], view.current) if one and one.kind is Kind.FOLDER]


def _is_stored(placeholder: Placeholder, version: VersionEntry | None) -> bool:
    """Whether a stored version matches a cloud placeholder in size and time. This is never true for a folder."""
    if version is None or version.kind is not Kind.FILE or placeholder.is_folder:
        return False
    return placeholder.size in (None, version.size) and abs(placeholder.mtime_ns - version.mtime_ns) < _PRECISION_NS
