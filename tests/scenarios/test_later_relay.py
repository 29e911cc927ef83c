"""A network that was begun behind a router gets a relay later: its members admit it by connecting to it."""

from __future__ import annotations

import pytest

from capsa.testing.world.members import PEER_PORT, Grid
from capsa.testing.world.world import World, simulate

CLEO = f"sim://cleo:{PEER_PORT}"


@pytest.mark.gate
def test_members_behind_routers_admit_a_relay_that_cannot_connect_to_them() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=1)
        grid.change("ann", listen=())
        grid.add(grid.newcomer("ben", grid.invite(), via="ann"))
        grid.change("ben", listen=(), bootstrap=(CLEO,))
        grid.add(grid.newcomer("cleo", grid.invite(), via="ann"))
        grid.change("cleo", relay=4, capacity=0, bootstrap=())
        grid.start("cleo")
        grid.change("ann", bootstrap=(CLEO,), named=(CLEO,))
        grid.start("ann")
        await grid.wait_connected("ann", "cleo")
        grid.start("ben")
        await grid.wait_connected()
        stored = await grid.put("ann", {"film": b"film" * 5_000})
        assert stored["film"].durable == 2
        await grid.cut_power("ann")
        assert stored["film"].cap is not None
        assert await grid.get("ben", stored["film"].cap) == b"film" * 5_000

    simulate(main, 1)
