"""Read all files again once a week on file systems that have no change time, such as FAT, exFAT and sshfs.

There, a file looks unchanged if a program has changed it without changing its size, and has put its modification time
back. Programs for encrypted containers do that by default.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3
from msgspec import Struct

from capsa.api.snapshots.notes import StateFiles
from capsa.client.files.disk_paths import name_of, status_of
from capsa.client.scan.mounts import Mounts
from capsa.client.scan.scanner import Scan
from capsa.core.backup.settings import DAY, BackupSettings
from capsa.platform.machine.mounts import lacks_change_time

_INTERVAL_SECONDS: Final = 7 * DAY - 3600
"""The time between two full readings. It is an hour short of a week, so that no weekly backup just misses it."""


class _Reading(Struct, frozen=True, array_like=True):
    """The saved record of when a backup last read all files on a file system that has no change time (ctime)."""

    time: float = 0
    """The Unix time at which a backup last read all its files."""
    is_announced: bool = False
    """Whether a backup has warned that it can miss changes on this file system."""


class Rereads:
    """Tracks when a backup must read all files again on file systems that have no change time (ctime)."""

    def __init__(self, root: Path, settings: BackupSettings, scan: Scan | None, now: float) -> None:
        """Determine which of the backup's file systems are due for a full read, including mounts inside the folder."""
        self._notes = StateFiles(root)
        self._readings: dict[str, _Reading] = {}
        self.due = set[int]()
        """The device numbers of the file systems whose files must all be read now."""
        for stored_path, device in _find_file_systems(settings, scan):
            last = next(iter(self._notes.read_all(_note_name(stored_path), _Reading)), _Reading())
            if not 0 <= now - last.time < _INTERVAL_SECONDS:
                self.due.add(device)
                last = _Reading(now, last.is_announced)
            self._readings[stored_path] = last

    @property
    def warnings(self) -> tuple[str, ...]:
        """Return a one-time warning for each file system without change times, on which a backup can miss changes."""
        return tuple(
            f"The file system of {stored_path} has no change time, so a backup can miss a change that keeps a file's "
            "size and modification time, as in an encrypted container. capsa reads all these files again once a "
            "week, and "
            "whenever you add --reread."
            for stored_path, reading in self._readings.items()
            if not reading.is_announced
        )

    def remember(self, *, has_announced: bool) -> None:
        """Save when the files on each file system without change times were last read in full.

        `has_announced` says that the user was warned about these file systems, so later backups do not warn again.
        """
        for stored_path, reading in self._readings.items():
            note = _Reading(reading.time, reading.is_announced or has_announced)
            self._notes.write(_note_name(stored_path), msgspec.msgpack.encode(note))


def _find_file_systems(settings: BackupSettings, scan: Scan | None) -> Iterator[tuple[str, int]]:
    """Yield the stored path and device number of each of the backup's file systems that has no change time."""
    if settings.stdin_from:
        return
    mounts = Mounts(settings.folder)
    found = [(settings.key, Path(settings.folder), mounts.top.system)]
    for inner, system in mounts.disks.items():
        if scan is not None and scan.has_entries(stored_path := f"{settings.key}/{inner}"):
            found.append((stored_path, Path(settings.folder, name_of(inner)), system))
    for stored_path, path, system in found:
        if (status := status_of(path)) and lacks_change_time(system.partition(" ")[0], status):
            yield stored_path, status.st_dev


def _note_name(stored_path: str) -> str:
    return f"reread-{blake3(stored_path.encode()).hexdigest(16)}"
