"""`drill.json`: what a home remembers of its drills. It names no file, and reading it takes no keys."""

from __future__ import annotations

import fcntl
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec

from capsa.api.home.folder import folder_locked
from capsa.core.drill import DrillHistory
from capsa.stores.ownership import write_file

_FILE: Final = "drill.json"


def read_drills(root: Path) -> DrillHistory:
    """Return the history; an empty one if the file is missing or damaged, so that a drill is due."""
    try:
        return msgspec.json.decode((root / _FILE).read_bytes(), type=DrillHistory)
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError):
        return DrillHistory()


def change_drills(root: Path, change: Callable[[DrillHistory], DrillHistory]) -> DrillHistory:
    """Change the history, one process at a time, and return it; raises `OSError`."""
    with folder_locked(root, fcntl.LOCK_EX):
        before = read_drills(root)
        if (after := change(before)) != before:
            write_file(root / _FILE, msgspec.json.encode(after))
        return after
