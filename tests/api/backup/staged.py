"""A backup that a test advances step by step."""

from __future__ import annotations

import fcntl
from contextlib import contextmanager

from capsa.api.backup.progress import ProgressNotes
from capsa.api.snapshots.notes import lock_of

MB = 1_000_000


class StagedBackup:
    """Notes progress as a backup does, by a clock that the test moves."""

    def __init__(self, root, path, now):
        self.seconds = 0.0
        self.notes = ProgressNotes(root, path, now, lambda: self.seconds)

    def work(self, seconds, speed):
        for _ in range(seconds):
            self.seconds += 1
            self.notes.advance(speed)


@contextmanager
def staged_backup(root, path="docs", now=lambda: 0.0):
    (root / "snapshots").mkdir(exist_ok=True)
    with (root / "snapshots" / lock_of(path)).open("ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield StagedBackup(root, path, now)
