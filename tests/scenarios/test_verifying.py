"""`verify` and `repair` in simulated networks: what is missing is found and made before the next audit."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.api.copies.verification import CopyReport, verify_copies
from capsa.testing.world.inspection import lose_disk
from capsa.testing.world.members import SHAPE, TIMING, Grid, SimulatedClient
from capsa.testing.world.world import World, simulate

NAMES = ["ann", "ben", "cat", "dan", "eve"]


async def verify(grid: Grid, name: str, *, deep: bool = False, repair: bool = False) -> CopyReport:
    """What `verify` or `repair` finds at a member's home."""

    async def work(client: SimulatedClient) -> CopyReport:
        return await verify_copies(client.files.recorder, deep=deep, repair=repair, shape=SHAPE)

    return await grid.run(name, work)


def some_files(world: World) -> dict[str, bytes]:
    return {f"folder/{number}": world.rng.randbytes(world.rng.choice([10, 5_000, 20_000])) for number in range(6)}


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_a_wiped_holder_is_made_up_for_at_once(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        await grid.put("ann", some_files(world))
        wiped, asleep = world.rng.sample(NAMES[1:], 2)
        await grid.cut_power(wiped)
        lose_disk(world, grid.host(wiped))
        grid.start(wiped)
        await grid.wait_connected()
        await grid.cut_power(asleep)
        found = await verify(grid, "ann", repair=True)
        assert (found.files, found.left, found.lost) == (6, 0, 0)
        assert found.missing == found.repaired > 0
        found = await verify(grid, "ann", deep=True)
        assert (found.missing, found.corrupt) == (0, 0)
        assert {line.name for line in found.away} <= {asleep}

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_a_new_device_verifies_and_repairs_what_the_lost_one_stored(seed: int) -> None:
    """Holders look for missing copies once a day here: `repair` does not wait for that."""

    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=3)
        timing = replace(TIMING, repair_after=60.0, confirm=24 * 3600.0)
        for name in NAMES:
            grid.change(name, timing=timing)
        await grid.gather()
        grid.add(grid.new_device("desk", of="ann", via="ben"))
        grid.change("desk", timing=timing)
        grid.start("desk")
        await grid.wait_connected()
        await grid.put("ann", some_files(world))
        blocks = (await verify(grid, "ann")).blocks
        await grid.cut_power("ann")
        found = await verify(grid, "desk")
        assert (found.files, found.blocks, found.missing) == (6, blocks, 0)
        assert [line.name for line in found.away] == ["ann"]

        await asyncio.sleep(600)  # it is lost, and its copies are on the others
        found = await verify(grid, "desk", deep=True)
        assert (found.missing, found.corrupt, found.away) == (0, 0, ())
        await grid.cut_power("ben")
        lose_disk(world, grid.host("ben"))
        grid.start("ben")
        await grid.wait_connected("desk", *NAMES[1:])
        found = await verify(grid, "desk", repair=True)
        assert found.missing == found.repaired > 0
        assert found.left == 0

    simulate(main, seed)
