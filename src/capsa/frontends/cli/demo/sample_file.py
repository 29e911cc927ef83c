"""The file that `demo` stores, and pieces of it that show whether a disk has it unencrypted."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from blake3 import blake3

_PIECE_SIZE: Final = 32
_PIECES_MAX: Final = 8
_DISTINCT_BYTES_MIN: Final = 8
"""A piece with fewer different bytes, such as zeros, is found everywhere."""
_NAME_SIZE_MIN: Final = 8
"""Shorter names are found by chance in encrypted data."""
_READ_SIZE: Final = 1024 * 1024
_SENTENCE: Final = b"In a hole in the ground there lived a canary that must not be seen. "
_SAMPLE_START: Final = 2048
_SAMPLE_SIZE: Final = 24


def make_film(path: Path, size: int) -> None:
    """Write `size` bytes that cannot be compressed, with a sentence at the beginning of every mebibyte."""
    with path.open("wb") as file:
        while size > 0:
            piece = (_SENTENCE + os.urandom(_READ_SIZE - len(_SENTENCE)))[:size]
            file.write(piece)
            size -= len(piece)


def pieces_of(path: Path) -> tuple[bytes, ...]:
    """Return the file's name, and pieces from all over it; no encrypted block has any of them."""
    size = path.stat().st_size
    pieces = []
    if len(path.name.encode()) >= _NAME_SIZE_MIN:
        pieces.append(path.name.encode())
    with path.open("rb") as file:
        for number in range(_PIECES_MAX):
            file.seek(number * size // _PIECES_MAX)
            piece = file.read(_PIECE_SIZE)
            if len(piece) == _PIECE_SIZE and len(set(piece)) >= _DISTINCT_BYTES_MIN:
                pieces.append(piece)
        file.seek(0)
        if _SENTENCE in file.read(len(_SENTENCE)):
            pieces.append(_SENTENCE)
    return tuple(dict.fromkeys(pieces))


def is_found_in(pieces: Sequence[bytes], folder: Path) -> bool:
    """Return whether any file under a folder has any of the pieces."""
    overlap = max((len(piece) for piece in pieces), default=1) - 1
    return any(
        piece in window
        for path in sorted(folder.rglob("*"))
        if path.is_file()
        for window in _windows(path, overlap)
        for piece in pieces
    )


def bytes_of_store(home: Path) -> str:
    """Return a few bytes from the first blocks that a home stores, in hexadecimal."""
    with min((home / "store" / "segments").iterdir()).open("rb") as file:
        file.seek(_SAMPLE_START)
        return f"{file.read(_SAMPLE_SIZE).hex(' ', 4)} …"


def digest_of(path: Path) -> str:
    """Return the BLAKE3-256 of a file, in hexadecimal."""
    hasher = blake3()
    with path.open("rb") as file:
        while piece := file.read(_READ_SIZE):
            hasher.update(piece)
    return hasher.hexdigest()


def _windows(path: Path, overlap: int) -> Iterator[bytes]:
    """Read a file in windows, each beginning with the end of the one before."""
    before = b""
    with path.open("rb") as file:
        while piece := file.read(_READ_SIZE):
            yield before + piece
            before = (before + piece)[-overlap:] if overlap else b""
