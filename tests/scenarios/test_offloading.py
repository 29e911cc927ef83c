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
from capsa.testing.world.members import SHAPE, Circle, SimulatedClient
from capsa.testing.world.world import Host, World, simulate
from tests.scenarios.offloading import QUICK, Witness, ask, offload, offload_at

NAMES = ["ann", "ben", "cat", "dan", "eve"]


async def status(circle: Circle, name: str = "ann") -> StatusReply:
    return await circle.run(name, lambda client: client.link.ask(Status(), StatusReply))


async def verify(circle: Circle, *, deep: bool = False, repair: bool = False) -> CopyReport:
    async def work(client: SimulatedClient) -> CopyReport:
        return await verify_copies(client.files.recorder, deep=deep, repair=repair, shape=SHAPE)

    return await circle.run("ann", work)


def circle_of(world: World, names: Sequence[str] = NAMES, *, copies: int = 2) -> Circle:
    circle = Circle(world, names, copies=copies)
    for name in names:
        circle.change(name, timing=QUICK)
    return circle


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_an_offloaded_film_lies_on_others_alone_and_is_complete_for_every_command(seed: int) -> None:
    async def main(world: World) -> None:
        circle = circle_of(world)
        await circle.gather()
        film, song = world.chance.randbytes(60_000), world.chance.randbytes(30_000)
        await circle.put("ann", {"film": film, "song": song, "note": b"small"})
        before = (await status(circle)).size_bytes
        film_done, note_done = await offload(circle, "film", "note")
        assert (film_done.size, film_done.error, note_done.stays) == (60_000, None, "small")
        freed = (await status(circle)).size_bytes
        assert before - freed > 60_000

        for _ in range(2):
            assert await circle.get_path("ann", "film") == film
            found = await ask(circle, "film")
            assert (found.durable, found.wanted, found.offline, found.offloaded) == (3, 3, 0, True)
            assert not (await ask(circle, "song")).offloaded
            for report in (await verify(circle), await verify(circle, deep=True), await verify(circle, repair=True)):
                assert (report.missing, report.corrupt, report.lost) == (0, 0, 0)
            [stored] = (await circle.put("ann", {"film": film})).values()
            assert (stored.unchanged, stored.durable, stored.wanted) == (True, 3, 3)
            now = await status(circle)
            assert (now.size_bytes, now.underreplicated, now.damaged) == (freed, 0, 0)
            await circle.host("ann").restart()
            await circle.met()
            await asyncio.sleep(200)  # audits, mending and refilling had their turns

        [back] = await offload(circle, "film", undo=True)
        assert back.error is None
        assert (await status(circle)).size_bytes == before
        assert not (await ask(circle, "film")).offloaded

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_a_holder_that_is_lost_is_made_up_for_from_the_others(seed: int) -> None:
    async def main(world: World) -> None:
        circle = circle_of(world)
        await circle.gather()
        film = world.chance.randbytes(60_000)
        await circle.put("ann", {"film": film})
        await offload(circle, "film")
        freed = (await status(circle)).size_bytes
        kept = {name: (await status(circle, name)).size_bytes for name in NAMES[1:]}
        lost = max(kept, key=kept.__getitem__)
        await circle.cut_power(lost)
        await asyncio.sleep(120)
        await circle.completed("ann", within=600)
        found = await ask(circle, "film")
        assert (found.durable, found.wanted, found.offline) == (3, 3, 0)
        assert (await status(circle)).size_bytes == freed
        assert await circle.get_path("ann", "film") == film

    simulate(main, seed)


@pytest.mark.full
def test_nothing_comes_back_with_an_index_that_is_made_anew_or_a_store_that_was_lost() -> None:
    async def main(world: World) -> None:
        circle = circle_of(world)
        await circle.gather()
        film, song = world.chance.randbytes(60_000), world.chance.randbytes(30_000)
        await circle.put("ann", {"film": film, "song": song})
        await offload(circle, "film")
        freed = (await status(circle)).size_bytes
        for lose in (lose_index, lose_store):
            await circle.cut_power("ann")
            lose(circle.host("ann"))
            circle.start("ann")
            await circle.met()
            await asyncio.sleep(400)
            now = await status(circle)
            assert (now.underreplicated, now.damaged) == (0, 0)
            assert now.size_bytes < freed + 2_000  # a page of the catalog may have come back
            assert (await verify(circle, deep=True)).missing == 0
            assert (await ask(circle, "film")).offloaded
            assert await circle.get_path("ann", "film") == film

    simulate(main, 0)


def lose_index(host: Host) -> None:
    """Take the index from a host that does not run."""
    for name in host.disk.names("store"):
        if name.startswith("index.db"):
            host.disk.remove(f"store/{name}")
    host.disk.sync_folder("store")


@pytest.mark.full
def test_with_too_few_other_nodes_nothing_is_deleted() -> None:
    async def main(world: World) -> None:
        circle = circle_of(world, NAMES[:3])
        await circle.gather()
        await circle.put("ann", {"film": world.chance.randbytes(60_000)})
        before = (await status(circle)).size_bytes
        [refused] = await offload(circle, "film")
        assert isinstance(refused.error, UnreachableError)
        assert refused.error.message == "It needs to be on 3 other nodes, but is on 2, so nothing was deleted here."
        now = await status(circle)
        assert (now.size_bytes, now.underreplicated) == (before, 0)
        found = await ask(circle, "film")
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
        circle = circle_of(world, [*NAMES, "fay"])
        await circle.gather()
        film = world.chance.randbytes(60_000)
        await circle.put("ann", {"film": film})
        ann = circle.members["ann"].keys.owner

        async def evict(client: SimulatedClient) -> Evicted:
            return await client.link.ask(Evict((ann,)), Evicted)

        async def is_left(name: str) -> bool:
            reply = await circle.run(name, lambda client: client.link.ask(Evict(), Evicted))
            return reply.owners[0].size_bytes > 0

        async with asyncio.timeout(400):
            async with asyncio.TaskGroup() as group:
                offloading = group.create_task(offload(circle, "film"))
                await asyncio.sleep(world.chance.uniform(0, 0.5))
                for name in ("ben", "cat"):
                    group.create_task(circle.run(name, evict))
            [done] = offloading.result()
            while done.error is not None:
                await asyncio.sleep(10)
                [done] = await offload(circle, "film")
            while await is_left("ben") or await is_left("cat"):  # noqa: ASYNC110
                await asyncio.sleep(10)
        await circle.completed("ann", within=600)
        found = await ask(circle, "film")
        assert (found.durable, found.wanted, found.offloaded) == (3, 3, True)
        assert await circle.get_path("ann", "film") == film

    simulate(main, seed)
    assert witness.given_up


@pytest.mark.full
@pytest.mark.parametrize("seed", range(8))
def test_a_home_that_dies_while_it_offloads_loses_nothing_and_ends_it_later(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    Witness(monkeypatch, wanted=3)

    async def main(world: World) -> None:
        circle = circle_of(world)
        await circle.gather()
        film = world.chance.randbytes(60_000)
        await circle.put("ann", {"film": film})
        before = (await status(circle)).size_bytes
        circle.host("ann").fail_power_after(world.chance.randrange(1, 12))
        await circle.attempt("ann", lambda client: offload_at(client, circle, "film"))
        await circle.cut_power("ann")
        await circle.host("ann").restart()
        await circle.met()
        await asyncio.sleep(300)
        found, now = await ask(circle, "film"), await status(circle)
        assert (found.durable, found.wanted) == (3, 3)
        assert now.size_bytes < before - 60_000 if found.offloaded else now.size_bytes == before
        assert (await verify(circle, deep=True)).missing == 0
        [done] = await offload(circle, "film")
        assert done.error is None
        assert (await status(circle)).size_bytes < before - 60_000
        assert await circle.get_path("ann", "film") == film

    simulate(main, seed)
