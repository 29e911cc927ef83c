"""Lost stores and cut networks: what was acknowledged is on other disks, and comes back by itself."""

from __future__ import annotations

import asyncio
from itertools import combinations

import pytest
from msgspec.structs import replace

from capsa.client.scan.jobs import PutOptions, Stored
from capsa.core.control.status import Status
from capsa.errors import NotFoundError, UnreachableError
from capsa.node.blocks.fetcher import Fetcher
from capsa.node.members.membership import Members
from capsa.testing.world.faults import FOREVER, Faults, Operation
from capsa.testing.world.inspection import holdings, lose_disk, lose_store
from capsa.testing.world.members import TIMING, Grid, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.scenarios.sample_files import some_files

NAMES = ["ann", "ben", "cat", "dan", "eve", "fay"]


async def check_files(grid: Grid, reader: str, stored: dict[str, Stored], files: dict[str, bytes]) -> None:
    """Read every file by its cap."""

    async def read(client: SimulatedClient) -> None:
        for path, content in files.items():
            cap = stored[path].cap
            assert cap is not None
            assert await client.get(cap) == content, path

    await grid.run(reader, read)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_every_file_is_read_after_the_loss_of_the_home_and_two_holders(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, bare=["fay"])
        await grid.gather()
        files = some_files(world)
        stored = await grid.put("ann", files)
        assert {one.durable for one in stored.values()} == {4}
        pairs = list(combinations(["ben", "cat", "dan", "eve"], 2))
        for pair in world.rng.sample(pairs, 2):
            for name in ("ann", *pair):
                await grid.cut_power(name)
            await check_files(grid, "fay", stored, files)
            grid.start("ann", *pair)
            await grid.wait_connected()
        for name in ("ann", *world.rng.choice(pairs)):  # and for good: the disks are gone
            await grid.cut_power(name)
            lose_disk(world, grid.host(name))
            grid.start(name)
        await check_files(grid, "fay", stored, files)

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_a_home_that_lost_its_segments_refills(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES[:4], copies=2)
        await grid.gather()
        files = some_files(world)
        stored = await grid.put("ann", files)
        await grid.host("ann").stop()
        before = await holdings(grid, "ann")
        lose_store(grid.host("ann"))
        grid.start("ann")
        await asyncio.sleep(30)
        await grid.host("ann").stop()
        assert await holdings(grid, "ann") == before
        grid.start("ann")
        for name in NAMES[1:4]:
            await grid.host(name).stop()
        await check_files(grid, "ann", stored, files)
        for path, content in files.items():
            assert await grid.get_path("ann", path) == content

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_a_holder_that_lost_its_disk_takes_its_share_back(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES[:4], copies=2)
        await grid.gather()
        files = some_files(world)
        await grid.put("ann", files)
        await grid.cut_power("ben")
        before = await holdings(grid, "ben")
        lose_disk(world, grid.host("ben"))
        grid.start("ben")
        await asyncio.sleep(120)  # others' blocks are fetched in a fifth of the time
        await grid.cut_power("ben")
        assert await holdings(grid, "ben") == before

    simulate(main, seed)


@pytest.mark.full
def test_an_empty_node_fetches_only_its_share_although_it_learns_of_the_others_late(monkeypatch):
    absorb, fetch_into, fetched = Members.absorb, Fetcher.fetch_into, set()

    async def absorb_late(members, sync):
        await asyncio.sleep(10 if sync.records and not members.others() else 0)
        return await absorb(members, sync)

    async def note_fetched(fetcher, store, blocks, **options):
        fetched.update(block for block, _ in blocks)
        return await fetch_into(fetcher, store, blocks, **options)

    async def main(world: World) -> None:
        grid = Grid(world, NAMES[:4], copies=2)
        await grid.gather()
        await grid.put("ann", some_files(world))
        await grid.cut_power("ben")
        share = {block for _, block in await holdings(grid, "ben")}
        lose_disk(world, grid.host("ben"))
        monkeypatch.setattr(Members, "absorb", absorb_late)
        monkeypatch.setattr(Fetcher, "fetch_into", note_fetched)
        grid.start("ben")
        await asyncio.sleep(120)
        assert fetched and fetched <= share

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_a_put_in_a_small_part_of_the_network_is_completed_once_the_rest_is_back(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES[:5])
        await grid.gather()
        files = some_files(world)
        away = ["cat", "dan", "eve"]
        world.network.partition(["ann", "ben"], away)
        if world.rng.random() < 0.5:
            await asyncio.sleep(world.rng.uniform(0, 60))
        stored = await grid.put("ann", files)
        assert [one.error for one in stored.values()] == [None] * len(files)
        assert {one.durable for one in stored.values()} == {2}
        if world.rng.random() < 0.5:
            await grid.cut_power("ann")
            grid.start("ann")
        await asyncio.sleep(world.rng.uniform(0, 60))
        world.network.heal()
        await grid.wait_replicated("ann", within=120)
        for name in ("ann", "ben"):
            await grid.cut_power(name)
        await check_files(grid, world.rng.choice(away), stored, files)

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(6))
def test_the_network_is_cut_in_the_middle_of_a_put(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES[:5])
        await grid.gather()
        files = some_files(world)
        stored: list[Stored] = []

        async def put(client: SimulatedClient) -> None:
            stored.extend(await client.put(files))

        command = grid.command("ann", put)
        await asyncio.sleep(world.rng.uniform(0, 1.5))
        away = world.rng.sample(NAMES[1:5], world.rng.randint(1, 4))
        world.network.partition([name for name in NAMES[:5] if name not in away], away)
        await command.ended()
        assert [one.error for one in stored] == [None] * len(files)
        world.network.heal()
        await grid.wait_replicated("ann", within=120)
        await grid.cut_power("ann")
        await check_files(grid, world.rng.choice(NAMES[1:5]), {one.path: one for one in stored}, files)

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("trouble", ["full", "failing"])
def test_a_lost_store_is_taken_back_although_its_disk_was_in_trouble_meanwhile(trouble: str) -> None:
    """Then a node tells others to choose somebody else for what is new; what it had still belongs to it."""

    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=2)
        grid.change("cat", timing=replace(TIMING, announce=5.0))
        await grid.gather()
        for path, content in some_files(world).items():
            await grid.put("ann", {path: content})
        await asyncio.sleep(30)  # until nobody keeps the pages of earlier catalogs any more
        await grid.cut_power("cat")
        before, cat = await holdings(grid, "cat"), grid.host("cat")
        lose_store(cat)
        size = cat.disk.capacity
        if trouble == "full":
            cat.disk.capacity = size - cat.disk.space()[0] + 230_000
        else:
            cat.disk.faults.fail(Operation.SYNC, "store/segments/*", after=5, count=FOREVER)
        grid.start("cat")
        await asyncio.sleep(400)
        await cat.stop()
        cat.disk.capacity, cat.disk.faults = size, Faults()
        assert not before <= await holdings(grid, "cat"), "the trouble was none"
        grid.start("cat")
        await asyncio.sleep(60)
        await cat.stop()
        assert before <= await holdings(grid, "cat")

    simulate(main, 1)


@pytest.mark.full
def test_who_does_not_answer_may_have_it_still() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=2)
        await grid.gather()
        cap = (await grid.put("ben", {"key": b"at Ben's alone"}, PutOptions(copies=0)))["key"].cap
        assert cap is not None
        grid.host("ben").disk.faults.lag_seconds = 60.0
        assert isinstance(await grid.attempt("cat", lambda client: client.get(cap)), UnreachableError)
        grid.host("ben").disk.faults.lag_seconds = 0.0
        await grid.cut_power("ben")  # with all that its disk has still to do
        grid.start("ben")
        await grid.wait_connected()
        assert await grid.get("cat", cap) == b"at Ben's alone"
        await grid.host("ben").stop()
        lose_store(grid.host("ben"))
        grid.start("ben")
        await grid.wait_connected()
        assert isinstance(await grid.attempt("cat", lambda client: client.get(cap)), NotFoundError)

    simulate(main, 1)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_a_holder_that_was_too_slow_for_a_moment_gets_all_that_was_put_meanwhile(seed: int) -> None:
    """Puts begin at any moment of the time in which it is passed over, and some end after that."""

    async def main(world: World) -> None:
        grid = Grid(world, NAMES[:3], copies=2)
        await grid.gather()
        ann, cat = (grid.host(name).disk.faults for name in ("ann", "cat"))
        ann.lag_seconds, cat.lag_seconds = 1.0, 2 * TIMING.transfer
        await grid.put("ann", {"before": world.rng.randbytes(1_000)})
        cat.lag_seconds = 0.0
        for number in range(8):
            await grid.put("ann", {f"{number}": world.rng.randbytes(1_000)})
        ann.lag_seconds = 0.0
        await asyncio.sleep(5 * TIMING.transfer)
        status = await grid.run("ann", lambda client: client.link.ask(Status()))
        assert status.underreplicated == 0

    simulate(main, seed)
