"""Private puts, puts that do not wait, and further versions, when commands and nodes die or meet."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

import pytest

from capsa.client.scan.jobs import PutOptions, Stored
from capsa.errors import CapsaError, LostConnectionError, RefusedError
from capsa.testing.world.inspection import copies
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate

pytestmark = pytest.mark.full

PRIVATE = PutOptions(private=True)


async def put_and_die(grid: Grid, contents: dict[str, bytes], wish: PutOptions) -> None:
    """A put that ends after its last claim and before the catalog."""

    async def work(client: SimulatedClient) -> None:
        async def die(versions: Sequence[object]) -> dict[str, CapsaError]:
            raise LostConnectionError("Killed before the version was recorded.")

        client.files.catalog.add = die  # type: ignore[method-assign, assignment]
        await client.put(contents, wish)

    assert isinstance(await grid.attempt("ann", work), LostConnectionError)


async def put_together(grid: Grid, puts: Sequence[tuple[str, bytes]], wish: PutOptions) -> list[Stored]:
    """Put each with a command of its own, all at once."""
    outcomes: dict[int, Stored] = {}

    async def put(number: int, path: str, content: bytes, client: SimulatedClient) -> None:
        [outcomes[number]] = await client.put({path: content}, wish)

    commands = [grid.command("ann", partial(put, number, *one)) for number, one in enumerate(puts)]
    for command in commands:
        await command.ended()
    return [outcomes[number] for number in range(len(puts))]


@pytest.mark.parametrize("size", [100, 5_000, 1_100_000], ids=["inline", "one part", "two parts"])
def test_a_private_put_that_was_cut_short_goes_on_under_its_own_secret(size: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=0)
        await grid.gather()
        content = world.rng.randbytes(size)
        await put_and_die(grid, {"key": content}, PRIVATE)
        await grid.host("ann").crash()
        grid.start("ann")
        stored = await grid.put("ann", {"key": content}, PRIVATE)
        assert (stored["key"].error, stored["key"].new_bytes, stored["key"].unchanged) == (None, 0, False)
        assert await grid.get_path("ann", "key") == content
        other = await grid.put("ann", {"other": content}, PRIVATE)
        assert other["other"].new_bytes >= size, "each file has a secret of its own"

    simulate(main, 1)


@pytest.mark.parametrize("size", [100, 5_000], ids=["inline", "streamed"])
@pytest.mark.parametrize("first", [PRIVATE, PutOptions()], ids=["private first", "private then"])
def test_a_private_put_and_another_do_not_take_up_each_other(size: int, first: PutOptions) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=0)
        await grid.gather()
        content = world.rng.randbytes(size)
        await put_and_die(grid, {"key": content}, first)
        stored = (await grid.put("ann", {"key": content}, PutOptions(private=not first.private)))["key"]
        assert stored.error is None and stored.new_bytes >= size
        assert await grid.get_path("ann", "key") == content

    simulate(main, 1)


@pytest.mark.parametrize("seed", range(3))
def test_what_was_not_waited_for_is_sent_even_if_the_power_fails_at_once(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat", "dan"], copies=2)
        await grid.gather()
        contents = {"large": world.rng.randbytes(30_000), "small": b"small"}
        stored = await grid.put("ann", contents, PutOptions(wait=False))
        assert [(one.durable, one.wanted) for one in stored.values()] == [(1, 3)] * 2
        await grid.cut_power("ann")
        grid.start("ann")
        await grid.wait_connected()
        await grid.wait_replicated("ann", within=120)
        again = await grid.put("ann", contents)
        assert [(one.unchanged, one.durable) for one in again.values()] == [(True, 3)] * 2
        for name in grid.members:
            await grid.cut_power(name)
        # A block whose session ended on its way was sent to another node as well.
        assert min((await copies(grid, grid.members)).values()) == 3

    simulate(main, seed)


@pytest.mark.parametrize("seed", range(4))
def test_of_a_file_and_one_in_a_folder_of_its_name_one_is_refused(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        puts = [("x", world.rng.randbytes(3_000)), ("x/y", world.rng.randbytes(3_000))]
        stored = await put_together(grid, puts, PutOptions())
        assert [isinstance(one.error, RefusedError) for one in stored if one.error] == [True]
        for one, (path, content) in zip(stored, puts, strict=True):
            assert await grid.get_path("ann", path) == (None if one.error else content)

    simulate(main, seed)


@pytest.mark.parametrize("seed", range(4))
def test_of_two_further_versions_at_once_both_stand(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        await grid.put("ann", {"key": b"the first"})
        contents = [world.rng.randbytes(3_000) for _ in range(2)]
        stored = await put_together(grid, [("key", content) for content in contents], PutOptions(new_version=True))
        assert [one.error for one in stored] == [None, None]

        async def versions(client: SimulatedClient) -> list[bytes]:
            view = await (await client.files.catalog.contents()).look_up("key")
            return [await client.get(version.cap) for version in view.versions]

        found = await grid.run("ann", versions)
        assert sorted(found[:2]) == sorted(contents)
        assert found[2:] == [b"the first"]

    simulate(main, seed)
