"""A backup that is overdue, has failed or is bound to fail is found, and named."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from capsa.core.backup.history import FolderHistory
from capsa.core.backup.settings import DAY, BackupSettings
from capsa.core.health.backups import check_backup
from capsa.core.health.diagnosis.findings import Level

OK, NOTE, WARNING, ERROR = Level
NOW = 1_800_000_000.0
DAILY = BackupSettings("/home/ann/Pictures", "Pictures")
FINE = FolderHistory(since=NOW - 9 * DAY, kept=NOW - 600, files=3)


@pytest.mark.parametrize(
    ("rule", "history", "facts", "level", "says"),
    [
        (DAILY, FINE, {}, OK, "as scheduled"),
        (DAILY, replace(FINE, files=0), {}, OK, "as scheduled"),  # a folder that was always empty has not failed
        (DAILY, replace(FINE, kept=NOW - 1.5 * DAY), {}, OK, "as scheduled"),
        (DAILY, replace(FINE, kept=NOW - 2 * DAY), {}, ERROR, "not backed up since"),
        (DAILY, FolderHistory(since=NOW), {}, NOTE, "not backed up yet"),
        (DAILY, FolderHistory(since=NOW, problem="it is gone"), {}, ERROR, "never backed up: it is gone."),
        (DAILY, replace(FINE, problem="it is gone"), {}, ERROR, "failed: it is gone."),
        (DAILY, replace(FINE, problem="unlock", locked=True), {"open_until": 0}, ERROR, "failed: unlock."),
        (
            DAILY,
            replace(FINE, problem="unlock", locked=True),
            {},
            ERROR,
            "failed: the keys were locked at the last try.",
        ),
        (DAILY, replace(FINE, failed=2, failure="no access"), {}, ERROR, "2 files of Pictures not backed up"),
        (DAILY, FINE, {"unreadable": "It is gone."}, ERROR, "will fail: It is gone."),
        (DAILY, FINE, {"open_until": 0}, ERROR, "will fail: the keys are locked."),
        (DAILY, FINE, {"open_until": NOW + 8 * 3600}, WARNING, "will be locked by then"),
        (DAILY, FINE, {"open_until": NOW + DAY}, OK, "as scheduled"),
        (replace(DAILY, watch=True), FINE, {"open_until": NOW + 8 * 3600}, OK, "as scheduled"),
    ],
)
def test_findings(rule, history, facts, level, says):
    finding = check_backup(rule, history, NOW, **facts)
    assert finding.level is level
    assert says in finding.message
    assert "Pictures" in finding.message
