"""A few files of different sizes."""

from __future__ import annotations

from capsa.testing.world.world import World


def some_files(world: World) -> dict[str, bytes]:
    return {f"folder/{number}": world.rng.randbytes(world.rng.choice([10, 600, 5_000, 20_000])) for number in range(6)}
