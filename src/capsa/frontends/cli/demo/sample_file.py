"""The sample file of `capsa demo`, and the search that shows that other nodes store none of its plaintext."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from blake3 import blake3

from capsa.platform.status import is_regular_file

_PIECE_SIZE: Final = 32
_PIECES_MAX: Final = 8
_DISTINCT_BYTES_MIN: Final = 8
"""The minimum number of distinct byte values in a plaintext sample. Samples such as all zeros would match anywhere."""
_NAME_SIZE_MIN: Final = 8
"""The minimum length in bytes of a file name to search for. Shorter names occur by chance in encrypted data."""
_READ_SIZE: Final = 1024 * 1024
_SENTENCE: Final = b"In a hole in the ground there lived a canary that must not be seen. "
_SAMPLE_START: Final = 2048
_SAMPLE_SIZE: Final = 24


def write_sample_file(path: Path, size: int) -> None:
    """Write `size` bytes that cannot be compressed, with a sentence at the beginning of every mebibyte."""
    with path.open("wb") as file:
        while size > 0:
            piece = (_SENTENCE + os.urandom(_READ_SIZE - len(_SENTENCE)))[:size]
            file.write(piece)
            size -= len(piece)


def plaintext_samples(path: Path) -> tuple[bytes, ...]:
    """Return plaintext samples to search other nodes' disks for: the file's name, and excerpts of its content."""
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
    """Whether any file under a folder contains any of the given byte strings."""
    overlap = max((len(piece) for piece in pieces), default=1) - 1
    return any(
        piece in window
        for path in sorted(folder.rglob("*"))
        if is_regular_file(path)
        for window in _windows(path, overlap)
        for piece in pieces
    )


def bytes_of_store(home: Path) -> str:
    """Return a few bytes of a data directory's block store in hexadecimal, to show what encrypted data looks like."""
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
