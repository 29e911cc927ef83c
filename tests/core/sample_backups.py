"""A record of a computer's backups."""

from __future__ import annotations

from capsa.core.backup.records import (
    FolderRecord,
    SettingsRecord,
    mark_of,
)

NOW, HOUR, DAY = 1_797_000_000, 3600, 86400
DOCUMENTS = FolderRecord("~/Documents", "documents", DAY, 180, False, ("*.tmp",), True, "10%", NOW - 60)
RECORD = SettingsRecord(
    1,
    b"\x01" * 32,
    NOW,
    (DOCUMENTS, FolderRecord("/mnt/films", "tv/films", HOUR, watch=True, failed=True)),
    (0, 0, 30, 0, 12, 0, 0),
    ("/bin/tell-me", "backup"),
    (mark_of(b"\x02" * 32, "music"),),
)
