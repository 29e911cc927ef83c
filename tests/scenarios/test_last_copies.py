"""Nodes that sleep at night: what only one of them has while the others are away is copied before it leaves."""

from __future__ import annotations

import asyncio

import pytest

from capsa.testing.world.world import World, simulate
from tests.scenarios.departures import Members

DAY = 600.0
EVENING = 0.6 * DAY


@pytest.mark.full
@pytest.mark.parametrize(("sleeper", "gone"), [("ann", "ben"), ("ben", "ann")])
def test_the_last_copy_is_not_left_to_a_node_that_sleeps_at_night(sleeper: str, gone: str) -> None:
    """Be it the home's, or a holder's while the home is away. Ten minutes are a day here, `repair_after` half a day."""

    async def main(world: World) -> None:
        members = Members(world, ["ann", "ben", "dan"], copies=1, repair_after=DAY / 2)
        await members.grid.gather()
        await members.put("ann")
        dan, host = members.grid.host("dan"), members.grid.host(sleeper)

        def lacking() -> int:
            return len(members.promises.blocks - members.disk_records.records(dan))

        for _ in range(4):
            await asyncio.sleep(EVENING)
            await host.stop()
            await asyncio.sleep(DAY - EVENING)
            members.grid.start(sleeper)
        await asyncio.sleep(DAY / 5)
        assert lacking()
        await members.leave(gone)
        await asyncio.sleep(DAY / 10)
        assert not lacking()

    simulate(main, 0)
