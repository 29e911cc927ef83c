"""A holder lost a single block, and does not know: the nodes that compare what it holds send it again."""

from __future__ import annotations

import asyncio
from contextlib import closing

import pytest
from msgspec.structs import replace

from capsa.core.control.status import Holders
from capsa.core.ids import BlockId
from capsa.node.copies import audit, orphans
from capsa.node.storage import Storage
from capsa.testing.world.inspection import forget_block
from capsa.testing.world.members import TIMING, Grid
from capsa.testing.world.world import World, simulate

NAMES = ["ann", "ben", "cat", "dan"]
CONFIRM = 60.0
QUICK = replace(TIMING, repair_after=30.0, confirm=CONFIRM, tick=4.0, sync=15.0, announce=20.0, replicate=10.0)


async def circle_with_files(world: World) -> Grid:
    """Members, and a claim part of the first of which few blocks are in a sample."""
    grid = Grid(world, NAMES, copies=2)
    for name in NAMES:
        grid.change(name, timing=QUICK)
    await grid.gather()
    await grid.put("ann", {str(number): world.rng.randbytes(1_000) for number in range(120)})
    return grid


async def holds(grid: Grid, name: str, block: BlockId) -> bool:
    ask = Holders((block,), here_only=True)
    return bool((await grid.run(name, lambda client: client.link.ask(ask))).nodes)


async def lose_one(world: World, grid: Grid, name: str) -> BlockId:
    """A node loses a block while it is down for a moment."""
    await grid.host(name).stop()
    block = await forget_block(grid, name, index=world.rng.randrange(50))
    grid.start(name)
    await asyncio.sleep(1)
    assert not await holds(grid, name, block)
    return block


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_a_home_finds_a_single_lost_block(seed: int) -> None:
    async def main(world: World) -> None:
        grid = await circle_with_files(world)
        await asyncio.sleep(2 * CONFIRM)
        block = await lose_one(world, grid, "ben")
        await asyncio.sleep(CONFIRM)
        assert await holds(grid, "ben", block)

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_other_holders_find_it_once_the_home_is_gone(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(orphans, "_SAMPLED", 0)  # of so few parts, a sample would find it

    async def main(world: World) -> None:
        grid = await circle_with_files(world)
        await grid.cut_power("ann")
        await asyncio.sleep(3 * CONFIRM)
        block = await lose_one(world, grid, "ben")
        await asyncio.sleep(2 * CONFIRM)
        assert await holds(grid, "ben", block)

    simulate(main, seed)


async def restart_ann(grid: Grid, statement: str = "") -> None:
    """Restart the owner's node, after running a statement on its `state.db`, and wait for its audits."""
    await grid.host("ann").stop()
    with closing(grid.host("ann").disk.database("state.db", durable=True)) as connection:
        connection.execute(statement)
    grid.start("ann")
    await asyncio.sleep(CONFIRM / 2)


@pytest.mark.gate
@pytest.mark.parametrize(
    "damage",
    [
        "DROP TABLE block_prefixes",
        "UPDATE block_prefixes SET prefixes = x'c1'",
        "UPDATE block_prefixes SET digest = x'00', prefixes = x'9190'",
    ],
    ids=["as an earlier release leaves it", "unreadable", "of other claim parts"],
)
def test_an_audit_reads_claim_parts_only_to_rebuild_a_damaged_cache_and_finds_a_lost_block(damage, monkeypatch):
    monkeypatch.setattr(audit, "_SAMPLED", 0)
    monkeypatch.setattr(orphans, "_SAMPLED", 0)
    read = []
    readable_part = Storage.readable_part

    async def counting(storage, digest):
        if storage._config.name == "ann":
            read.append(digest)
        return await readable_part(storage, digest)

    monkeypatch.setattr(Storage, "readable_part", counting)

    async def count_reads_after_restart(grid, statement=""):
        read.clear()
        await restart_ann(grid, statement)
        return len(set(read))

    async def main(world):
        grid = Grid(world, NAMES, copies=2)
        for name in NAMES:
            grid.change(name, timing=QUICK)
        await grid.gather()
        for number in range(10):
            await grid.put("ann", {str(number): world.rng.randbytes(9_000)})
        await grid.wait_replicated("ann", within=CONFIRM)
        assert await count_reads_after_restart(grid) == 0
        assert await count_reads_after_restart(grid, damage) >= 10
        assert await count_reads_after_restart(grid) == 0
        await grid.host("ben").stop()
        block = await forget_block(grid, "ben", index=3)
        grid.start("ben")
        await asyncio.sleep(CONFIRM)
        assert await holds(grid, "ben", block)

    simulate(main, 0)
