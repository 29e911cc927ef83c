"""A holder that slept while a file was removed, and whose home is gone since: it sends nobody copies of it."""

from __future__ import annotations

import asyncio

import pytest

from capsa.testing.world.world import World, simulate
from tests.scenarios.departures import NAMES, REPAIR_AFTER, Members
from tests.scenarios.removals import remove


@pytest.mark.full
@pytest.mark.parametrize("full", [False, True], ids=["roomy", "full"])
def test_what_was_removed_is_not_sent_again_and_again(full: bool) -> None:
    """Also where its disk is too full to store the release."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:4], copies=3)
        await members.grid.gather()
        await members.grid.put("ann", {"film": world.rng.randbytes(60_000)})
        await members.grid.cut_power("dan")
        await members.grid.run("ann", lambda client: remove(client, "film"))
        await asyncio.sleep(30)  # the others are told
        await members.leave("ann")
        if full:
            disk = members.grid.host("dan").disk
            disk.open("films", create=True).write(0, [bytes(40_000_000)])
            free, size = disk.space()
            disk.capacity = (size - free) * 1000 // 995
        members.grid.start("dan")
        await asyncio.sleep(REPAIR_AFTER)
        sent: list[int] = []
        world.network.tap = lambda source, target, data: sent.append(len(data)) if source == "dan" else None
        await asyncio.sleep(20 * REPAIR_AFTER)
        assert max(sent) < 10_000  # blocks leave many at once

    simulate(main, 0)
