"""Health checks for scheduled backups that are overdue, have failed or will fail, and for failed test restores."""

from __future__ import annotations

import math
from typing import Final

from msgspec.structs import replace

from capsa.advice import Advice, advise
from capsa.core.backup.history import FolderHistory, describe_failures, describe_gap
from capsa.core.backup.settings import BackupSettings
from capsa.core.drill import DrillHistory
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.pause import PauseReason
from capsa.core.schedule import is_overdue, next_run_by
from capsa.core.text.times import show_day

UNLOCK_FOR_BACKUPS: Final = advise(
    "Run `capsa unlock --for 30d`, or see `capsa help unlock` for permanent options.",
    web="Under Settings, let capsa unlock your keys.",
)


def check_drills(history: DrillHistory) -> list[Finding]:
    """Return an error finding if the last test restore failed. It is no problem if none has run yet."""
    if not history.problem:
        return []
    message = f"The recovery drill of {show_day(history.failed)} failed: {history.problem}."
    return [Finding("drill", Level.ERROR, message, advise("Run `capsa drill` to see what is missing."))]


def check_backup(
    settings: BackupSettings,
    history: FolderHistory,
    now: float,
    *,
    unreadable: str = "",
    open_until: float = math.inf,
    pause: PauseReason | None = None,
) -> Finding:
    """Check whether a folder's scheduled backup is overdue, has failed, or is bound to fail next time.

    `unreadable` is the reason why the folder cannot be read now, if any. `open_until` is the Unix time until which the
    owner's keys stay unlocked.
    """
    if history.locked and open_until > now:
        history = replace(history, problem="the keys were locked at the last try", advice=Advice())
    if is_overdue(settings, history, now):
        if pause is not None and not history.problem:
            history = replace(history, problem=f"backups are paused, because {pause.cause}")
        return Finding("backup", Level.ERROR, f"{describe_gap(settings, history, now)}.", history.advice)
    if history.problem:
        return Finding(
            "backup", Level.ERROR, f"The last backup of {settings.key} failed: {history.problem}.", history.advice
        )
    if failures := describe_failures(settings, history):
        return Finding("backup", Level.ERROR, f"{failures}.")
    bound = f"The next backup of {settings.key} will fail"
    if unreadable:
        return Finding(
            "backup",
            Level.ERROR,
            f"{bound}: {unreadable}",
            advise(
                "Restore the folder, or end its backup with `capsa backup --stop {folder}`.",
                web="Restore the folder, or stop its backup.",
                folder=settings.folder,
            ),
        )
    if open_until <= max(now, next_run_by(settings, history)):
        level, when = (Level.ERROR, "are locked") if open_until <= now else (Level.WARNING, "will be locked by then")
        return Finding("backup", level, f"{bound}: the keys {when}.", UNLOCK_FOR_BACKUPS)
    if not history.last_backup:
        return Finding("schedule", Level.NOTE, f"{settings.key} is not backed up yet.")
    return Finding("schedule", Level.OK, f"{settings.key} is backed up as scheduled.")
