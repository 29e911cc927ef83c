"""Write and check files that are too large for memory."""

from __future__ import annotations

from pathlib import Path

from blake3 import blake3

PIECE = 1024 * 1024


def write_pieces(path: Path, seed: str, size: int) -> None:
    """Bytes that no two places share, and that can be told again without keeping them."""
    with path.open("wb") as file:
        for number in range(size // PIECE):
            file.write(piece(seed, number))
        file.write(piece(seed, size // PIECE)[: size % PIECE])


def check_pieces(path: Path, seed: str, size: int) -> None:
    assert path.stat().st_size == size
    with path.open("rb") as file:
        for number in range(size // PIECE + 1):
            read = file.read(PIECE)
            assert read == piece(seed, number)[: len(read)], f"piece {number} is wrong"


def piece(seed: str, number: int) -> bytes:
    return blake3(f"{seed} {number}".encode()).digest(length=PIECE)
