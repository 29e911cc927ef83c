"""The member that admits a newcomer disappears before it has answered."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.gossip.sync import Learned
from capsa.core.messages import Admit, Admitted
from capsa.net.identity import Peer
from capsa.node.members.admission import Admissions
from capsa.testing.world.members import PEER_PORT, Grid
from capsa.testing.world.world import World, simulate


@pytest.mark.full
@pytest.mark.parametrize("comes_back", [True, False])
def test_newcomer_learns_that_it_was_admitted(comes_back: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """It hears so from the same member if that comes back, else from another whose address it is given."""
    admit = Admissions.admit

    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=1)
        await grid.gather()
        vanished = asyncio.Event()

        async def admit_and_vanish(self: Admissions, peer: Peer, message: Admit) -> tuple[Admitted, Learned]:
            answer = await admit(self, peer, message)
            if not vanished.is_set():
                vanished.set()
                grid.host("ben").power_off()
            return answer

        monkeypatch.setattr(Admissions, "admit", admit_and_vanish)
        grid.add(grid.newcomer("dan", grid.invite(), via="ben"))
        grid.start("dan")
        await vanished.wait()
        await grid.host("ben").ended()
        if comes_back:
            grid.start("ben")
            await grid.wait_connected()
            return
        await grid.host("dan").stop()
        grid.change("dan", bootstrap=(f"sim://ben:{PEER_PORT}", f"sim://cat:{PEER_PORT}"))
        grid.start("dan")
        await grid.wait_connected("ann", "cat", "dan")

    simulate(main, 1)
