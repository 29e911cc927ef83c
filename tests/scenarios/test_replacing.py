"""A claim that another took the place of is let go of when that one has its copies, however long it takes."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.client.scan.jobs import PutOptions
from capsa.core.claims import ReleaseNote
from capsa.core.ids import ClaimId
from capsa.node.state.tables import State
from capsa.testing.world.members import TIMING, Grid
from capsa.testing.world.world import Host, World, simulate
from tests.scenarios.removals import claim_of, claims_at, remove

pytestmark = pytest.mark.full

NAMES = ["ann", "ben", "cat"]
DATA = bytes(range(256)) * 20


async def released_at(grid: Grid, name: str, other: str) -> set[ClaimId]:
    """The claims of which `name`, whose node does not run, has releases that it still has to hand to `other`."""
    found: set[ClaimId] = set()

    async def look(host: Host) -> None:
        state = State.open(host.disk)
        for _, signed in state.claims.queued_releases(grid.members[other].device.node):
            found.update(ReleaseNote.parse(signed, grid.network).claims)
        state.close()

    grid.host(name).start(look)
    await grid.host(name).ended()
    return found


def test_an_old_claim_stays_as_long_as_the_new_one_is_short() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES, copies=1)
        grid.change("ann", timing=replace(TIMING, pending=60.0))
        await grid.gather()
        await grid.put("ann", {"sea": DATA})
        old = await claim_of(grid, "ann", "sea")
        for name in ("ben", "cat"):
            await grid.cut_power(name)
        await asyncio.sleep(60)
        more = (await grid.put("ann", {"sea": DATA}, PutOptions(copies=2)))["sea"]
        assert (more.error, more.durable, more.wanted) == (None, 1, 3)
        new = await claim_of(grid, "ann", "sea")
        await asyncio.sleep(100)
        await grid.put("ann", {"song": b"la"})
        await grid.cut_power("ann")
        assert old not in await released_at(grid, "ann", "ben"), "nobody else has the new claim"
        grid.start()
        await grid.wait_connected()
        await asyncio.sleep(30)
        await grid.put("ann", {"tune": b"la la"})
        await asyncio.sleep(10)
        for name in NAMES:
            await grid.cut_power(name)
            assert new in await claims_at(grid, name)
        grid.start()
        await grid.wait_connected()
        removed = await grid.run("ann", lambda client: remove(client, "sea"))
        assert removed.error is None
        await asyncio.sleep(10)
        for name in NAMES:  # where it is, while nothing else keeps the blocks
            await grid.cut_power(name)
            assert old not in await claims_at(grid, name)

    simulate(main, 1)
