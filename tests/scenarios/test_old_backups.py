"""A home that is restored from a backup cares for what it stored after that backup."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.core.control.status import Status
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.inspection import copies, copy_disk, holdings
from capsa.testing.world.members import Grid
from capsa.testing.world.world import World, simulate
from tests.scenarios.offloading import QUICK, ask, offload
from tests.scenarios.removals import remove

NAMES = ["ann", "ben", "cat"]


async def begin(world: World, *paths: str) -> tuple[Grid, SimDisk]:
    """A network, and a backup of Ann's home with these files, and with Ben's: an empty home refills in any case."""
    grid = Grid(world, NAMES, copies=1)
    for name in NAMES:
        grid.change(name, timing=QUICK)
    await grid.gather()
    await grid.put("ben", {"song": world.rng.randbytes(9_000)})
    await grid.put("ann", {path: world.rng.randbytes(9_000) for path in paths})
    await grid.wait_replicated("ben", within=10)
    await asyncio.sleep(5)  # the first refill ends
    await grid.host("ann").stop()
    backup = copy_disk(world, grid.host("ann").disk)
    assert await holdings(grid, "ann", "ben")
    grid.start("ann")
    await grid.wait_connected()
    return grid, backup


async def restore(grid: Grid, backup: SimDisk, seconds: float) -> None:
    """Run Ann's node from the backup for a while; no copies are missing then, by its count."""
    await grid.host("ann").stop()
    grid.host("ann").disk = backup
    grid.start("ann")
    await asyncio.sleep(seconds)
    assert not (await grid.run("ann", lambda client: client.link.ask(Status()))).underreplicated


async def stop(grid: Grid) -> None:
    for name in NAMES:
        await grid.host(name).stop()


@pytest.mark.gate
def test_copies_of_what_was_stored_after_the_backup_are_made_again() -> None:
    async def main(world: World) -> None:
        grid, backup = await begin(world)
        await grid.put("ann", {"film": world.rng.randbytes(9_000)})
        await restore(grid, backup, 2 * QUICK.mend)
        await grid.host("cat").stop()
        await asyncio.sleep(2 * QUICK.repair_after)
        await stop(grid)
        assert await holdings(grid, "cat")
        assert {*(await copies(grid, ["ann", "ben"])).values()} == {2}

    simulate(main, 0)


@pytest.mark.full
def test_what_was_removed_or_offloaded_after_the_backup_is_not_fetched() -> None:
    async def main(world: World) -> None:
        grid, backup = await begin(world)
        await grid.put("ann", {path: world.rng.randbytes(9_000) for path in ("kept", "removed", "offloaded")})
        await grid.run("ann", lambda client: remove(client, "removed"))
        await offload(grid, "offloaded")
        await asyncio.sleep(10)
        await grid.host("ann").stop()
        before = await holdings(grid, "ann")
        await restore(grid, backup, 2 * QUICK.mend)
        assert [(await ask(grid, path)).offloaded for path in ("kept", "offloaded")] == [False, True]
        await stop(grid)
        assert await holdings(grid, "ann") == before

    simulate(main, 0)


@pytest.mark.full
def test_what_the_backup_has_and_was_removed_since_is_counted_no_more() -> None:
    async def main(world: World) -> None:
        grid, backup = await begin(world, "kept", "removed")
        await grid.run("ann", lambda client: remove(client, "removed"))
        await asyncio.sleep(10)
        await restore(grid, backup, 600)
        await stop(grid)

    simulate(main, 0)


@pytest.mark.full
def test_a_member_that_does_not_answer_is_not_taken_for_a_holder() -> None:
    async def main(world: World) -> None:
        grid, backup = await begin(world)
        await grid.host("ben").stop()
        await asyncio.sleep(200)
        await grid.put("ann", {"film": world.rng.randbytes(9_000)})
        grid.change("ann", timing=replace(QUICK, mend=60.0))
        await grid.host("ann").stop()
        grid.host("ann").disk = backup
        grid.start("ann")
        await asyncio.sleep(90)
        assert not (await ask(grid, "film")).offloaded
        for name in ("ann", "cat"):
            await grid.host(name).stop()

    simulate(main, 0)
