"""Remember which folders of other computers were restored completely, and where.

A folder can be restored before its computer is replaced. The owner may change it in the meantime, so taking over its
backup later must not restore it a second time.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct

from capsa.api.snapshots.notes import StateFiles
from capsa.core.backup.records import SettingsRecord, mark_of
from capsa.platform.status import is_regular_file

_PREFIX: Final = "restored-"


class _Note(Struct, frozen=True, array_like=True):
    """The record of one completed restore. If the record is lost, the restore is offered again."""

    path: bytes
    """Where the folder was restored."""
    snapshot: str
    """The id of the folder's newest snapshot at that time."""
    written: int
    """When the folder's computer had last stored its backup settings. A later time shows that it is still in use."""


def note_restored(root: Path, record: SettingsRecord, stored_path: str, snapshot: str, place: Path) -> None:
    """Record where another computer's folder was fully restored. `snapshot` is the id of its newest snapshot."""
    note = _Note(os.fsencode(place), snapshot, record.written)
    StateFiles(root).write(_name_of(record.device, stored_path), msgspec.msgpack.encode(note))


def find_restored(root: Path, record: SettingsRecord, stored_path: str, snapshot: str) -> Path | None:
    """Return where a computer's folder was restored; None if it is gone, or if it has been backed up since."""
    with suppress(msgspec.DecodeError):
        note = msgspec.msgpack.decode(StateFiles(root).read(_name_of(record.device, stored_path)), type=_Note)
        is_current = (note.snapshot, note.written) == (snapshot, record.written)
        if is_current and has_content(place := Path(os.fsdecode(note.path))):
            return place
    return None


def has_content(place: Path) -> bool:
    """Whether a path is a file, or a folder that is not empty."""
    with suppress(OSError):
        return is_regular_file(place) or any(place.iterdir())
    return False


def _name_of(device: bytes, stored_path: str) -> str:
    return _PREFIX + mark_of(device, stored_path).hex()
