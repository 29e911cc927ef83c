"""Tell which files that were put from a folder are no longer in it. Synchronous: runs on a lane.

What is excluded, skipped or unreadable now is not missing, nor is anything below it.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable
from enum import Enum
from typing import Final

from msgspec import Struct

from capsa.client.files.disk_paths import name_of, part_of
from capsa.client.puts.borders import Borders
from capsa.client.puts.ignore import IGNORE_FILE, NO_RULES, Rules
from capsa.client.puts.mounts import FolderPlace, Mounts
from capsa.client.puts.walk import rules_within
from capsa.core.files.filenames import plain, spell_exactly
from capsa.core.files.names import SEPARATOR
from capsa.errors import CapsaError

_LISTING: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC
_NO_BORDERS: Final = Borders()


class LocalState(Enum):
    """What is at home in the place of a stored file."""

    THERE = "there"
    UNKNOWN = "unknown"
    """Nothing that a put would store, but that proves nothing: it may be excluded, or its folder unreadable."""


class _Level(Struct):
    """An open folder: its names by parts of keys; None if it cannot be looked into."""

    key: str
    path: str
    place: FolderPlace
    rules: Rules
    names: dict[str, str] | None = None


class StoredFolder:
    """A folder at home, compared with the keys that begin with its `prefix`.

    Ask for keys in their order: it holds one listing for each level.
    """

    def __init__(
        self,
        folder: str,
        prefix: str,
        rules: Rules = NO_RULES,
        *,
        borders: Borders = _NO_BORDERS,
    ) -> None:
        """Begin with a `folder` as `walk` does, with the same rules and borders."""
        self.folder = folder
        self.prefix = f"{prefix}{SEPARATOR}" if prefix else ""
        self._borders = borders
        self._key = prefix
        self._rules = rules
        self.begin()

    @property
    def is_empty(self) -> bool:
        """Whether nothing at all is in the folder, as in a mount point without its disk; also if it is unreadable."""
        try:
            with os.scandir(self.folder) as found:
                return next(found, None) is None
        except OSError:
            return True

    def begin(self) -> None:
        """Begin with the first key again, and look at all mounts and folders anew."""
        self._mounts = Mounts(self.folder)
        self._levels: list[_Level] = []

    def look_up_all(self, keys: Iterable[str]) -> dict[str, LocalState | str]:
        """Return the state of each key; that of a missing file is the place where it must have been (`Job.place`).

        If a disk in the folder came or went since `begin`, nothing is known of any.
        """
        found = {key: self._look_up(key) for key in keys}
        return dict.fromkeys(found, LocalState.UNKNOWN) if self._mounts.have_changed() else found

    def _look_up(self, key: str) -> LocalState | str:
        if not self._levels:
            top = _Level(self._key, self.folder, self._mounts.top, self._rules)
            self._levels = [self._listed(top, follow=True)]
        while len(self._levels) > 1 and not key.startswith(f"{self._levels[-1].key}{SEPARATOR}"):
            self._levels.pop()
        while True:
            here = self._levels[-1]
            if here.names is None:
                return LocalState.UNKNOWN
            rest = key[len(here.key) + 1 :] if here.key else key
            part, _, below = rest.partition(SEPARATOR)
            if part not in here.names:
                return LocalState.UNKNOWN if self._is_excluded(here, rest) else here.place.text_of(rest)
            if not below:
                return LocalState.THERE
            self._levels.append(self._entered(here, part))

    def _is_excluded(self, here: _Level, rest: str) -> bool:
        """Whether the rules exclude a missing file, or a folder on the way to it."""
        if not here.rules.levels:
            return False
        path = plain(f"{here.key}{SEPARATOR}"[len(self.prefix) :] + rest) if here.key else plain(rest)
        start = len(path) - len(plain(rest))
        ends = [end for end in range(start, len(path)) if path[end] == SEPARATOR]
        return any(here.rules.exclude(path[:end], is_folder=True) for end in ends) or here.rules.exclude(
            path, is_folder=False
        )

    def _entered(self, above: _Level, part: str) -> _Level:
        """Go into a folder; what is none, or lies outside the borders, is as closed as one that cannot be read."""
        assert above.names is not None
        path = os.path.join(above.path, above.names[part])  # noqa: PTH118 - bytes that are no text stay as they are
        key = f"{above.key}{SEPARATOR}{part}" if above.key else part
        here = _Level(key, path, above.place, above.rules)
        try:
            found = os.lstat(path)
        except OSError:
            return here
        if not stat.S_ISDIR(found.st_mode) or self._borders.reason(found) is not None:
            return here
        if above.rules.levels and above.rules.exclude(plain(key[len(self.prefix) :]), is_folder=True):
            return here
        here.place = self._mounts.place(above.place, part, path, found.st_dev)
        return self._listed(here)

    def _listed(self, here: _Level, *, follow: bool = False) -> _Level:
        try:
            descriptor = os.open(here.path, _LISTING if follow else _LISTING | os.O_NOFOLLOW)
        except OSError:
            return here
        try:
            with os.scandir(descriptor) as listing:
                names = {entry.name: entry for entry in listing}
            if (ignore := names.get(IGNORE_FILE)) is not None and not ignore.is_dir(follow_symlinks=False):
                here.rules = rules_within(here.rules, descriptor, here.path, plain(here.key[len(self.prefix) :]))
            here.names = _by_part(names)
        except (OSError, CapsaError):
            pass
        finally:
            os.close(descriptor)
        return here


def _by_part(names: Iterable[str]) -> dict[str, str]:
    """Return names by their parts of keys, told apart as `walk` does if they differ only in Unicode's normal form."""
    found: dict[str, str] = {}
    for name in names:
        part = part_of(name)
        if part in found:
            first, other = sorted((found[part], name), key=lambda each: (each != name_of(part), each))
            found[part] = first
            found[spell_exactly(os.fsencode(other))] = other
        else:
            found[part] = name
    return found
