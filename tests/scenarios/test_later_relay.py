"""A network that was begun behind a router gets a relay later: its members admit it by connecting to it."""

from __future__ import annotations

import pytest

from capsa.testing.world.members import PEER_PORT, Circle
from capsa.testing.world.world import World, simulate

CLEO = f"sim://cleo:{PEER_PORT}"


@pytest.mark.gate
def test_members_behind_routers_admit_a_relay_that_cannot_connect_to_them() -> None:
    async def main(world: World) -> None:
        circle = Circle(world, ["ann"], copies=1)
        circle.change("ann", listen=())
        circle.add(circle.newcomer("ben", circle.invite(), via="ann"))
        circle.change("ben", listen=(), bootstrap=(CLEO,))
        circle.add(circle.newcomer("cleo", circle.invite(), via="ann"))
        circle.change("cleo", relay=4, capacity=0, bootstrap=())
        circle.start("cleo")
        circle.change("ann", bootstrap=(CLEO,), named=(CLEO,))
        circle.start("ann")
        await circle.met("ann", "cleo")
        circle.start("ben")
        await circle.met()
        stored = await circle.put("ann", {"film": b"film" * 5_000})
        assert stored["film"].durable == 2
        await circle.cut_power("ann")
        assert stored["film"].cap is not None
        assert await circle.get("ben", stored["film"].cap) == b"film" * 5_000

    simulate(main, 1)
