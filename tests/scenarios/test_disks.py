"""Full and failing disks: what cannot be kept is not acknowledged, and what was acknowledged stays."""

from __future__ import annotations

import errno

import pytest

from capsa.core.control.status import Status
from capsa.errors import CapsaError, DiskError, NoSpaceError
from capsa.testing.world.faults import FOREVER, Operation
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.variants import few


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_a_put_into_a_home_without_space_says_so_and_goes_through_once_there_is_some(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=1)
        await grid.gather()
        old, new = world.rng.randbytes(5_000), world.rng.randbytes(50_000)
        await grid.put("ann", {"old": old})
        disk = grid.host("ann").disk
        capacity = disk.capacity
        disk.capacity = capacity - disk.space()[0] + world.rng.randint(0, 40_000)

        async def put(client: SimulatedClient) -> None:
            with pytest.raises(NoSpaceError):
                await client.put({"new": new})

        await grid.run("ann", put)
        assert await grid.get_path("ann", "old") == old
        assert await grid.get_path("ann", "new") is None
        disk.capacity = capacity
        stored = await grid.put("ann", {"new": new})
        assert stored["new"].durable == 2
        assert await grid.get_path("ann", "new") == new

    simulate(main, seed)


@pytest.mark.full
def test_status_tells_that_the_disk_is_full_while_it_is() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        disk = grid.host("ann").disk

        async def is_full(client: SimulatedClient) -> bool:
            return (await client.link.ask(Status())).full

        capacity = disk.capacity
        assert not await grid.run("ann", is_full)
        disk.capacity = capacity - disk.space()[0]
        assert await grid.run("ann", is_full)
        disk.capacity = capacity
        assert not await grid.run("ann", is_full)

    simulate(main, 1)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_a_holder_without_space_is_passed_over(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat", "dan"], copies=2)
        await grid.gather()
        disk = grid.host("ben").disk
        disk.capacity = disk.capacity - disk.space()[0] + world.rng.randint(0, 10_000)
        content = world.rng.randbytes(50_000)
        stored = await grid.put("ann", {"key": content})
        assert stored["key"].durable == 3
        await grid.cut_power("ann")
        await grid.cut_power("ben")
        cap = stored["key"].cap
        assert cap is not None
        assert await grid.get("cat", cap) == content

    simulate(main, seed)


@pytest.mark.gate
@pytest.mark.parametrize("seed", few(range(8)))
def test_a_disk_whose_sync_fails_acknowledges_nothing_that_it_lost(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=1)
        await grid.gather()
        content = world.rng.randbytes(20_000)
        errors: list[CapsaError] = []

        async def put(client: SimulatedClient) -> None:
            grid.host("ann").disk.fail_syncs(world.rng.randint(1, 3))
            try:
                await client.put({"key": content})
            except CapsaError as error:
                errors.append(error)

        await grid.run("ann", put)
        await grid.cut_power("ann")
        grid.start("ann")
        if not errors:
            assert await grid.get_path("ann", "key") == content
        assert (await grid.put("ann", {"key": content}))["key"].error is None
        assert await grid.get_path("ann", "key") == content

    simulate(main, seed)


def segments(grid: Grid, name: str) -> list[bytes]:
    """What a member's segments hold, as readers see them."""
    return [content for file, content in grid.host(name).disk.contents().items() if ".segment" in file]


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_writes_that_went_astray_on_a_holder_are_never_taken_for_what_was_put(seed: int) -> None:
    """Writes that land nowhere or elsewhere are acknowledged, and the machine's memory hides that until it is gone."""

    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=2)
        await grid.gather()
        faults = grid.host("ben").disk.faults
        for after in range(3):
            if seed % 2:
                faults.lose_writes("store/segments/*", after=after)
            else:
                faults.misdirect("store/segments/*", shift=512 * world.rng.randint(1, 8), after=after)
        contents = {f"film {number}": world.rng.randbytes(5_000) for number in range(3)}
        stored = await grid.put("ann", contents)
        acknowledged = segments(grid, "ben")
        await grid.cut_power("ben")
        assert segments(grid, "ben") != acknowledged, "no write went astray"
        grid.start("ben")
        await grid.cut_power("ann")
        for path, content in contents.items():
            cap = stored[path].cap
            assert cap is not None
            assert await grid.get("ben", cap) == content

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("operation", [Operation.READ, Operation.WRITE, Operation.SYNC, Operation.OPEN])
def test_an_error_that_comes_once_loses_nothing_that_was_acknowledged(seed: int, operation: Operation) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        content = world.rng.randbytes(20_000)
        await grid.put("ann", {"before": content})
        grid.host("ann").disk.faults.fail(operation, "store/*", after=world.rng.randrange(20))
        outcome = await grid.attempt("ann", lambda client: client.put({"during": content[::-1]}))
        await grid.cut_power("ann")
        grid.start("ann")
        assert await grid.get_path("ann", "before") == content
        if isinstance(outcome, list) and outcome[0].error is None:
            assert await grid.get_path("ann", "during") == content[::-1]
        assert (await grid.put("ann", {"after": content}))["after"].error is None

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_a_slow_disk_is_waited_for_or_passed_over(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=1)
        await grid.gather()
        content = world.rng.randbytes(10_000)
        grid.host("ben").disk.faults.lag_seconds = 2.0
        stored = await grid.put("ann", {"key": content})
        assert stored["key"].durable == 2
        assert await grid.get_path("ann", "key") == content
        grid.host("ben").disk.faults.lag_seconds = 0.0

    simulate(main, seed)


@pytest.mark.full
def test_what_a_home_cannot_open_for_want_of_descriptors_comes_from_others() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        cap = (await grid.put("ann", {"key": b"content"}))["key"].cap
        assert cap is not None
        ann = grid.host("ann")
        await ann.restart()
        await grid.wait_connected()
        ann.disk.faults.fail(Operation.OPEN, "store/segments/*", error=errno.EMFILE, count=FOREVER)
        assert await grid.get("ann", cap) == b"content"
        await grid.cut_power("ben")
        assert isinstance(await grid.attempt("ann", lambda client: client.get(cap)), DiskError)

    simulate(main, 1)
