"""Files that are offloaded: the home's disk is freed, and there are never fewer copies than wanted."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import pytest

from capsa.api.copies.verification import CopyReport, verify_copies
from capsa.core.control.copies import Evict, Evicted
from capsa.core.control.status import Status, StatusReply
from capsa.errors import UnreachableError
from capsa.testing.world.inspection import lose_store
from capsa.testing.world.members import SHAPE, Grid, SimulatedClient
from capsa.testing.world.world import Host, World, simulate
from tests.scenarios.offloading import QUICK, Witness, ask, offload, offload_at
from tests.variants import few

NAMES = ["ann", "ben", "cat", "dan", "eve"]


async def status(grid: Grid, name: str = "ann") -> StatusReply:
    return await grid.run(name, lambda client: client.link.ask(Status()))


async def verify(grid: Grid, *, deep: bool = False, repair: bool = False) -> CopyReport:
    async def work(client: SimulatedClient) -> CopyReport:
        return await verify_copies(client.files.recorder, deep=deep, repair=repair, shape=SHAPE)

    return await grid.run("ann", work)


def circle_of(world: World, names: Sequence[str] = NAMES, *, copies: int = 2) -> Grid:
    grid = Grid(world, names, copies=copies)
    for name in names:
        grid.change(name, timing=QUICK)
    return grid


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_an_offloaded_film_lies_on_others_alone_and_is_complete_for_every_command(seed: int) -> None:
    async def main(world: World) -> None:
        grid = circle_of(world)
        await grid.gather()
        film, song = world.rng.randbytes(60_000), world.rng.randbytes(30_000)
        await grid.put("ann", {"film": film, "song": song, "note": b"small"})
        before = (await status(grid)).size_bytes
        film_done, note_done = await offload(grid, "film", "note")
        assert (film_done.size, film_done.error, note_done.stays) == (60_000, None, "small")
        freed = (await status(grid)).size_bytes
        assert before - freed > 60_000

        for _ in range(2):
            assert await grid.get_path("ann", "film") == film
            found = await ask(grid, "film")
            assert (found.durable, found.wanted, found.offline, found.offloaded) == (3, 3, 0, True)
            assert not (await ask(grid, "song")).offloaded
            for report in (await verify(grid), await verify(grid, deep=True), await verify(grid, repair=True)):
                assert (report.missing, report.corrupt, report.lost) == (0, 0, 0)
            [stored] = (await grid.put("ann", {"film": film})).values()
            assert (stored.unchanged, stored.durable, stored.wanted) == (True, 3, 3)
            now = await status(grid)
            assert (now.size_bytes, now.underreplicated, now.damaged) == (freed, 0, 0)
            await grid.host("ann").restart()
            await grid.wait_connected()
            await asyncio.sleep(200)  # audits, mending and refilling had their turns

        [back] = await offload(grid, "film", undo=True)
        assert back.error is None
        assert (await status(grid)).size_bytes == before
        assert not (await ask(grid, "film")).offloaded

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_a_holder_that_is_lost_is_made_up_for_from_the_others(seed: int) -> None:
    async def main(world: World) -> None:
        grid = circle_of(world)
        await grid.gather()
        film = world.rng.randbytes(60_000)
        await grid.put("ann", {"film": film})
        await offload(grid, "film")
        freed = (await status(grid)).size_bytes
        kept = {name: (await status(grid, name)).size_bytes for name in NAMES[1:]}
        lost = max(kept, key=kept.__getitem__)
        await grid.cut_power(lost)
        await asyncio.sleep(120)
        await grid.wait_replicated("ann", within=600)
        found = await ask(grid, "film")
        assert (found.durable, found.wanted, found.offline) == (3, 3, 0)
        assert (await status(grid)).size_bytes == freed
        assert await grid.get_path("ann", "film") == film

    simulate(main, seed)


@pytest.mark.full
def test_nothing_comes_back_with_an_index_that_is_made_anew_or_a_store_that_was_lost() -> None:
    async def main(world: World) -> None:
        grid = circle_of(world)
        await grid.gather()
        film, song = world.rng.randbytes(60_000), world.rng.randbytes(30_000)
        await grid.put("ann", {"film": film, "song": song})
        await offload(grid, "film")
        freed = (await status(grid)).size_bytes
        for lose in (lose_index, lose_store):
            await grid.cut_power("ann")
            lose(grid.host("ann"))
            grid.start("ann")
            await grid.wait_connected()
            await asyncio.sleep(400)
            now = await status(grid)
            assert (now.underreplicated, now.damaged) == (0, 0)
            assert now.size_bytes < freed + 2_000  # a page of the catalog may have come back
            assert (await verify(grid, deep=True)).missing == 0
            assert (await ask(grid, "film")).offloaded
            assert await grid.get_path("ann", "film") == film

    simulate(main, 0)


def lose_index(host: Host) -> None:
    """Take the index from a host that does not run."""
    for name in host.disk.names("store"):
        if name.startswith("index.db"):
            host.disk.remove(f"store/{name}")
    host.disk.sync_folder("store")


@pytest.mark.safety
def test_offload_deletes_nothing_if_too_few_other_nodes_hold_the_file() -> None:
    async def main(world: World) -> None:
        grid = circle_of(world, NAMES[:3])
        await grid.gather()
        await grid.put("ann", {"film": world.rng.randbytes(60_000)})
        before = (await status(grid)).size_bytes
        [refused] = await offload(grid, "film")
        assert isinstance(refused.error, UnreachableError)
        assert refused.error.message == "It needs to be on 3 other nodes, but is on 2, so nothing was deleted here."
        now = await status(grid)
        assert (now.size_bytes, now.underreplicated) == (before, 0)
        found = await ask(grid, "film")
        assert (found.durable, found.wanted, found.offloaded) == (3, 3, False)

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", [0, 3])  # with 3, both look for other copies at the same moments
def test_an_owner_who_is_evicted_elsewhere_loses_no_copy_of_what_is_offloaded(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two nodes want to be rid of the same film as its home: none relies on another that deletes it."""
    witness = Witness(monkeypatch, wanted=3)

    async def main(world: World) -> None:
        grid = circle_of(world, [*NAMES, "fay"])
        await grid.gather()
        film = world.rng.randbytes(60_000)
        await grid.put("ann", {"film": film})
        ann = grid.members["ann"].keys.owner

        async def evict(client: SimulatedClient) -> Evicted:
            return await client.link.ask(Evict((ann,)))

        async def is_left(name: str) -> bool:
            reply = await grid.run(name, lambda client: client.link.ask(Evict()))
            return reply.owners[0].size_bytes > 0

        async with asyncio.timeout(400):
            async with asyncio.TaskGroup() as group:
                offloading = group.create_task(offload(grid, "film"))
                await asyncio.sleep(world.rng.uniform(0, 0.5))
                for name in ("ben", "cat"):
                    group.create_task(grid.run(name, evict))
            [done] = offloading.result()
            while done.error is not None:
                await asyncio.sleep(10)
                [done] = await offload(grid, "film")
            while await is_left("ben") or await is_left("cat"):  # noqa: ASYNC110
                await asyncio.sleep(10)
        await grid.wait_replicated("ann", within=600)
        found = await ask(grid, "film")
        assert (found.durable, found.wanted, found.offloaded) == (3, 3, True)
        assert await grid.get_path("ann", "film") == film

    simulate(main, seed)
    assert witness.given_up


@pytest.mark.safety
@pytest.mark.parametrize("seed", few(range(8), 2))
def test_a_power_failure_during_offload_loses_no_copy(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    Witness(monkeypatch, wanted=3)

    async def main(world: World) -> None:
        grid = circle_of(world)
        await grid.gather()
        film = world.rng.randbytes(60_000)
        await grid.put("ann", {"film": film})
        before = (await status(grid)).size_bytes
        grid.host("ann").fail_power_after(world.rng.randrange(1, 12))
        await grid.attempt("ann", lambda client: offload_at(client, grid, "film"))
        await grid.cut_power("ann")
        await grid.host("ann").restart()
        await grid.wait_connected()
        await asyncio.sleep(300)
        found, now = await ask(grid, "film"), await status(grid)
        assert (found.durable, found.wanted) == (3, 3)
        assert now.size_bytes < before - 60_000 if found.offloaded else now.size_bytes == before
        assert (await verify(grid, deep=True)).missing == 0
        [done] = await offload(grid, "film")
        assert done.error is None
        assert (await status(grid)).size_bytes < before - 60_000
        assert await grid.get_path("ann", "film") == film

    simulate(main, seed)
