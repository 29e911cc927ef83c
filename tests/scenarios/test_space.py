"""Space comes back when files are removed, and equal blocks are sent and counted once."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.client.scan.jobs import PutOptions
from capsa.core.control import status as q
from capsa.core.control.commands import EmptyBin
from capsa.testing.world.members import TIMING, Grid
from capsa.testing.world.world import simulate

pytestmark = pytest.mark.full


async def ask(grid, name, message):
    return await grid.run(name, lambda client: client.link.ask(message))


async def stored_at(grid, name):
    return (await ask(grid, name, q.Status())).size_bytes


async def taken_by(grid, name):
    return sum(line.taken_size for line in (await ask(grid, name, q.Transfers())).nodes)


def equal_files(world):
    return dict.fromkeys(map(str, range(20)), world.rng.randbytes(3_000))


@pytest.mark.parametrize(("size", "wait"), [(400, True), (400, False), (3_000, False)])
@pytest.mark.parametrize("emptied", [True, False], ids=["bin empty", "by itself"])
def test_the_blocks_of_removed_files_go_though_they_came_together(size, wait, emptied):
    async def main(world):
        grid = Grid(world, ["ann", "ben"], copies=1)
        for name in grid.members:
            grid.change(name, timing=replace(TIMING, collect=10.0, bin=10.0))
        await grid.gather()
        files = {str(number): world.rng.randbytes(size) for number in range(8)}
        stored = await grid.put("ann", files, PutOptions(wait=wait))
        await grid.wait_replicated("ann", within=60)
        first, *others = files

        async def remove(client):
            return [removed async for removed in client.files.remover.remove(others)]

        await grid.run("ann", remove)
        await asyncio.sleep(3 if emptied else 60)
        roots = q.Holders(tuple(stored[path].cap.root for path in files), here_only=True)
        for name in grid.members:
            if emptied:
                await ask(grid, name, EmptyBin())
            assert [line.indexes for line in (await ask(grid, name, roots)).nodes] == [(0,)]
        assert await grid.get("ben", stored[first].cap) == files[first]

    simulate(main, 1)


def test_equal_files_that_are_copied_later_are_sent_and_counted_once():
    async def main(world):
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        await grid.put("ann", equal_files(world), PutOptions(wait=False))
        await grid.wait_replicated("ann", within=60)
        assert await taken_by(grid, "ben") == await stored_at(grid, "ben")
        [for_ann] = (await ask(grid, "ben", q.Balance())).owners
        [by_ben] = (await ask(grid, "ann", q.Balance())).owners
        assert by_ben.kept_by == for_ann.kept_for

    simulate(main, 1)


@pytest.mark.parametrize("lost", ["a holder", "the home"])
def test_repair_sends_equal_blocks_once(lost):
    async def main(world):
        grid = Grid(world, ["ann", "ben", "cat"], copies=1)
        for name in grid.members:
            grid.change(name, timing=replace(TIMING, repair_after=30.0))
        await grid.gather()
        await grid.put("ann", equal_files(world))
        left = ["cat"] if lost == "a holder" else ["ben", "cat"]
        before = {name: (await taken_by(grid, name), await stored_at(grid, name)) for name in left}
        await grid.cut_power("ben" if lost == "a holder" else "ann")
        await asyncio.sleep(180)
        for name, (taken, stored) in before.items():
            assert 0 < await taken_by(grid, name) - taken == await stored_at(grid, name) - stored

    simulate(main, 1)
