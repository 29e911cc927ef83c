"""The content of test files, full of a word that must never appear on a wire or a disk."""

from __future__ import annotations

from functools import cache
from typing import Final

from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.sources import SeededEntropy

CANARY: Final = b"kanarie"
"""A marker in the content and path of every test file. Finding it on a disk or in traffic reveals a plaintext leak."""
_PIECE: Final = 64


@cache
def content(number: int, size: int) -> bytes:
    """Generate `size` bytes of test data from the seed `number`, with a repeated marker that reveals plaintext
    leaks.
    """
    entropy = SeededEntropy(number, "content")
    pieces = [CANARY + entropy.take(_PIECE - len(CANARY)) for _ in range(0, size, _PIECE)]
    return b"".join(pieces)[:size]


def look_for_plaintext(source: str, target: str, data: bytes) -> None:
    """Raise `ViolationError` if traffic between two simulated hosts contains the test files' plaintext marker."""
    if CANARY in data:
        violated(Invariant.NO_PLAINTEXT, f"from {source} to {target}")
