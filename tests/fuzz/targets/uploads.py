"""The notes of unfinished multipart uploads."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Final

from capsa.core.catalog.entries import read_entry
from capsa.core.catalog.notes import make_note
from capsa.core.catalog.removals import decode_removal
from capsa.core.uploads import BEGIN_MARK, PART_MARK, read_part, read_upload
from tests.fuzz.target import Target

_VECTORS: Final = json.loads((Path(__file__).parents[2] / "vectors" / "uploads.json").read_text())
_BEGIN, _PART = (decode_removal(read_entry(bytes.fromhex(_VECTORS[name]))) for name in ("begin", "part"))


def _note(data: bytes) -> None:
    """Whatever a note contains, reading it raises no error."""
    notes = [make_note(_BEGIN.path, mark, data[:7000], _BEGIN.dot, 1) for mark in (BEGIN_MARK, PART_MARK)]
    read_part(notes)
    assert (upload := read_upload(notes)) is None or upload.id == _VECTORS["id"]


TARGETS: Final = [Target("note of an upload", _note, lambda: [_BEGIN.content, _PART.content], 1_000)]
