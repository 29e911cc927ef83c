"""An owner chooses more copies: what is stored gets them, whichever computer is off or lost meanwhile."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.client.members import publish
from capsa.core.members.statements import choose_copies
from capsa.testing.world.inspection import copies, lose_disk
from capsa.testing.world.members import TIMING, Circle
from capsa.testing.world.world import simulate
from tests.scenarios.sample_files import some_files

pytestmark = pytest.mark.gate
REPAIR_AFTER = 120.0
HOLDERS = ["ben", "cat", "dan", "eve"]


async def stored_once(world):
    circle = Circle(world, ["ann", *HOLDERS], copies=1)
    for name in circle.members:
        circle.change(name, timing=replace(TIMING, repair_after=REPAIR_AFTER))
    await circle.gather()
    await circle.put("ann", files := some_files(world))
    return circle, files


def choice(circle, number):
    signed = choose_copies(circle.members["ann"].keys.signing, circle.network, number, created=number)
    return lambda client: publish(client.link, [signed])


async def least_copies(circle, names=HOLDERS):
    for name in names:
        await circle.host(name).stop()
    return min((await copies(circle, names)).values())


@pytest.mark.full
@pytest.mark.parametrize("after", [0.0, 0.001, 0.01, 0.05, 0.2, 1.0])
def test_the_copies_are_made_although_the_power_fails_meanwhile(after):
    async def main(world):
        circle, files = await stored_once(world)
        await circle.run("ben", choice(circle, 3))  # as from another computer of hers
        await asyncio.sleep(after)
        await circle.cut_power("ann")
        circle.start("ann")
        await circle.met()
        await asyncio.sleep(10 * TIMING.tick)
        await circle.completed("ann", within=600)
        again = await circle.put("ann", files)
        assert {(one.unchanged, one.durable, one.wanted) for one in again.values()} == {(True, 4, 4)}
        assert await least_copies(circle) == 3

    simulate(main, 1)


@pytest.mark.full
def test_holders_keep_up_the_new_number_without_the_owner():
    async def main(world):
        circle, _ = await stored_once(world)
        await circle.run("ann", choice(circle, 2))
        await circle.completed("ann", within=600)
        for name in ("ann", "ben"):
            await circle.cut_power(name)
            lose_disk(world, circle.host(name))
        await asyncio.sleep(10 * REPAIR_AFTER)
        assert await least_copies(circle, HOLDERS[1:]) == 3, "one stands in for the home's"

    simulate(main, 2)
