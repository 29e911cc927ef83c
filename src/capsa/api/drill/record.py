"""Store the history of drills (test restores) in the data directory.

The records contain no file names, and can be read without the keys. `drill.json` is the history. If an automatic drill
takes several attempts, `drill.proven` lists the data that has been fetched successfully so far.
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
"""The maximum size of the file that lists the blocks which an unfinished drill has fetched, in bytes.

It fits a million blocks, enough for the catalogs of a hundred million files. Further blocks are fetched again.
"""


def read_drills(root: Path) -> DrillHistory:
    """Return the history; an empty one if the file is missing or unreadable, so that a drill is due."""
    return DRILLS.get(root) or DrillHistory()


def change_drills(root: Path, change: Callable[[DrillHistory], DrillHistory]) -> DrillHistory:
    """Apply a function to the saved history of drills (test restores), under a lock, and return the new history.

    Raises `CapsaError` if the history cannot be written.
    """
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
    """Return the ids of the data that an unfinished drill (test restore) has already fetched, and can now skip.

    `seed` is the random seed that identifies the drill across its attempts.
    """
    return unpack_proven(seed, read_note(root, _PROVEN, _PROVEN_SIZE_MAX))


def write_proven(root: Path, seed: bytes, proven: set[bytes]) -> None:
    """Save the ids of the data fetched so far for the drill's next attempt, unless it is over. Raises `OSError`."""
    if read_drills(root).tries:
        write_file(root / _PROVEN, pack_proven(seed, proven))
