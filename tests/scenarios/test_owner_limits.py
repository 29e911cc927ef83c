"""Limits on what a node keeps for one owner: heavy users crowd nobody out, lose nothing, and are not asked in vain."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

from capsa.core.control.status import Balance, BalanceLine, Status
from capsa.node.store import page_allowance
from capsa.testing.world.members import Grid
from capsa.testing.world.world import World, simulate

pytestmark = pytest.mark.full

CAPACITY = 100_000
"""Of small nodes."""
LIMIT = 100_000


@pytest.fixture(autouse=True)
def _no_allowance(monkeypatch):
    """Limits are exact here: what is taken beyond them is the subject of `test_allowance.py`."""

    async def refuse(allowance, owner, sizes, refusal):
        raise refusal

    monkeypatch.setattr(page_allowance.PageAllowance, "_charge", refuse)


async def line_of(grid: Grid, owner: str, *, at: str) -> BalanceLine:
    """What a node tells of an owner."""
    reply = await grid.run(at, lambda client: client.link.ask(Balance()))
    return next(line for line in reply.owners if line.owner == grid.members[owner].keys.owner)


async def refusing(grid: Grid, name: str) -> set[str]:
    """The nodes that keep no more for a member, as its own node tells."""
    reply = await grid.run(name, lambda client: client.link.ask(Status()))
    return {one.name for one in reply.refusing}


async def restart(grid: Grid, name: str, **settings: object) -> None:
    """Start a node again, with other settings."""
    await grid.cut_power(name)
    grid.change(name, **settings)
    grid.start(name)
    await grid.wait_connected()


@pytest.mark.parametrize("seed", range(3))
def test_a_heavy_user_leaves_room_for_three_light_ones(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat", "dan"], copies=1)
        for name in grid.members:
            grid.change(name, capacity=CAPACITY)
        await grid.gather()
        light = ["ben", "cat", "dan"]
        for name in light:
            assert (await grid.put(name, {"small": world.rng.randbytes(4_000)}))["small"].durable == 2
        heavy = {f"ann/{n}": world.rng.randbytes(20_000) for n in range(22)}
        durable = [(await grid.put("ann", {path: data}))[path].durable for path, data in heavy.items()]
        assert durable[0] == 2 and durable[-1] == 1
        assert await refusing(grid, "ann") == {"ben", "cat", "dan"}
        for name in light:
            line = await line_of(grid, "ann", at=name)
            assert line.limited and CAPACITY // 2 < line.kept_for < CAPACITY * 9 // 10
        for name in light:
            assert (await grid.put(name, {"more": world.rng.randbytes(3_000)}))["more"].durable == 2
        for path in ("ann/0", "ann/21"):
            assert await grid.get_path("ann", path) == heavy[path]

    simulate(main, seed)


@pytest.mark.parametrize("seed", range(2))
def test_a_limit_below_what_is_stored_deletes_nothing(seed: int) -> None:
    """New blocks go to others. What was refused comes once the limit is raised."""

    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=1)
        await grid.gather()
        old = {f"old/{n}": world.rng.randbytes(20_000) for n in range(8)}
        await grid.put("ann", old)
        await asyncio.sleep(60)  # nodes that are new ask for what they should hold
        before = (await line_of(grid, "ann", at="ben")).kept_for
        assert before > 20_000
        await restart(grid, "ben", owner_limit=10_000)
        new = {f"new/{n}": world.rng.randbytes(20_000) for n in range(8)}
        assert {one.durable for one in (await grid.put("ann", new)).values()} == {2}
        line = await line_of(grid, "ann", at="ben")
        assert (line.kept_for, line.limit, line.limited) == (before, 10_000, True)
        assert await refusing(grid, "ann") == {"ben"}

        await grid.host("cat").stop()
        last = {"last": world.rng.randbytes(20_000)}
        assert (await grid.put("ann", last))["last"].durable == 1
        await restart_without(grid, "ben", "cat", owner_limit=None)
        await grid.wait_replicated("ann", within=300)
        assert (await line_of(grid, "ann", at="ben")).kept_for > before

    simulate(main, seed)


async def restart_without(grid: Grid, name: str, absent: str, **settings: object) -> None:
    """Start a node again while another one is off."""
    await grid.cut_power(name)
    grid.change(name, **settings)
    grid.start(name)
    await grid.wait_connected(*(grid.members.keys() - {absent}))


@pytest.mark.parametrize("seed", range(3))
def test_two_puts_at_the_edge_of_a_limit(seed: int) -> None:
    """Together they stay below it, the node gets next to nothing in vain, and a restart changes neither."""

    async def main(world: World) -> None:
        grid, sent = Grid(world, ["ann", "ben"], copies=1), Counter[tuple[str, str]]()
        grid.change("ben", owner_limit=LIMIT)
        await grid.gather()
        await asyncio.sleep(10)  # what nodes tell each other at first would take turns with the blocks

        def count(source: str, target: str, data: bytes) -> None:
            sent[source, target] += len(data)

        world.network.tap = count
        files = {path: world.rng.randbytes(90_000) for path in ("one", "two")}
        async with asyncio.TaskGroup() as group:
            puts = [group.create_task(grid.put("ann", {path: data})) for path, data in files.items()]
        durable = [put.result()[path].durable for put, path in zip(puts, files, strict=True)]
        assert 1 in durable
        for name in ("", "ben", "ann"):
            if name:
                await restart(grid, name)
            await asyncio.sleep(60)
            assert LIMIT // 2 < (await line_of(grid, "ann", at="ben")).kept_for <= LIMIT
            assert await refusing(grid, "ann") == {"ben"}
        assert sent["ann", "ben"] < 3 * LIMIT
        for path, data in files.items():
            assert await grid.get_path("ann", path) == data
        await restart(grid, "ben", owner_limit=4 * LIMIT)
        await grid.wait_replicated("ann", within=300)

    simulate(main, seed)
