"""Judge the backups of a folder: whether they are overdue, have failed, or are bound to fail."""

from __future__ import annotations

import math

from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.schedule import FolderHistory, FolderRule, describe_failures, describe_gap, is_overdue, next_run_by


def check_backup(
    rule: FolderRule, history: FolderHistory, now: float, *, unreadable: str = "", open_until: float = math.inf
) -> Finding:
    """Check a folder that may be `unreadable` now, for this reason; a run has the keys `open_until` a Unix time."""
    if is_overdue(rule, history, now):
        return Finding("backup", Level.ERROR, f"{describe_gap(rule, history, now)}.")
    if history.problem:
        return Finding("backup", Level.ERROR, f"The last backup of {rule.key} failed: {history.problem}.")
    if failures := describe_failures(rule, history):
        return Finding("backup", Level.ERROR, f"{failures}.")
    bound = f"The next backup of {rule.key} will fail"
    if unreadable:
        return Finding("backup", Level.ERROR, f"{bound}: {unreadable}", "Bring it back, or take it out of capsa.toml.")
    if open_until <= max(now, next_run_by(rule, history)):
        level, when = (Level.ERROR, "are locked") if open_until <= now else (Level.WARNING, "will be locked by then")
        remedy = "Run 'capsa unlock --for 30d', or 'capsa unlock --keychain'."
        return Finding("backup", level, f"{bound}: the keys {when}.", remedy)
    if not history.kept:
        return Finding("schedule", Level.NOTE, f"{rule.key} is not backed up yet.")
    return Finding("schedule", Level.OK, f"{rule.key} is backed up as scheduled.")
