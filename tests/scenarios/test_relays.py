"""Two nodes that cannot reach each other store their files at each other's, while the members between them crash."""

from __future__ import annotations

import asyncio

import pytest

from capsa.testing.world.members import Grid
from capsa.testing.world.world import World, simulate

RELAYS = ("cat", "dan")


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_files_come_through_though_relays_crash(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", *RELAYS], copies=1)
        for name in RELAYS:
            grid.change(name, relay=4, capacity=0)  # they can keep none of the copies
        await grid.gather()
        world.network.partition(["ann"], ["ben"])
        world.network.lose("ann", "ben")
        files = {f"{number}": world.rng.randbytes(20_000) for number in range(4)}

        async def crash() -> None:
            for _ in range(4):
                await asyncio.sleep(world.rng.uniform(0.0, 5.0))
                name = world.rng.choice(RELAYS)
                await grid.cut_power(name)
                await asyncio.sleep(world.rng.uniform(0.0, 5.0))
                grid.start(name)

        async with asyncio.TaskGroup() as group:
            group.create_task(crash())
            for path, data in files.items():
                await grid.put("ann", {path: data})
        await grid.wait_connected()
        await grid.wait_replicated("ann", within=300)
        stored = await grid.put("ann", files)
        await grid.cut_power("ann")
        for path, one in stored.items():
            assert one.durable == 2 and one.cap is not None
            assert await grid.get("ben", one.cap) == files[path]

    simulate(main, seed)
