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
"""How long nothing may have changed before a folder, or a file in it, is read: it may be half written."""
_RESTLESS_S: Final = 600.0
"""A folder that is never quiet is read after this time."""
BUSY_S: Final = 3600.0
"""`put --watch` reads a file that never stops changing, such as a log, as it is after this time."""
LOOK_THROUGH_S: Final = 2700.0
"""A watched folder is looked through this often, whatever its watcher says: no system reports every change. The rest of
the hour is for waiting and storing."""
_WATCHED_S: Final = 3600.0
"""Changes of a watched folder are to be stored within this time."""
_REST_FACTOR: Final = 5
"""After a run, there is none for so many times as long as it took: large folders take long to look through."""
_RETRY_S: Final = 60.0
_RETRY_S_MAX: Final = 3600.0
_SNAPSHOT_S: Final = 3600.0
"""Between snapshots because of changes, there is this time for each folder that is watched: all make one an hour."""


def next_time(settings: BackupSettings, kept: float, zone: tzinfo | None = None) -> float:
    """Return when a folder that was `kept` at some time is due again (Unix seconds); `zone` is the system's if None."""
    if settings.at is None:
        return kept + settings.every
    local = datetime.fromtimestamp(kept, UTC).astimezone(zone)
    if zone is None:
        local = local.replace(tzinfo=None)  # then the rules of the system's zone hold for other days, too
    then = local.replace(hour=settings.at // 60, minute=settings.at % 60, second=0, microsecond=0, fold=0)
    return (then if then.timestamp() > kept else then + timedelta(days=1)).timestamp()


def is_due(settings: BackupSettings, kept: float, now: float, zone: tzinfo | None = None) -> bool:
    """Whether a folder is to be kept now. `kept` is 0 if it never was; a time to come is that of a wrong clock."""
    return not 0 < kept <= now or now >= next_time(settings, kept, zone)


def may_snapshot(
    settings: BackupSettings, history: FolderHistory, now: float, *, watched: int, zone: tzinfo | None = None
) -> bool:
    """Whether a run that begins now may make a snapshot: always, unless its folder is watched.

    Those get one as scheduled, though not often, and all `watched` folders share what there is for changes.
    """
    last = history.snapshot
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
    """Whether a folder should have been stored again, and was not; without a known reason, a day is granted."""
    return now >= next_run_by(settings, history, zone) + (0 if history.problem else DAY)


def describe_slower(reason: str) -> str:
    """Say what it means that changes of a folder may go unnoticed, and why they may."""
    return f"changes are stored within an hour, not at once: {reason}"


class RunOrder(Struct, frozen=True):
    """The input of the child process that runs one scheduled backup. Nodes of earlier releases send it, too."""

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


class Pace(Struct, frozen=True):
    """What a folder waits for. All times are of a clock that never jumps."""

    first_change: float | None = None
    last_change: float | None = None
    """The changes that no run has seen."""
    busy_since: float | None = None
    """Since when each run had to leave out a file that was changing."""
    rest_until: float = 0.0
    failures: int = 0
    look_at: float = math.inf
    """When a watched folder is looked through even if no change was noticed."""

    def changed(self, now: float) -> Pace:
        """Note a change."""
        return replace(self, first_change=now if self.first_change is None else self.first_change, last_change=now)

    def returned(self, now: float) -> Pace:
        """Note that the folder is watched anew: if runs failed, it may have been away, and is tried at once."""
        return (replace(self, rest_until=now) if self.failures else self).changed(now)

    def begun(self) -> Pace:
        """Note that a run begins, which sees all changes so far."""
        return replace(self, first_change=None, last_change=None)

    def ended(self, began: float, now: float, *, busy: bool) -> Pace:
        """Note that a run ended; `busy` files changed just then, and are still to be read."""
        rest = min(max(QUIET_S, _REST_FACTOR * (now - began)), _RESTLESS_S)
        since = (now if self.busy_since is None else self.busy_since) if busy else None
        look_at = max(began + LOOK_THROUGH_S, now + rest)
        after = replace(self, busy_since=since, rest_until=now + rest, failures=0, look_at=look_at)
        return after.changed(now) if busy else after

    def failed(self, now: float) -> Pace:
        """Note that a run stored nothing, or not all; it is tried again, ever less often."""
        rest = min(_RETRY_S * 2 ** min(self.failures, 10), _RETRY_S_MAX)
        return replace(
            self.changed(now), rest_until=now + rest, failures=self.failures + 1, look_at=now + LOOK_THROUGH_S
        )

    def next_run(self) -> float | None:
        """Return when the folder is to be read because of changes; None if there were none."""
        if self.first_change is None or self.last_change is None:
            return None
        return max(self.rest_until, min(self.last_change + QUIET_S, self.first_change + _RESTLESS_S))

    def next_look(self) -> float:
        """Return when a watched folder is to be read: because of changes, or because some may not have been noticed."""
        changed = self.next_run()
        return self.look_at if changed is None else min(changed, self.look_at)

    def quiet_s(self, now: float) -> float:
        """Return how long a file must not have changed to be read now."""
        return 0.0 if self.busy_since is not None and now - self.busy_since >= BUSY_S else QUIET_S
