"""What a home remembers of its drills. It names no file, and reading it takes no keys.

drill.json     the history
drill.proven   while the node's drill takes several tries: what has come back so far
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.api.home.folder import read_note
from capsa.core.drill import DrillHistory, pack_proven, unpack_proven
from capsa.platform.durable_files import remove_file
from capsa.stores.health_records import RecordKind, as_json
from capsa.stores.ownership import write_file

DRILLS: Final = RecordKind("drills", "drill.json", as_json(DrillHistory, "problem"))
_PROVEN: Final = "drill.proven"
_PROVEN_SIZE_MAX: Final = 32 * 1024**2
"""A million blocks: the lists of a hundred million files. What is beyond it is fetched again."""


def read_drills(root: Path) -> DrillHistory:
    """Return the history; an empty one if the file is missing or unreadable, so that a drill is due."""
    return DRILLS.get(root) or DrillHistory()


def change_drills(root: Path, change: Callable[[DrillHistory], DrillHistory]) -> DrillHistory:
    """Change the history, one process at a time, and return it. Raises `CapsaError` if the disk refuses."""
    empty = DrillHistory()

    def change_stored(stored: DrillHistory | None) -> DrillHistory | None:
        changed = change(stored or empty)
        return None if changed == empty else changed

    after = DRILLS.update(root, change_stored) or empty
    if not after.tries:
        with suppress(OSError):  # the next drill has another seed, and ignores the file
            remove_file(root / _PROVEN)
    return after


def read_proven(root: Path, seed: bytes) -> set[bytes]:
    """Return what has come back in earlier tries of the drill with this seed."""
    return unpack_proven(seed, read_note(root, _PROVEN, _PROVEN_SIZE_MAX))


def write_proven(root: Path, seed: bytes, proven: set[bytes]) -> None:
    """Keep that for the next try, unless the drill is over; raises `OSError`."""
    if read_drills(root).tries:
        write_file(root / _PROVEN, pack_proven(seed, proven))
