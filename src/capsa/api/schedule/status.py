"""Tell how the folders are that a home's node keeps."""

from __future__ import annotations

from pathlib import Path

from capsa.api.results import KeptFolder, moment_if
from capsa.api.schedule.records import read_records
from capsa.core.schedule import describe_failures, describe_gap, history_of, is_overdue, next_time
from capsa.errors import CapsaError


def kept_folders(root: Path, now: float) -> tuple[list[KeptFolder], list[str]]:
    """Return the folders that `capsa.toml` names, and in words which are overdue or lack files, and why."""
    from capsa.api.home.settings import (  # here: all clients load this module, few ask for it
        SETTINGS_FILE,
        read_settings,
    )

    try:
        rules = read_settings(root).keep or ()
        written = (root / SETTINGS_FILE).stat().st_mtime
    except (CapsaError, OSError):  # `up` and `doctor` report it
        return [], []
    if not rules:
        return [], []
    records = read_records(root)
    # A node reads its settings only when it starts: it has no record of a folder that was added since.
    known = [(rule, history_of(rule, records.folders, min(written, now))) for rule in rules]
    folders = [
        KeptFolder(
            rule.folder,
            rule.key,
            moment_if(history.kept),
            moment_if(next_time(rule, history.kept) if history.kept else 0),
            history.failed,
            history.problem,
            records.slower.get(rule.key, "") if rule.watch else "",
        )
        for rule, history in known
    ]
    gaps = [
        describe_gap(rule, history, now) if is_overdue(rule, history, now) else describe_failures(rule, history)
        for rule, history in known
    ]
    return folders, [gap for gap in gaps if gap]


def with_overdue(health: str, reasons: list[str], overdue: list[str]) -> tuple[str, list[str]]:
    """Return a node's health, and the reasons, with the folders that are overdue."""
    return ("degraded" if overdue and health == "ok" else health), [*reasons, *overdue]
