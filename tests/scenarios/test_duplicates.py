"""A home that runs twice is found and stores nothing new; a restart, however rough, is no duplicate."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from capsa.core.control.status import Peers, Status
from capsa.errors import RefusedError
from capsa.testing.world.members import CONTROL_PORT, PEER_PORT, Grid, SimulatedClient
from capsa.testing.world.world import World, simulate

pytestmark = pytest.mark.full

NAMES = ["ann", "ben", "cat"]
COPY = "ben-copy"


def add_copy(grid: Grid) -> None:
    """Ben's home on a second machine."""
    member = grid.members["ben"]
    config = replace(
        member.config,
        name=COPY,
        listen=(f"sim://{COPY}:{PEER_PORT}",),
        control=f"sim://{COPY}:{CONTROL_PORT}",
        bootstrap=(f"sim://ann:{PEER_PORT}",),
    )
    grid.add(replace(member, config=config))


async def runs_twice(grid: Grid, name: str) -> bool:
    """What the node of a home thinks of it."""

    async def ask(client: SimulatedClient) -> bool:
        return (await client.link.ask(Status())).duplicate

    return await grid.run(name, ask)


async def found_by(grid: Grid, *names: str) -> None:
    """Wait until these know that they run twice."""
    waiting = list(names)
    async with asyncio.timeout(60):
        while waiting:
            if await runs_twice(grid, waiting[0]):
                waiting.pop(0)
            else:
                await asyncio.sleep(0.5)


async def acquainted(client: SimulatedClient) -> None:
    """Wait until a home's node knows all others, whom it may have to ask for blocks."""
    async with asyncio.timeout(60):
        while True:
            if len((await client.link.ask(Peers())).nodes) == len(NAMES):
                return
            await asyncio.sleep(0.5)


def peer_dials(world: World) -> int:
    """How many times either process of Ben's home was dialled by a peer, or dialled one."""
    ports = [f" {name}:{PEER_PORT}" for name in (*NAMES, COPY)]
    dials = [event for event in world.trace.events if " dial " in event and event.endswith(tuple(ports))]
    return sum(" ben" in event for event in dials)


@pytest.mark.parametrize("seed", range(5))
def test_both_processes_of_a_copied_home_stop_storing_and_go_on_reading(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        content = world.rng.randbytes(5_000)
        await grid.put("ben", {"before": content})
        add_copy(grid)
        grid.start(COPY)
        await found_by(grid, "ben", COPY)
        for name in ("ben", COPY):
            reply = await grid.attempt(name, lambda client: client.put({"after": b"bytes"}))
            assert isinstance(reply, RefusedError) and "capsa recover" in reply.hint
        assert await grid.get_path("ben", "before") == content
        # Whoever is a member beside them is not concerned.
        assert not await runs_twice(grid, "ann") and not await runs_twice(grid, "cat")
        await grid.put("cat", {"other": content})

        await grid.host(COPY).stop()
        await asyncio.sleep(60)
        assert await runs_twice(grid, "ben"), "it lasts until somebody has looked, and started it again"
        await grid.host("ben").restart()
        await grid.wait_connected(*NAMES)
        await asyncio.sleep(60)
        assert not await runs_twice(grid, "ben")
        await grid.put("ben", {"after": content})
        assert await grid.get_path("ben", "after") == content

    simulate(main, seed)


@pytest.mark.parametrize("seed", range(5))
def test_a_node_that_is_started_again_is_no_duplicate(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        for _ in range(12):
            match world.rng.randrange(3):
                case 0:
                    await grid.host("ben").restart()
                case 1:
                    await grid.cut_power("ben")
                    grid.start("ben")
                case _:  # its old connections hang for others, and it comes back on another boot
                    world.network.partition(["ben"], ["ann", "cat"])
                    await grid.cut_power("ben")
                    grid.start("ben")
                    world.network.heal()
            await asyncio.sleep(world.rng.choice([0.0, 0.1, 1.0, 10.0]))
        await grid.wait_connected()
        assert [await runs_twice(grid, name) for name in NAMES] == [False] * 3
        await grid.put("ben", {"key": b"bytes"})

    simulate(main, seed)


def test_a_copy_that_comes_back_is_found_again() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        add_copy(grid)
        grid.start(COPY)
        await found_by(grid, "ben", COPY)
        await grid.host("ben").restart()
        await grid.host(COPY).restart()
        await found_by(grid, "ben", COPY)

    simulate(main, 1)


def test_both_stay_connected_for_as_long_as_they_run() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        content = world.rng.randbytes(5_000)
        stored = (await grid.put("ann", {"key": content}))["key"]
        assert stored.cap is not None
        add_copy(grid)
        grid.start(COPY)
        await found_by(grid, "ben", COPY)
        await grid.run(COPY, acquainted)
        before = peer_dials(world)
        for _ in range(60):
            for name in ("ben", COPY):
                assert await grid.get(name, stored.cap) == content
            await asyncio.sleep(1.0)
        assert peer_dials(world) - before < 30, "they take turns, they do not throw each other out all the time"

    simulate(main, 1)
