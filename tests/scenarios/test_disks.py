"""Full and failing disks: what cannot be kept is not acknowledged, and what was acknowledged stays."""

from __future__ import annotations

import errno

import pytest

from capsa.core.control.status import Status, StatusReply
from capsa.errors import CapsaError, DiskError, NoSpaceError
from capsa.testing.world.faults import FOREVER, Operation
from capsa.testing.world.members import Circle, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.variants import few


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_a_put_into_a_home_without_space_says_so_and_goes_through_once_there_is_some(seed: int) -> None:
    async def main(world: World) -> None:
        circle = Circle(world, ["ann", "ben", "cat"], copies=1)
        await circle.gather()
        old, new = world.chance.randbytes(5_000), world.chance.randbytes(50_000)
        await circle.put("ann", {"old": old})
        disk = circle.host("ann").disk
        capacity = disk.capacity
        disk.capacity = capacity - disk.space()[0] + world.chance.randint(0, 40_000)

        async def put(client: SimulatedClient) -> None:
            with pytest.raises(NoSpaceError):
                await client.put({"new": new})

        await circle.run("ann", put)
        assert await circle.get_path("ann", "old") == old
        assert await circle.get_path("ann", "new") is None
        disk.capacity = capacity
        stored = await circle.put("ann", {"new": new})
        assert stored["new"].durable == 2
        assert await circle.get_path("ann", "new") == new

    simulate(main, seed)


@pytest.mark.full
def test_status_tells_that_the_disk_is_full_while_it_is() -> None:
    async def main(world: World) -> None:
        circle = Circle(world, ["ann", "ben"], copies=1)
        await circle.gather()
        disk = circle.host("ann").disk

        async def is_full(client: SimulatedClient) -> bool:
            return (await client.link.ask(Status(), StatusReply)).full

        capacity = disk.capacity
        assert not await circle.run("ann", is_full)
        disk.capacity = capacity - disk.space()[0]
        assert await circle.run("ann", is_full)
        disk.capacity = capacity
        assert not await circle.run("ann", is_full)

    simulate(main, 1)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_a_holder_without_space_is_passed_over(seed: int) -> None:
    async def main(world: World) -> None:
        circle = Circle(world, ["ann", "ben", "cat", "dan"], copies=2)
        await circle.gather()
        disk = circle.host("ben").disk
        disk.capacity = disk.capacity - disk.space()[0] + world.chance.randint(0, 10_000)
        content = world.chance.randbytes(50_000)
        stored = await circle.put("ann", {"key": content})
        assert stored["key"].durable == 3
        await circle.cut_power("ann")
        await circle.cut_power("ben")
        cap = stored["key"].cap
        assert cap is not None
        assert await circle.get("cat", cap) == content

    simulate(main, seed)


@pytest.mark.gate
@pytest.mark.parametrize("seed", few(range(8)))
def test_a_disk_whose_sync_fails_acknowledges_nothing_that_it_lost(seed: int) -> None:
    async def main(world: World) -> None:
        circle = Circle(world, ["ann", "ben", "cat"], copies=1)
        await circle.gather()
        content = world.chance.randbytes(20_000)
        errors: list[CapsaError] = []

        async def put(client: SimulatedClient) -> None:
            circle.host("ann").disk.fail_syncs(world.chance.randint(1, 3))
            try:
                await client.put({"key": content})
            except CapsaError as error:
                errors.append(error)

        await circle.run("ann", put)
        await circle.cut_power("ann")
        circle.start("ann")
        if not errors:
            assert await circle.get_path("ann", "key") == content
        assert (await circle.put("ann", {"key": content}))["key"].error is None
        assert await circle.get_path("ann", "key") == content

    simulate(main, seed)


def segments(circle: Circle, name: str) -> list[bytes]:
    """What a member's segments hold, as readers see them."""
    return [content for file, content in circle.host(name).disk.contents().items() if ".segment" in file]


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_writes_that_went_astray_on_a_holder_are_never_taken_for_what_was_put(seed: int) -> None:
    """Writes that land nowhere or elsewhere are acknowledged, and the machine's memory hides that until it is gone."""

    async def main(world: World) -> None:
        circle = Circle(world, ["ann", "ben", "cat"], copies=2)
        await circle.gather()
        faults = circle.host("ben").disk.faults
        for after in range(3):
            if seed % 2:
                faults.lose_writes("store/segments/*", after=after)
            else:
                faults.misdirect("store/segments/*", shift=512 * world.chance.randint(1, 8), after=after)
        contents = {f"film {number}": world.chance.randbytes(5_000) for number in range(3)}
        stored = await circle.put("ann", contents)
        acknowledged = segments(circle, "ben")
        await circle.cut_power("ben")
        assert segments(circle, "ben") != acknowledged, "no write went astray"
        circle.start("ben")
        await circle.cut_power("ann")
        for path, content in contents.items():
            cap = stored[path].cap
            assert cap is not None
            assert await circle.get("ben", cap) == content

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("operation", [Operation.READ, Operation.WRITE, Operation.SYNC, Operation.OPEN])
def test_an_error_that_comes_once_loses_nothing_that_was_acknowledged(seed: int, operation: Operation) -> None:
    async def main(world: World) -> None:
        circle = Circle(world, ["ann", "ben"], copies=1)
        await circle.gather()
        content = world.chance.randbytes(20_000)
        await circle.put("ann", {"before": content})
        circle.host("ann").disk.faults.fail(operation, "store/*", after=world.chance.randrange(20))
        outcome = await circle.attempt("ann", lambda client: client.put({"during": content[::-1]}))
        await circle.cut_power("ann")
        circle.start("ann")
        assert await circle.get_path("ann", "before") == content
        if isinstance(outcome, list) and outcome[0].error is None:
            assert await circle.get_path("ann", "during") == content[::-1]
        assert (await circle.put("ann", {"after": content}))["after"].error is None

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_a_slow_disk_is_waited_for_or_passed_over(seed: int) -> None:
    async def main(world: World) -> None:
        circle = Circle(world, ["ann", "ben", "cat"], copies=1)
        await circle.gather()
        content = world.chance.randbytes(10_000)
        circle.host("ben").disk.faults.lag_seconds = 2.0
        stored = await circle.put("ann", {"key": content})
        assert stored["key"].durable == 2
        assert await circle.get_path("ann", "key") == content
        circle.host("ben").disk.faults.lag_seconds = 0.0

    simulate(main, seed)


@pytest.mark.full
def test_what_a_home_cannot_open_for_want_of_descriptors_comes_from_others() -> None:
    async def main(world: World) -> None:
        circle = Circle(world, ["ann", "ben"], copies=1)
        await circle.gather()
        cap = (await circle.put("ann", {"key": b"content"}))["key"].cap
        assert cap is not None
        ann = circle.host("ann")
        await ann.restart()
        await circle.met()
        ann.disk.faults.fail(Operation.OPEN, "store/segments/*", error=errno.EMFILE, count=FOREVER)
        assert await circle.get("ann", cap) == b"content"
        await circle.cut_power("ben")
        assert isinstance(await circle.attempt("ann", lambda client: client.get(cap)), DiskError)

    simulate(main, 1)
