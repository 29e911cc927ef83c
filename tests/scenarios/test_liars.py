"""Members that lie: one holder that keeps its word suffices, and nobody ever gets a wrong byte.

They promise to keep what they throw away; when it is needed, they tell whatever comes to their mind.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection

import pytest

from capsa.core.control.status import Holders
from capsa.errors import CapsaError
from capsa.testing.world.inspection import holdings, lose_store
from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.lying.node import lying
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate

NAMES = ["ann", "ben", "cat", "dan", "eve", "fay"]
LIARS = ["cat", "dan", "eve"]


def deceived(world: World, liars: Collection[str]) -> tuple[Grid, set[Lie]]:
    """A grid in which some acknowledge all and keep nothing, and their lies, to which more may be added."""
    lies = {Lie.FALSE_ACKNOWLEDGEMENT, Lie.FALSE_HAVE}
    grid = Grid(world, NAMES, bare=["fay"], copies=4)
    for name in liars:
        grid.members[name] = lying(grid.members[name], lies, world.rng)
    return grid, lies


@pytest.mark.full
@pytest.mark.parametrize("seed", range(6))
def test_one_holder_that_keeps_its_word_suffices(seed: int) -> None:
    async def main(world: World) -> None:
        grid, lies = deceived(world, LIARS)
        await grid.gather()
        files = {f"key {size}": world.rng.randbytes(size) for size in (100, 5_000, 30_000)}
        stored = await grid.put("ann", files)
        assert {one.durable for one in stored.values()} == {5}
        await grid.cut_power("ann")
        lies.update(Lie)
        loop = asyncio.get_running_loop()
        begun = loop.time()
        for path, content in files.items():
            cap = stored[path].cap
            assert cap is not None
            assert await grid.get("fay", cap) == content
        assert loop.time() - begun < 300

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_where_all_lie_the_reader_gets_an_error_and_no_byte(seed: int) -> None:
    async def main(world: World) -> None:
        grid, lies = deceived(world, ["ben", *LIARS])
        await grid.gather()
        stored = await grid.put("ann", {"key": world.rng.randbytes(5_000)})
        cap = stored["key"].cap
        assert cap is not None
        await grid.cut_power("ann")
        lies.update(Lie)

        async def read(client: SimulatedClient) -> None:
            with pytest.raises(CapsaError):
                await client.get(cap)

        await grid.run("fay", read)

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_who_cannot_prove_to_hold_a_block_is_not_told_of_as_a_holder(seed: int) -> None:
    async def main(world: World) -> None:
        grid, _ = deceived(world, LIARS)
        await grid.gather()
        await asyncio.sleep(60)  # a liar whose home is new fetches what it should have, as others do, and has it then
        stored = await grid.put("ann", {"key": b"content"})
        cap = stored["key"].cap
        assert cap is not None
        reply = await grid.run("ann", lambda client: client.link.ask(Holders((cap.root,))))
        nodes = {line.node for line in reply.nodes}
        holding = set()
        for name in ["ann", "ben", *LIARS]:  # a liar may have fetched the block by itself, to make a lost copy again
            await grid.cut_power(name)
            if any(block == cap.root for _, block in await holdings(grid, name)):
                holding.add(grid.members[name].device.node)
        assert nodes == holding
        assert nodes >= {grid.members[name].device.node for name in ("ann", "ben")}

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_a_home_refills_though_others_lie(seed: int) -> None:
    async def main(world: World) -> None:
        grid, lies = deceived(world, LIARS)
        await grid.gather()
        files = {f"key {size}": world.rng.randbytes(size) for size in (100, 5_000)}
        await grid.put("ann", files)
        await grid.host("ann").stop()
        before = await holdings(grid, "ann")
        lies.update(set(Lie) - {Lie.FLOOD})
        lose_store(grid.host("ann"))
        grid.start("ann")
        await asyncio.sleep(120)
        await grid.host("ann").stop()
        assert await holdings(grid, "ann") == before

    simulate(main, seed)
