"""Claims that are released, as a thief of a device might do, and still retained: their lost copies are made again."""

from __future__ import annotations

import asyncio

import pytest

from capsa.testing.world.world import World, simulate
from tests.scenarios.departures import NAMES, REPAIR_AFTER, Members
from tests.scenarios.retention import held, put_and_release


@pytest.mark.full
@pytest.mark.parametrize("leaving", ["a holder", "the home"])
def test_what_is_released_but_retained_is_copied_again(leaving: str) -> None:
    async def main(world: World) -> None:
        members = Members(world, NAMES[:5], copies=2)
        await members.grid.gather()
        film = await put_and_release(members)
        holder = max(NAMES[1:5], key=lambda name: len(held(members, name) & film))
        await members.leave("ann" if leaving == "the home" else holder)
        assert min(members.counts().values()) == 2
        await members.repaired()

        sent: list[int] = []
        world.network.tap = lambda source, target, data: sent.append(len(data))
        await asyncio.sleep(20 * REPAIR_AFTER)
        assert max(sent) < 10_000  # nothing is sent again

    simulate(main, 0)
