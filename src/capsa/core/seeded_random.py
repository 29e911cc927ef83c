"""Seeded pseudo-random choices, for decisions that must be repeatable but unpredictable to others."""

from __future__ import annotations

from blake3 import blake3


class SeededRandom:
    """A deterministic pseudo-random number generator, whose output depends only on its seed."""

    def __init__(self, seed: bytes) -> None:
        self._seed = seed
        self._drawn = 0

    def draw(self, below: int) -> int:
        """Return a pseudo-random number from 0 up to, but not including, `below`."""
        self._drawn += 1
        return int.from_bytes(blake3(self._seed + self._drawn.to_bytes(8, "big")).digest(8), "big") % below

    def shuffled[T](self, things: list[T]) -> list[T]:
        """Return a pseudo-randomly shuffled copy of a list."""
        order = list(things)
        for last in range(len(order) - 1, 0, -1):
            other = self.draw(last + 1)
            order[last], order[other] = order[other], order[last]
        return order
