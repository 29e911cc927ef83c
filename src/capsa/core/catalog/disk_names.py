"""Recover the exact bytes of original file names whose stored paths were normalized or shortened."""

from __future__ import annotations

from collections.abc import Container

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import attributes_of
from capsa.core.files.attributes import name_in
from capsa.core.files.filenames import escape_filename, unescape_path
from capsa.core.files.long_paths import is_shortened
from capsa.core.files.names import SEPARATOR, folders_of, last_part
from capsa.core.files.pages import Kind


def exact_names(version: VersionEntry) -> list[bytes]:
    """Return the original file name, as bytes, for the last component of a version's stored path.

    The list has several names if that component is the abbreviation of an overlong path.
    """
    part, stored = last_part(version.key), name_in(attributes_of(version))
    # A recorded name that does not match the path is outdated, because the file was renamed since.
    if stored and b"\0" not in stored and (is_shortened(part) or escape_filename(stored) == part):
        return stored.split(b"/")
    return [unescape_path(part)]


def full_path(version: VersionEntry) -> str:
    """Return a version's stored path in full, undoing the abbreviation of an overlong path."""
    if not is_shortened(version.key):
        return version.key
    return SEPARATOR.join((*version.key.split(SEPARATOR)[:-1], *map(escape_filename, exact_names(version))))


def is_within(version: VersionEntry, paths: Container[str]) -> bool:
    """Whether the version's path, or the path of one of its parent folders, is among the given paths."""
    path = full_path(version)
    return any(one in paths for one in (version.key, path, *folders_of(path)))


class DiskNames:
    """Reconstructs the original on-disk paths of stored versions. Pass each folder to `learn` before its files."""

    def __init__(self) -> None:
        self._folders: dict[str, bytes] = {}

    def learn(self, version: VersionEntry) -> None:
        """Remember the exact name of a folder."""
        if version.kind is Kind.FOLDER and name_in(attributes_of(version)) and not is_shortened(version.key):
            self._folders[version.key] = exact_names(version)[0]

    def of(self, version: VersionEntry) -> list[bytes]:
        """Return the components of a version's path, with the exact bytes that they had on the disk."""
        folders = (self._folders.get(path) or unescape_path(last_part(path)) for path in folders_of(version.key))
        return [*folders, *exact_names(version)]
