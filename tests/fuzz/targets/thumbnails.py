"""Thumbnails, and the notes that lead to them."""

from __future__ import annotations

from typing import Final

from capsa.core.catalog.entries import RemovalEntry, read_entry
from capsa.core.catalog.notes import describe
from capsa.core.thumbnails.pictures import SIZE_MAX, check_thumbnail
from capsa.core.thumbnails.references import attach, attached_to, read_pointer, write_pointer
from tests.fuzz.target import Target
from tests.fuzz.targets.notes import vectors_of

_VECTORS: Final = vectors_of("thumbnails")


def _seeds(good: str, bad: str) -> list[bytes]:
    return [bytes.fromhex(one) for one in (_VECTORS[good], *_VECTORS[f"{bad}_must_fail"].values())]


def _picture(data: bytes) -> None:
    assert check_thumbnail(data)[8:16] == b"WEBPVP8 " and len(data) <= SIZE_MAX


def _pointer(data: bytes) -> None:
    if isinstance(note := read_entry(data), RemovalEntry) and (pointer := read_pointer(note)):
        assert read_pointer(write_pointer(pointer, note.dot, note.lamport)) == pointer


def _attached(data: bytes) -> None:
    photo = describe(read_entry(bytes.fromhex(_VECTORS["photo"])), data)
    assert attached_to(attach(photo, cap := attached_to(photo))) == cap


TARGETS: Final = [
    Target("thumbnail", _picture, lambda: _seeds("picture", "pictures"), 1_000),
    Target("pointer to thumbnails", _pointer, lambda: _seeds("pointer", "pointers"), 1_000),
    Target("thumbnail in an album", _attached, lambda: _seeds("attached", "attached"), 1_000),
]
