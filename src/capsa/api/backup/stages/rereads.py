"""Decide whether a backup reads all files on the file systems that have no change time, such as FAT, exFAT and sshfs.

It does, except between the snapshots of a watched folder, and except if the owner has chosen a weekly reading.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3
from msgspec import Struct

from capsa.advice import Advice, at_terminal
from capsa.api.backup.request import BackupRequest
from capsa.api.snapshots.notes import StateFiles
from capsa.client.scan.rereads import Rereads
from capsa.core.backup.settings import DAY

_WEEK_SECONDS: Final = 7 * DAY - 3600
"""The time between two weekly readings. It is an hour short of a week, so that no weekly backup just misses it."""
_SHORTCUT: Final = at_terminal("--reread-weekly is faster, but can miss a change that keeps a file's size and time.")


class _Reading(Struct, frozen=True, array_like=True):
    """The saved record of when a backup last read all files on a file system that has no change time."""

    time: float
    """The Unix time at which that backup began."""


class BackupRereads(Rereads):
    """Selects the files without a change time that one run of a backup reads."""

    def __init__(self, root: Path, request: BackupRequest, now: float) -> None:
        super().__init__(self._is_reading_due)
        self._notes = StateFiles(root)
        self._request = request
        self._now = now

    @property
    def advice(self) -> list[Advice]:
        """Return the `notices`, with the option that saves the time unless it is in use."""
        shortcut = Advice() if self._request.settings.reread_weekly else _SHORTCUT
        return [notice + shortcut for notice in self.notices]

    def remember(self) -> None:
        """Save that the selected files were read, for a later backup that reads them only once a week."""
        for system in self.systems:
            self._notes.write(self._note_name(system), msgspec.msgpack.encode(_Reading(self._now)))

    def _is_reading_due(self, system: str) -> bool:
        request = self._request
        if request.is_interim and not request.reread_between_snapshots:
            return False
        if request.reread or not request.settings.reread_weekly:
            return True
        readings = self._notes.read_all(self._note_name(system), _Reading)
        return not any(0 <= self._now - one.time < _WEEK_SECONDS for one in readings)

    def _note_name(self, system: str) -> str:
        return f"reread-{blake3(ascii((self._request.settings.key, system)).encode()).hexdigest(16)}"
