"""A home that is restored from a backup cares for what it stored after that backup."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.core.control.status import Status, StatusReply
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.inspection import copies, copy_disk, holdings
from capsa.testing.world.members import Circle
from capsa.testing.world.world import World, simulate
from tests.scenarios.offloading import QUICK, ask, offload
from tests.scenarios.removals import remove

NAMES = ["ann", "ben", "cat"]


async def begin(world: World, *paths: str) -> tuple[Circle, SimDisk]:
    """A network, and a backup of Ann's home with these files, and with Ben's: an empty home refills in any case."""
    circle = Circle(world, NAMES, copies=1)
    for name in NAMES:
        circle.change(name, timing=QUICK)
    await circle.gather()
    await circle.put("ben", {"song": world.chance.randbytes(9_000)})
    await circle.put("ann", {path: world.chance.randbytes(9_000) for path in paths})
    await circle.completed("ben", within=10)
    await asyncio.sleep(5)  # the first refill ends
    await circle.host("ann").stop()
    backup = copy_disk(world, circle.host("ann").disk)
    assert await holdings(circle, "ann", "ben")
    circle.start("ann")
    await circle.met()
    return circle, backup


async def restore(circle: Circle, backup: SimDisk, seconds: float) -> None:
    """Run Ann's node from the backup for a while; no copies are missing then, by its count."""
    await circle.host("ann").stop()
    circle.host("ann").disk = backup
    circle.start("ann")
    await asyncio.sleep(seconds)
    assert not (await circle.run("ann", lambda client: client.link.ask(Status(), StatusReply))).underreplicated


async def stop(circle: Circle) -> None:
    for name in NAMES:
        await circle.host(name).stop()


@pytest.mark.gate
def test_copies_of_what_was_stored_after_the_backup_are_made_again() -> None:
    async def main(world: World) -> None:
        circle, backup = await begin(world)
        await circle.put("ann", {"film": world.chance.randbytes(9_000)})
        await restore(circle, backup, 2 * QUICK.mend)
        await circle.host("cat").stop()
        await asyncio.sleep(2 * QUICK.repair_after)
        await stop(circle)
        assert await holdings(circle, "cat")
        assert {*(await copies(circle, ["ann", "ben"])).values()} == {2}

    simulate(main, 0)


@pytest.mark.full
def test_what_was_removed_or_offloaded_after_the_backup_is_not_fetched() -> None:
    async def main(world: World) -> None:
        circle, backup = await begin(world)
        await circle.put("ann", {path: world.chance.randbytes(9_000) for path in ("kept", "removed", "offloaded")})
        await circle.run("ann", lambda client: remove(client, "removed"))
        await offload(circle, "offloaded")
        await asyncio.sleep(10)
        await circle.host("ann").stop()
        before = await holdings(circle, "ann")
        await restore(circle, backup, 2 * QUICK.mend)
        assert [(await ask(circle, path)).offloaded for path in ("kept", "offloaded")] == [False, True]
        await stop(circle)
        assert await holdings(circle, "ann") == before

    simulate(main, 0)


@pytest.mark.full
def test_what_the_backup_has_and_was_removed_since_is_counted_no_more() -> None:
    async def main(world: World) -> None:
        circle, backup = await begin(world, "kept", "removed")
        await circle.run("ann", lambda client: remove(client, "removed"))
        await asyncio.sleep(10)
        await restore(circle, backup, 600)
        await stop(circle)

    simulate(main, 0)


@pytest.mark.full
def test_a_member_that_does_not_answer_is_not_taken_for_a_holder() -> None:
    async def main(world: World) -> None:
        circle, backup = await begin(world)
        await circle.host("ben").stop()
        await asyncio.sleep(200)
        await circle.put("ann", {"film": world.chance.randbytes(9_000)})
        circle.change("ann", timing=replace(QUICK, mend=60.0))
        await circle.host("ann").stop()
        circle.host("ann").disk = backup
        circle.start("ann")
        await asyncio.sleep(90)
        assert not (await ask(circle, "film")).offloaded
        for name in ("ann", "cat"):
            await circle.host(name).stop()

    simulate(main, 0)
