"""Remember the files that changed while the last backup read them, so that the health status can name them."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from shlex import quote
from typing import Final

import msgspec
from blake3 import blake3
from msgspec import Struct

from capsa.api.snapshots.notes import HomeNotes
from capsa.core.files.names import lies_in
from capsa.core.health.diagnosis.findings import Finding, Level

_PREFIX: Final = "changing-"


class _Note(Struct, frozen=True, array_like=True):
    key: str
    files: tuple[str, ...]
    acknowledged: tuple[str, ...] = ()
    """The files of which the owner has said that they may change."""


def note_changing(root: Path, key: str, files: Sequence[str]) -> None:
    """Note the marked files of a folder's last run."""
    notes = HomeNotes(root)
    before = next(iter(notes.read_all(_name_of(key), _Note)), _Note(key, ()))
    if before.files != tuple(files):
        notes.write(_name_of(key), msgspec.msgpack.encode(_Note(key, tuple(files), before.acknowledged)))


def acknowledge_changing(root: Path, key: str) -> None:
    """Stop reporting the files that are marked now in the backups under a key; without one, in all."""
    notes = HomeNotes(root)
    for note in notes.read_all(_PREFIX, _Note):
        if not key or lies_in(note.key, key):
            known = tuple(sorted({*note.files, *note.acknowledged}))
            notes.write(_name_of(note.key), msgspec.msgpack.encode(_Note(note.key, note.files, known)))


def check_changing(root: Path) -> list[Finding]:
    """Return a finding for each backup with marked files that were not acknowledged. That takes no keys."""
    findings = []
    for note in HomeNotes(root).read_all(_PREFIX, _Note):
        if files := [key for key in note.files if key not in note.acknowledged]:
            named = files[0] + (f" and {len(files) - 1:,} more" if files[1:] else "")
            message = f"{named} changed during the last backup, so the stored content may be inconsistent."
            remedy = f"Back up while no program writes there, or accept it with: capsa meant {quote(note.key)}"
            findings.append(Finding("backup", Level.WARNING, message, remedy))
    return findings


def _name_of(key: str) -> str:
    return _PREFIX + blake3(key.encode()).hexdigest(16)
