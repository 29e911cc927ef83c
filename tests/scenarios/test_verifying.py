"""`verify` and `repair` in simulated networks: what is missing is found and made before the next audit."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.api.copies.verification import CopyReport, verify_copies
from capsa.testing.world.inspection import lose_disk
from capsa.testing.world.members import SHAPE, TIMING, Circle, SimulatedClient
from capsa.testing.world.world import World, simulate

NAMES = ["ann", "ben", "cat", "dan", "eve"]


async def verify(circle: Circle, name: str, *, deep: bool = False, repair: bool = False) -> CopyReport:
    """What `verify` or `repair` finds at a member's home."""

    async def work(client: SimulatedClient) -> CopyReport:
        return await verify_copies(client.files.recorder, deep=deep, repair=repair, shape=SHAPE)

    return await circle.run(name, work)


def some_files(world: World) -> dict[str, bytes]:
    return {f"folder/{number}": world.chance.randbytes(world.chance.choice([10, 5_000, 20_000])) for number in range(6)}


@pytest.mark.full
@pytest.mark.parametrize("seed", range(4))
def test_a_wiped_holder_is_made_up_for_at_once(seed: int) -> None:
    async def main(world: World) -> None:
        circle = Circle(world, NAMES, copies=2)
        await circle.gather()
        await circle.put("ann", some_files(world))
        wiped, asleep = world.chance.sample(NAMES[1:], 2)
        await circle.cut_power(wiped)
        lose_disk(world, circle.host(wiped))
        circle.start(wiped)
        await circle.met()
        await circle.cut_power(asleep)
        found = await verify(circle, "ann", repair=True)
        assert (found.files, found.left, found.lost) == (6, 0, 0)
        assert found.missing == found.repaired > 0
        found = await verify(circle, "ann", deep=True)
        assert (found.missing, found.corrupt) == (0, 0)
        assert {line.name for line in found.away} <= {asleep}

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_a_new_device_verifies_and_repairs_what_the_lost_one_stored(seed: int) -> None:
    """Holders look for missing copies once a day here: `repair` does not wait for that."""

    async def main(world: World) -> None:
        circle = Circle(world, NAMES, copies=3)
        timing = replace(TIMING, repair_after=60.0, confirm=24 * 3600.0)
        for name in NAMES:
            circle.change(name, timing=timing)
        await circle.gather()
        circle.add(circle.another("desk", of="ann", via="ben"))
        circle.change("desk", timing=timing)
        circle.start("desk")
        await circle.met()
        await circle.put("ann", some_files(world))
        blocks = (await verify(circle, "ann")).blocks
        await circle.cut_power("ann")
        found = await verify(circle, "desk")
        assert (found.files, found.blocks, found.missing) == (6, blocks, 0)
        assert [line.name for line in found.away] == ["ann"]

        await asyncio.sleep(600)  # it is lost, and its copies are on the others
        found = await verify(circle, "desk", deep=True)
        assert (found.missing, found.corrupt, found.away) == (0, 0, ())
        await circle.cut_power("ben")
        lose_disk(world, circle.host("ben"))
        circle.start("ben")
        await circle.met("desk", *NAMES[1:])
        found = await verify(circle, "desk", repair=True)
        assert found.missing == found.repaired > 0
        assert found.left == 0

    simulate(main, seed)
