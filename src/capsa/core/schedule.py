"""Decide when a folder's backup is due: by its schedule, after changes, and again after a failure."""

from __future__ import annotations

import math
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from capsa.core.backup.history import (
    FolderHistory,
)
from capsa.core.backup.settings import DAY, BackupSettings
from capsa.core.snapshots.rules import KeepRules

QUIET_S: Final = 5.0
"""The seconds for which a folder or file must be unchanged before it is read, in case it is half written."""
_DEBOUNCE_S_MAX: Final = 600.0
"""The longest delay, in seconds, before a watched folder that keeps changing is backed up anyway."""
BUSY_S: Final = 3600.0
"""The seconds after which `put --watch` stores a file that never stops changing, such as a log, as it is."""
REREAD_S: Final = 3600.0
"""The seconds after which `put --watch` reads the files without a change time again, although they look unchanged."""
RESCAN_S: Final = 2700.0
"""The interval, in seconds, of full scans of a watched folder, since no system reports every change.

It leaves the rest of an hour for waiting and storing.
"""
_WATCHED_S: Final = 3600.0
"""Changes of a watched folder are to be stored within this time."""
_REST_FACTOR: Final = 5
"""The pause after a backup run, as a multiple of the run's duration, because large folders take long to scan."""
_RETRY_S: Final = 60.0
_RETRY_S_MAX: Final = 3600.0
_SNAPSHOT_S: Final = 3600.0
"""The minimum seconds between change-triggered snapshots of a folder, multiplied by the number of watched folders.

So all watched folders together make one such snapshot an hour.
"""


def next_time(settings: BackupSettings, kept: float, zone: tzinfo | None = None) -> float:
    """Return the Unix time of a backup's next scheduled run, given the time of its last run (`kept`).

    If `zone` is None, the system's time zone is used.
    """
    if settings.at is None:
        return kept + settings.every
    local = datetime.fromtimestamp(kept, UTC).astimezone(zone)
    if zone is None:
        # `astimezone` has attached a fixed offset. A naive time follows the system's daylight saving rules instead.
        local = local.replace(tzinfo=None)
    then = local.replace(hour=settings.at // 60, minute=settings.at % 60, second=0, microsecond=0, fold=0)
    return (then if then.timestamp() > kept else then + timedelta(days=1)).timestamp()


def is_due(settings: BackupSettings, kept: float, now: float, zone: tzinfo | None = None) -> bool:
    """Whether a scheduled backup should run now, given the Unix time of its last run (`kept`).

    It is also due if it never ran (0), or if a wrong clock has dated its last run in the future.
    """
    return not 0 < kept <= now or now >= next_time(settings, kept, zone)


def may_snapshot(
    settings: BackupSettings, history: FolderHistory, now: float, *, watched: int, zone: tzinfo | None = None
) -> bool:
    """Whether a backup run that begins now may make a snapshot. Only watched folders are restricted.

    A watched folder gets its scheduled snapshots, at most hourly. Besides these, all watched folders together get one
    snapshot an hour. `watched` is their number.

    Such a run also reads all files that have no change time. It then counts as a snapshot even if it found no change,
    because otherwise every event in the folder would repeat the reading.
    """
    last = max(history.snapshot, history.reread)
    if not settings.watch or not 0 < last <= now:
        return True
    if now >= next_time(settings, last, zone) and (settings.at is not None or now >= last + _SNAPSHOT_S):
        return True
    return now >= last + _SNAPSHOT_S * watched


def next_run_by(settings: BackupSettings, history: FolderHistory, zone: tzinfo | None = None) -> float:
    """Return by when a folder is to be stored again (Unix seconds)."""
    due = next_time(settings, history.kept, zone) if history.kept else history.since
    return min(due, history.kept + _WATCHED_S) if settings.watch and history.kept else due


def is_overdue(settings: BackupSettings, history: FolderHistory, now: float, zone: tzinfo | None = None) -> bool:
    """Whether a scheduled backup has missed its time. It has a day's grace, unless its last run failed."""
    return now >= next_run_by(settings, history, zone) + (0 if history.problem else DAY)


def describe_slower(reason: str) -> str:
    """Return the notice that a folder cannot be watched reliably, so that changes are stored within an hour."""
    return f"changes are stored within an hour, not at once: {reason}"


class RunOrder(Struct, frozen=True):
    """The input of the child process that runs one scheduled backup. A node of the previous release sends it, too."""

    home: str
    """The path of the data directory."""
    settings: BackupSettings = field(name="rule")
    history: FolderHistory
    quiet_s: float
    """For how many seconds the folder should be unchanged before it is read."""
    snapshot: bool = False
    """Whether the run may make a regular snapshot, and remove deleted files from the catalog."""
    forget: KeepRules = KeepRules()
    """The keep rules to apply afterwards, unless the backup has its own."""
    is_requested: bool = False
    """Whether the user has asked for this run, rather than the schedule or a change."""


class BackupTimers(Struct, frozen=True):
    """The debounce and retry timers that decide when a folder is next backed up. Times are monotonic seconds."""

    first_change: float | None = None
    """The time of the first change since the last run began; None if there was none."""
    last_change: float | None = None
    """The time of the latest change since the last run began; None if there was none."""
    busy_since: float | None = None
    """Since when each run had to leave out a file that was changing."""
    rest_until: float = 0.0
    failures: int = 0
    look_at: float = math.inf
    """The time of the next full scan of a watched folder, even if no change was noticed."""

    def changed(self, now: float) -> BackupTimers:
        """Return the timers after a change was noticed in the folder."""
        return replace(self, first_change=now if self.first_change is None else self.first_change, last_change=now)

    def returned(self, now: float) -> BackupTimers:
        """Return the timers after watching has resumed. Failed runs are retried at once, as the folder may be back."""
        return (replace(self, rest_until=now) if self.failures else self).changed(now)

    def begun(self) -> BackupTimers:
        """Return the timers at the start of a run, which covers all changes so far."""
        return replace(self, first_change=None, last_change=None)

    def ended(self, began: float, now: float, *, busy: bool) -> BackupTimers:
        """Return the timers after a successful run. `busy` says that it skipped files which were still changing."""
        rest = min(max(QUIET_S, _REST_FACTOR * (now - began)), _DEBOUNCE_S_MAX)
        since = (now if self.busy_since is None else self.busy_since) if busy else None
        look_at = max(began + RESCAN_S, now + rest)
        after = replace(self, busy_since=since, rest_until=now + rest, failures=0, look_at=look_at)
        return after.changed(now) if busy else after

    def failed(self, now: float) -> BackupTimers:
        """Return the timers after a failed or incomplete run, which is retried with exponential backoff."""
        rest = min(_RETRY_S * 2 ** min(self.failures, 10), _RETRY_S_MAX)
        return replace(self.changed(now), rest_until=now + rest, failures=self.failures + 1, look_at=now + RESCAN_S)

    def next_run(self) -> float | None:
        """Return when the folder is to be read because of changes; None if there were none."""
        if self.first_change is None or self.last_change is None:
            return None
        return max(self.rest_until, min(self.last_change + QUIET_S, self.first_change + _DEBOUNCE_S_MAX))

    def next_look(self) -> float:
        """Return when a watched folder is to be read: because of changes, or because some may not have been noticed."""
        changed = self.next_run()
        return self.look_at if changed is None else min(changed, self.look_at)

    def quiet_s(self, now: float) -> float:
        """Return how long a file must not have changed to be read now."""
        return 0.0 if self.busy_since is not None and now - self.busy_since >= BUSY_S else QUIET_S
