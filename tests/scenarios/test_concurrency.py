"""Two commands at once at one home: both keys are entered, and one key never holds two contents."""

from __future__ import annotations

from functools import partial

import pytest

from capsa.client.scan.jobs import Stored
from capsa.errors import RefusedError
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate


async def put_together(world: World, grid: Grid, puts: list[tuple[str, bytes]]) -> list[Stored]:
    """Put each with a command of its own, all at once."""
    outcomes: dict[int, Stored] = {}

    async def put(number: int, path: str, content: bytes, client: SimulatedClient) -> None:
        [outcomes[number]] = await client.put({path: content})

    commands = [grid.command("ann", partial(put, number, *one)) for number, one in enumerate(puts)]
    for command in commands:
        await command.ended()
    return [outcomes[number] for number in range(len(puts))]


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_two_commands_enter_both_their_paths(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=1)
        await grid.gather()
        files = [(f"key {number}", world.rng.randbytes(3_000)) for number in range(4)]
        stored = await put_together(world, grid, files)
        assert [one.error for one in stored] == [None] * 4
        for path, content in files:
            assert await grid.get_path("ann", path) == content

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_of_two_commands_that_put_other_bytes_under_one_path_one_is_refused(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=1)
        await grid.gather()
        contents = [world.rng.randbytes(3_000) for _ in range(2)]
        stored = await put_together(world, grid, [("key", content) for content in contents])
        kept = [content for one, content in zip(stored, contents, strict=True) if one.error is None]
        assert len(kept) == 1
        assert [type(one.error) for one in stored if one.error] == [RefusedError]
        assert await grid.get_path("ann", "key") == kept[0]

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_two_commands_that_put_the_same_bytes_under_one_path_agree(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=1)
        await grid.gather()
        content = world.rng.randbytes(3_000)
        stored = await put_together(world, grid, [("key", content)] * 2)
        assert [(one.error, one.durable) for one in stored] == [(None, 2)] * 2
        assert len({repr(one.cap) for one in stored}) == 1
        assert await grid.get_path("ann", "key") == content

    simulate(main, seed)
