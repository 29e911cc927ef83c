"""The names that stored entries had on the disk, byte for byte, where their keys are normalized or shortened."""

from __future__ import annotations

from collections.abc import Container

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import attributes_of
from capsa.core.files.attributes import name_in
from capsa.core.files.filenames import spell, unspell
from capsa.core.files.long_paths import is_shortened
from capsa.core.files.names import SEPARATOR, folders_of, last_part
from capsa.core.files.pages import Kind


def exact_names(version: VersionEntry) -> list[bytes]:
    """Return the names that the last part of a version's key stands for: one, or several if the key is shortened."""
    part, stored = last_part(version.key), name_in(attributes_of(version))
    if stored and b"\0" not in stored and (is_shortened(part) or spell(stored) == part):  # else it was renamed since
        return stored.split(b"/")
    return [unspell(part)]


def full_path(version: VersionEntry) -> str:
    """Return the key that a version would have if keys had no limit."""
    if not is_shortened(version.key):
        return version.key
    return SEPARATOR.join((*version.key.split(SEPARATOR)[:-1], *map(spell, exact_names(version))))


def is_within(version: VersionEntry, keys: Container[str]) -> bool:
    """Whether a version, or a folder that it lies in, has one of these keys."""
    key = full_path(version)
    return any(one in keys for one in (version.key, key, *folders_of(key)))


class DiskNames:
    """Finds the exact paths of versions. It must `learn` each folder before it is asked about the files in it."""

    def __init__(self) -> None:
        self._folders: dict[str, bytes] = {}

    def learn(self, version: VersionEntry) -> None:
        """Remember the exact name of a folder."""
        if version.kind is Kind.FOLDER and name_in(attributes_of(version)) and not is_shortened(version.key):
            self._folders[version.key] = exact_names(version)[0]

    def of(self, version: VersionEntry) -> list[bytes]:
        """Return a name for each part of a version's `full_path`."""
        folders = (self._folders.get(key) or unspell(last_part(key)) for key in folders_of(version.key))
        return [*folders, *exact_names(version)]
