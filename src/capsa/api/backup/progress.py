"""The progress of running backups, for other processes: each backup notes it in the lock file of its folder."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from capsa.api.backup.request import BackupRequest, Stage
from capsa.api.snapshots.notes import lock_of, note_in_lock, read_lock_notes
from capsa.core.time_left import TimeLeft

_EVERY_S: Final = 1.0
_STALLED_S: Final = 30.0
"""After this time without progress, an estimate no longer holds."""


class BackupProgress(Struct, frozen=True):
    """How far the backup of `key` is: `done` of `total` bytes of its present `stage`; `total` is None if unknown.

    `seconds_left` are the fewest and the most seconds that this stage will still take; None if that cannot be told.
    `updated` is the Unix time of these figures.
    """

    key: str
    stage: Stage
    updated: float
    done: int = 0
    total: int | None = None
    seconds_left: tuple[int, int] | None = None


class ProgressNotes:
    """Notes the progress of one backup, whose lock is held. `now` returns Unix time, and `ticks` a monotonic one."""

    def __init__(self, root: Path, stored_path: str, now: Callable[[], float], ticks: Callable[[], float]) -> None:
        self._root, self._stored_path, self._now, self._ticks = root, stored_path, now, ticks
        self.enter("preparing", None)

    def follow(self, request: BackupRequest) -> BackupRequest:
        """Return an order that reports its progress here, too."""

        def counted(report: Callable[[int], None]) -> Callable[[int], None]:
            def count(size: int) -> None:
                report(size)
                self.advance(size)

            return count

        return replace(
            request, progress=counted(request.progress), on_copying=counted(request.on_copying), on_stage=self.enter
        )

    def enter(self, stage: Stage, total: int | None) -> None:
        """Begin a stage, and count from zero: bytes that earlier stages skipped must not seem to be speed."""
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
        note = BackupProgress(self._stored_path, self._stage, self._now(), self._done, self._total, left)
        note_in_lock(self._root, lock_of(self._stored_path), msgspec.json.encode(note))


def running_backups(root: Path, now: float) -> tuple[BackupProgress, ...]:
    """Return the progress of the backups that run in any process, ordered by key."""
    found = []
    for note in read_lock_notes(root):
        with suppress(msgspec.MsgspecError, UnicodeDecodeError):
            one = msgspec.json.decode(note, type=BackupProgress)
            found.append(one if abs(now - one.updated) < _STALLED_S else replace(one, seconds_left=None))
    return tuple(sorted(found, key=lambda one: one.key))
