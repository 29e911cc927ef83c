"""Large fetches begin a few at a time; small ones, and those behind slow ones, do not wait for their end."""

from __future__ import annotations

import asyncio

import pytest

from capsa.node.blocks.fetcher import FetchPacer
from capsa.testing.world.loop import run

LARGE, SMALL = 1024 * 1024, 17_000


def beginnings(fetches: list[tuple[int, float]], cancelled: tuple[int, ...] = ()) -> list[int | None]:
    """Ask for fetches of these sizes and seconds at once; return the virtual milliseconds at which each begins."""
    began: list[int | None] = [None] * len(fetches)

    async def main() -> None:
        pacer, now = FetchPacer(), asyncio.get_running_loop().time
        start = now()

        async def fetch(index: int, size: int, seconds: float) -> None:
            async with pacer.fetching(size):
                began[index] = round((now() - start) * 1000)
                await asyncio.sleep(seconds)

        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(fetch(index, *one)) for index, one in enumerate(fetches)]
            await asyncio.sleep(0.001)
            for index in cancelled:
                tasks[index].cancel()

    run(main())
    return began


def test_small_fetches_overtake_large_ones_that_wait() -> None:
    assert beginnings([(LARGE, 0.01)] * 13 + [(SMALL, 0.01), (0, 0.01)]) == [0] * 6 + [10] * 6 + [20, 0, 0]


@pytest.mark.parametrize("seconds", [0.06, 3600])
def test_a_slow_fetch_gives_up_its_place_once(seconds: float) -> None:
    assert beginnings([(LARGE, seconds)] * 19) == [0] * 6 + [50] * 6 + [100] * 6 + [150]


def test_a_cancelled_fetch_keeps_no_place() -> None:
    assert beginnings([(LARGE, 0.01)] * 9, cancelled=(6, 0)) == [0] * 6 + [None, 1, 10]
