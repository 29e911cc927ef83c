"""The progress of running backups, for other processes: each backup notes it in the lock file of its folder."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Advice
from capsa.api.backup.request import BackupRequest, Stage
from capsa.api.snapshots.notes import lock_of, note_in_lock, read_lock_notes
from capsa.core.time_left import TimeLeft

_EVERY_S: Final = 1.0
_STALLED_S: Final = 30.0
"""The seconds without progress after which a backup's estimate of its remaining time is discarded."""


class BackupProgress(Struct, frozen=True):
    """The progress of a running backup."""

    key: str
    """The stored path of the folder that is being backed up."""
    stage: Stage
    updated: float
    """The Unix time at which these figures were recorded."""
    done: int = 0
    """The bytes processed so far in the current stage."""
    total: int | None = None
    """The total bytes of the current stage; None if unknown."""
    seconds_left: tuple[int, int] | None = None
    """The lowest and highest estimate of the current stage's remaining seconds; None if there is no estimate."""
    notice: str = ""
    """Why this backup takes longer than usual; empty if there is no known reason."""


class ProgressNotes:
    """Writes a backup's progress into its folder's lock file, where other processes can read it.

    The caller must hold that lock. `now` returns Unix time, and `ticks` returns monotonic time.
    """

    def __init__(self, root: Path, stored_path: str, now: Callable[[], float], ticks: Callable[[], float]) -> None:
        self._root, self._stored_path, self._now, self._ticks = root, stored_path, now, ticks
        self._notice = ""
        self.enter("preparing", None)

    def follow(self, request: BackupRequest) -> BackupRequest:
        """Return a copy of a backup request whose progress callbacks also update the lock file."""

        def counted(report: Callable[[int], None]) -> Callable[[int], None]:
            def count(size: int) -> None:
                report(size)
                self.advance(size)

            return count

        def note(notice: Advice) -> None:
            request.on_notice(notice)
            self._notice = notice.web

        progress, on_copying = counted(request.progress), counted(request.on_copying)
        return replace(request, progress=progress, on_copying=on_copying, on_stage=self.enter, on_notice=note)

    def enter(self, stage: Stage, total: int | None) -> None:
        """Begin a stage, and reset the byte count, so that bytes skipped earlier do not inflate the estimated speed."""
        self._stage, self._total, self._done = stage, total, 0
        self._time_left = TimeLeft(total or 0, self._ticks())
        self._write()

    def advance(self, size: int) -> None:
        """Count further bytes of this stage."""
        self._done += size
        if self._total is not None and self._done > self._total:  # files have grown since the scan
            self._total = None
        if self._ticks() - self._written >= _EVERY_S or (size and self._done == self._total):
            self._write()

    def _write(self) -> None:
        self._written = self._ticks()
        left = self._time_left.estimate(self._done, self._written)
        note = BackupProgress(self._stored_path, self._stage, self._now(), self._done, self._total, left, self._notice)
        note_in_lock(self._root, lock_of(self._stored_path), msgspec.json.encode(note))


def running_backups(root: Path, now: float) -> tuple[BackupProgress, ...]:
    """Return the progress of the backups that are running in any process, sorted by stored path."""
    found = []
    for note in read_lock_notes(root):
        with suppress(msgspec.MsgspecError, UnicodeDecodeError):
            one = msgspec.json.decode(note, type=BackupProgress)
            found.append(one if abs(now - one.updated) < _STALLED_S else replace(one, seconds_left=None))
    return tuple(sorted(found, key=lambda one: one.key))
