"""An owner chooses more copies: what is stored gets them, whichever computer is off or lost meanwhile."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.client.members import publish
from capsa.core.members.statements import choose_copies
from capsa.testing.world.inspection import copies, lose_disk
from capsa.testing.world.members import TIMING, Grid
from capsa.testing.world.world import simulate
from tests.scenarios.sample_files import some_files

pytestmark = pytest.mark.gate
REPAIR_AFTER = 120.0
HOLDERS = ["ben", "cat", "dan", "eve"]


async def stored_once(world):
    grid = Grid(world, ["ann", *HOLDERS], copies=1)
    for name in grid.members:
        grid.change(name, timing=replace(TIMING, repair_after=REPAIR_AFTER))
    await grid.gather()
    await grid.put("ann", files := some_files(world))
    return grid, files


def choice(grid, number):
    signed = choose_copies(grid.members["ann"].keys.signing, grid.network, number, created=number)
    return lambda client: publish(client.link, [signed])


async def least_copies(grid, names=HOLDERS):
    for name in names:
        await grid.host(name).stop()
    return min((await copies(grid, names)).values())


@pytest.mark.full
@pytest.mark.parametrize("after", [0.0, 0.001, 0.01, 0.05, 0.2, 1.0])
def test_the_copies_are_made_although_the_power_fails_meanwhile(after):
    async def main(world):
        grid, files = await stored_once(world)
        await grid.run("ben", choice(grid, 3))  # as from another computer of hers
        await asyncio.sleep(after)
        await grid.cut_power("ann")
        grid.start("ann")
        await grid.wait_connected()
        await asyncio.sleep(10 * TIMING.tick)
        await grid.wait_replicated("ann", within=600)
        again = await grid.put("ann", files)
        assert {(one.unchanged, one.durable, one.wanted) for one in again.values()} == {(True, 4, 4)}
        assert await least_copies(grid) == 3

    simulate(main, 1)


@pytest.mark.full
def test_holders_keep_up_the_new_number_without_the_owner():
    async def main(world):
        grid, _ = await stored_once(world)
        await grid.run("ann", choice(grid, 2))
        await grid.wait_replicated("ann", within=600)
        for name in ("ann", "ben"):
            await grid.cut_power(name)
            lose_disk(world, grid.host(name))
        await asyncio.sleep(10 * REPAIR_AFTER)
        assert await least_copies(grid, HOLDERS[1:]) == 3, "one stands in for the home's"

    simulate(main, 2)
