"""How long copies will take is told by how long those of the last minutes took, pauses included."""

from __future__ import annotations

import asyncio

import pytest

from capsa.node.copies.copy_sender import CopyProgress
from capsa.testing.world.world import World, simulate


@pytest.mark.gate
def test_the_rest_takes_as_long_as_what_was_sent() -> None:
    async def main(world: World) -> None:
        progress = CopyProgress()
        progress.begin(300)
        await asyncio.sleep(10)
        assert (progress.left, progress.remaining_s) == (300, 0)
        progress.add(100)
        assert (progress.left, progress.remaining_s) == (200, 20)
        progress.begin(0)
        assert (progress.left, progress.remaining_s) == (0, 0)

    simulate(main, 0)


def test_only_the_last_minutes_count() -> None:
    async def main(world: World) -> None:
        progress = CopyProgress()
        progress.begin(10_000)
        progress.add(1000)
        for _ in range(10):  # it became slow
            await asyncio.sleep(60)
            progress.add(60)
        assert progress.remaining_s == pytest.approx(progress.left, rel=0.2)
        await asyncio.sleep(600)
        assert progress.remaining_s == 0  # nothing was sent for minutes: no guess

    simulate(main, 0)
