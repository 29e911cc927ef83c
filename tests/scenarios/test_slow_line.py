"""A home with a slow line: one copy of what it puts leaves it, and its holders have three."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable

import pytest

from capsa.core.control.commands import Fetch, StoreBlocks, TakeHeadLock
from capsa.core.ids import block_id
from capsa.errors import DeadlineError
from capsa.testing.world.members import TIMING, Grid, SimulatedClient
from capsa.testing.world.world import World, simulate

NAMES = ["ann", "ben", "cat", "dan"]
HOLDERS = NAMES[1:]
RATE = 20_000
SIZE = 100_000


async def slow(world: World, trouble: Callable[[World], None]) -> tuple[float, int]:
    """Let Ann put a file over a slow line, once it was measured; how often its bytes left her house, and copies."""
    left: Counter[str] = Counter()

    def tap(source: str, target: str, data: bytes) -> None:
        if target in HOLDERS:
            left[source] += len(data)

    world.network.tap = tap
    grid = Grid(world, NAMES)
    grid.change("ann", uplink_period=64 * 1024)
    await grid.gather()
    world.network.narrow("ann", HOLDERS, RATE)
    await grid.put("ann", {"measured": world.rng.randbytes(100_000)})
    trouble(world)
    left.clear()
    stored = (await grid.put("ann", {"film": world.rng.randbytes(SIZE)}))["film"]
    assert stored.durable is not None
    return left["ann"] / SIZE, stored.durable


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_one_copy_leaves_a_slow_line(seed: int) -> None:
    async def main(world: World) -> None:
        times, durable = await slow(world, lambda world: None)
        assert durable == 4
        assert times < 2, "four with all that goes with them, were each sent its copy"

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_few_blocks_leave_thrice_until_the_line_is_known(seed: int) -> None:
    async def main(world: World) -> None:
        left: Counter[str] = Counter()
        world.network.tap = lambda source, target, data: left.update({source: len(data)} if target in HOLDERS else {})
        grid = Grid(world, NAMES)
        grid.change("ann", uplink_period=2048)
        await grid.gather()
        world.network.narrow("ann", HOLDERS, RATE)
        left.clear()
        await grid.put("ann", {"film": world.rng.randbytes(SIZE // 2)})
        assert left["ann"] / SIZE * 2 < 2.2, "with all that goes with them; 2.4, were as many under way as later on"

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_a_silent_holder_is_waited_for_once_while_the_line_is_not_known(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=2)
        await grid.gather()
        world.network.silence(["ben"], to=["ann"])
        begun = asyncio.get_running_loop().time()
        stored = (await grid.put("ann", {"film": world.rng.randbytes(40_000)}))["film"]
        took = asyncio.get_running_loop().time() - begun
        assert stored.durable == 3
        assert took < 3 * TIMING.transfer

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_what_holders_cannot_pass_on_is_sent_to_them(seed: int) -> None:
    async def main(world: World) -> None:
        _, durable = await slow(world, lambda world: world.network.partition(["ben"], ["cat", "dan"]))
        assert durable == 4

    simulate(main, seed)


@pytest.mark.full
def test_bulk_is_waited_for_while_it_moves_and_no_longer() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=0)
        await grid.gather()
        data = world.rng.randbytes(2**20)
        fetch = Fetch(block_id(data))

        async def work(client: SimulatedClient) -> None:
            await client.link.ask(StoreBlocks(bytes(16), 0, (fetch.id,), (len(data),)), [data])
            session, clock = client.link.session, asyncio.get_running_loop().time
            assert session is not None
            world.network.narrow("ann", [world.hosts[-1].name], 100_000)
            with pytest.raises(DeadlineError):
                await session.call(fetch, timeout=4.0, while_moving=False)
            assert (await session.call(fetch, timeout=4.0)).payload == data
            world.network.partition(["ann"], [world.hosts[-1].name])
            begun = clock()
            with pytest.raises(DeadlineError):
                await session.call(fetch, timeout=4.0)
            assert clock() - begun < 8.0

        await grid.run("ann", work)

    simulate(main, 1)


@pytest.mark.full
def test_an_answer_is_not_waited_for_because_others_come() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=0)
        await grid.gather()
        data = world.rng.randbytes(2**16)
        fetch = Fetch(block_id(data))

        async def work(client: SimulatedClient) -> None:
            await client.link.ask(StoreBlocks(bytes(16), 0, (fetch.id,), (len(data),)), [data])
            session, clock = client.link.session, asyncio.get_running_loop().time
            assert session is not None

            async def read_on() -> None:
                while True:
                    await client.link.fetch(block_id(data))
                    await client.link.ask(StoreBlocks(bytes(16), 0, (fetch.id,), (len(data),)), [data])
                    await asyncio.sleep(1.0)

            reading = asyncio.create_task(read_on())
            begun = clock()
            with pytest.raises(DeadlineError):
                await session.call(TakeHeadLock(), [data], timeout=4.0)
            assert clock() - begun < 8.0
            reading.cancel()

        async def work_beside(client: SimulatedClient) -> None:
            await client.link.ask(TakeHeadLock())
            await grid.run("ann", work)

        await grid.run("ann", work_beside)

    simulate(main, 1)
