"""Puts that do not end: what they left comes back when the bin is emptied, unless a command still works on them."""

from __future__ import annotations

import asyncio
from typing import Any
from unittest.mock import AsyncMock

import pytest

from capsa.core.control import commands as c
from capsa.core.control import status as q
from capsa.core.messages import Message
from capsa.errors import CapsaError, LostConnectionError, NoSpaceError
from capsa.node.store.active_puts import ActivePuts
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate

pytestmark = pytest.mark.full


async def blocks_here(grid: Grid, name: str) -> int:
    async def ask(client: SimulatedClient) -> int:
        return (await client.link.ask(q.Status())).blocks

    return await grid.run(name, ask)


async def empty_bin(grid: Grid, name: str) -> c.BinEmptied:
    return await grid.run(name, lambda client: client.link.ask(c.EmptyBin()))


def leave_room(grid: Grid, name: str, size: int) -> int:
    """Let a disk have room for so many bytes before it counts as full; what it had in all."""
    disk = grid.host(name).disk
    capacity = disk.capacity
    disk.capacity = (capacity - disk.space()[0] + size) * 100 // 95
    return capacity


@pytest.mark.parametrize(
    "size",
    [pytest.param(50_000, id="one part"), pytest.param(1_100_000, id="two parts", marks=pytest.mark.long)],
)
def test_emptying_the_bin_gives_back_what_nobody_works_on_and_nothing_else(size: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=0)
        await grid.gather()
        old, killed, going = (world.rng.randbytes(count) for count in (5_000, size, 50_000))
        await grid.put("ann", {"old": old})
        before = await blocks_here(grid, "ann")

        async def put_and_die(client: SimulatedClient) -> None:
            async def die(*args: object, **kwargs: object) -> None:
                raise LostConnectionError("Killed before all was claimed.")

            client.files._signer.commit_all = die  # type: ignore[method-assign, assignment]
            await client.put({"killed": killed})

        assert isinstance(await grid.attempt("ann", put_and_die), LostConnectionError)
        left = await blocks_here(grid, "ann")
        assert left > before + 5

        async def put_while_emptying(client: SimulatedClient) -> None:
            commit = client.files._signer.commit_all

            async def empty_and_commit(*args: object, **kwargs: object) -> list[int]:
                client.files._signer.commit_all = commit  # type: ignore[method-assign]
                emptied = await empty_bin(grid, "ann")
                assert emptied.unfinished > 0
                return await commit(*args, **kwargs)  # type: ignore[arg-type]

            client.files._signer.commit_all = empty_and_commit  # type: ignore[method-assign]
            [stored] = await client.put({"going": going})
            assert stored.error is None

        await grid.run("ann", put_while_emptying)
        assert await grid.get_path("ann", "going") == going
        assert (await empty_bin(grid, "ann")).unfinished == 0
        stored = (await grid.put("ann", {"killed": killed}))["killed"]
        assert stored.new_bytes > 0
        await grid.cut_power("ann")
        grid.start("ann")
        for path, content in {"old": old, "killed": killed, "going": going}.items():
            assert await grid.get_path("ann", path) == content

    simulate(main, 1)


@pytest.mark.parametrize("step", [1, 5, 13])
def test_a_home_that_dies_while_it_gives_up_loses_nothing_and_gives_back_later(step: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=0)
        await grid.gather()
        old, large = world.rng.randbytes(20_000), world.rng.randbytes(150_000)
        await grid.put("ann", {"old": old, "part of it": large[:30_000]})
        before = await blocks_here(grid, "ann")
        capacity = leave_room(grid, "ann", 70_000)

        dying: list[str] = []

        async def put(client: SimulatedClient) -> None:
            ask = client.link.ask

            async def ask_and_die(message: Message, *args: Any) -> Any:
                if isinstance(message, c.EndClaims):
                    dying.append("of a power failure")
                    grid.host("ann").fail_power_after(step)
                return await ask(message, *args)

            client.link.ask = ask_and_die  # type: ignore[method-assign, assignment]
            await client.put({"large": large})

        assert isinstance(await grid.attempt("ann", put), CapsaError)
        assert dying
        grid.host("ann").disk.capacity = capacity
        await grid.cut_power("ann")
        await grid.host("ann").restart()
        await empty_bin(grid, "ann")
        assert await blocks_here(grid, "ann") == before
        assert await grid.get_path("ann", "old") == old
        assert await grid.get_path("ann", "part of it") == large[:30_000]
        await grid.put("ann", {"large": large})
        assert await grid.get_path("ann", "large") == large

    simulate(main, step)


async def fail_for_want_of_room(client: SimulatedClient, contents: dict[str, bytes]) -> None:
    with pytest.raises(NoSpaceError):
        await client.put(contents)


@pytest.mark.parametrize("holders", [[], ["ben", "cleo"]], ids=["alone", "with holders"])
def test_a_put_that_finds_no_room_midway_leaves_what_a_neighbours_put_shares_with_it(holders: list[str]) -> None:
    """Two commands of one home put the same first bytes; the one whose file does not fit gives up."""

    async def main(world: World) -> None:
        grid = Grid(world, ["ann", *holders], copies=len(holders))
        await grid.gather()
        shared = world.rng.randbytes(40_000)
        large = shared + world.rng.randbytes(250_000)
        await grid.put("ann", {"old": large[-30_000:]})
        before = await blocks_here(grid, "ann")
        leave_room(grid, "ann", 180_000)
        async with asyncio.TaskGroup() as group:
            group.create_task(grid.run("ann", lambda client: fail_for_want_of_room(client, {"large": large})))
            neighbours = group.create_task(grid.attempt("ann", lambda client: client.put({"shared": shared})))
        if isinstance(neighbours.result(), NoSpaceError):  # it came when the other one had filled the disk
            await grid.put("ann", {"shared": shared})
        assert await grid.get_path("ann", "shared") == shared
        assert await grid.get_path("ann", "large") is None
        # All but the neighbour's is back, and so the same fits that did before.
        here = await blocks_here(grid, "ann")
        assert before < here < before + 60
        assert (await empty_bin(grid, "ann")).unfinished == 0
        await grid.cut_power("ann")
        await grid.host("ann").restart()
        fits = world.rng.randbytes(40_000)
        await grid.put("ann", {"fits": fits})
        for path, content in {"old": large[-30_000:], "shared": shared, "fits": fits}.items():
            assert await grid.get_path("ann", path) == content

    simulate(main, 3)


def test_a_clock_that_jumps_gives_up_no_put_that_a_command_works_on() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=0)
        await grid.gather()
        content = world.rng.randbytes(50_000)

        async def put_amid_a_jump(client: SimulatedClient) -> None:
            commit = client.files._signer.commit_all

            async def jump_and_commit(*args: object, **kwargs: object) -> list[int]:
                client.files._signer.commit_all = commit  # type: ignore[method-assign]
                grid.host("ann").clock.offset = 365 * 24 * 3600.0
                await grid.put("ann", {"another": b"releases what was given up"})
                return await commit(*args, **kwargs)  # type: ignore[arg-type]

            client.files._signer.commit_all = jump_and_commit  # type: ignore[method-assign]
            [stored] = await client.put({"film": content})
            assert stored.error is None

        await grid.run("ann", put_amid_a_jump)
        assert await grid.get_path("ann", "film") == content

    simulate(main, 1)


@pytest.mark.parametrize("seed", range(3))
def test_a_put_uploads_deduplicated_blocks_again_if_they_are_deleted_while_it_runs(seed, monkeypatch):
    # Emptying the bin spares such blocks. The put must also cope by itself, since blocks can vanish in other ways.
    monkeypatch.setattr(ActivePuts, "reused_blocks", AsyncMock(return_value=set()))

    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=0)
        await grid.gather()
        content = world.rng.randbytes(20_000)
        await grid.put("ann", {"old": content})

        async def remove(client: SimulatedClient) -> None:
            assert [removed.error async for removed in client.files.remover.remove(["old"])] == [None]

        async def put_while_removing(client: SimulatedClient) -> None:
            commit = client.files._signer.commit_all

            async def remove_and_commit(*args: object, **kwargs: object) -> list[int]:
                client.files._signer.commit_all = commit  # type: ignore[method-assign]
                await grid.run("ann", remove)
                assert (await empty_bin(grid, "ann")).size_bytes > 19_000
                return await commit(*args, **kwargs)  # type: ignore[arg-type]

            client.files._signer.commit_all = remove_and_commit  # type: ignore[method-assign]
            [stored] = await client.put({"new": content})
            assert stored.error is None

        await grid.run("ann", put_while_removing)
        assert await grid.get_path("ann", "new") == content

    simulate(main, seed)
