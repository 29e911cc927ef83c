"""Find the files that must be read although they look unchanged, because their file system has no change time (ctime).

On FAT, exFAT, sshfs and the like, a file looks unchanged if a program has changed it without changing its size, and has
put its modification time back. Programs for encrypted containers do that by default.
"""

from __future__ import annotations

import stat
from collections.abc import Callable, Collection, Mapping

from capsa.client.scan.mounts import kind_of
from capsa.platform.machine.mounts import lacks_change_time, may_lack_change_time
from capsa.platform.status import Status


class Rereads:
    """Selects the files without a change time for one put, and remembers their file systems."""

    def __init__(self, is_due: Callable[[str], bool] = lambda system: True) -> None:
        """`is_due` gets the name of a file system, and returns False if its files may be judged by size and time."""
        self._is_due = is_due
        self._answers: dict[str, bool] = {}
        self._proven = set[str]()
        """The file systems on which a change time has differed from its modification time."""
        self.systems: dict[str, str] = {}
        """The file systems on which files were selected, each with the stored path at which that first happened."""

    def select(self, system: str, stored_path: str, folder: Status, statuses: Mapping[str, Status]) -> Collection[str]:
        """Return the names of a folder's entries that cannot be taken for unchanged. `system` is its file system."""
        kind = kind_of(system)
        # One file's times can be equal, and even look coarse, on any file system. Only different times prove anything.
        if not lacks_change_time(kind, folder):
            if system in self._proven:
                return ()
            if any(one.st_ctime_ns != one.st_mtime_ns for one in (folder, *statuses.values())):
                self._proven.add(system)
                return ()
        names = {name for name, status in statuses.items() if may_lack_change_time(kind, status)}
        if names and system not in self._answers:
            self._answers[system] = self._is_due(system)
        if not (names and self._answers[system]):
            return ()
        if any(stat.S_ISREG(statuses[name].st_mode) for name in names):
            self.systems.setdefault(system, stored_path)
        return names

    @property
    def notices(self) -> list[str]:
        """Return a sentence for each file system that explains why its files take longer."""
        return [
            f"The file system of {stored_path or 'the folder'} has no change times, so capsa reads every file on it to "
            "find the changes, which takes longer."
            for stored_path in self.systems.values()
        ]
