"""More nodes than ping each other: they probe, hand news to a few, and close idle sessions. All else is as usual."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.client.members import publish
from capsa.core.control.status import Peers
from capsa.core.members.statements import revoke
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.sources import START
from capsa.testing.world.world import World, simulate
from tests.scenarios.departures import QUICK

pytestmark = pytest.mark.full

NAMES = [f"n{number}" for number in range(42)]


async def agree(grid: Grid, names: list[str]) -> None:
    """Wait until each of these nodes counts all of them as alive, and nobody else."""
    here = {bytes(grid.members[name].device.node) for name in names}

    async def see(client: SimulatedClient) -> None:
        while True:
            reply = await client.link.ask(Peers())
            if {line.node for line in reply.nodes if line.state == "alive"} == here:
                return
            await asyncio.sleep(2)

    async with asyncio.timeout(120), asyncio.TaskGroup() as group:
        for name in names:
            group.create_task(grid.run(name, see))


def test_forty_nodes_store_files_and_agree_on_a_revocation() -> None:
    async def main(world: World) -> None:
        grid, here = Grid(world, NAMES, copies=2), list(NAMES)
        for name in NAMES:
            grid.change(name, timing=replace(QUICK, tick=1.0))
        grid.start()
        await agree(grid, here)
        await asyncio.sleep(30)  # idle sessions end

        files = {f"folder/{number}": world.rng.randbytes(size) for number, size in enumerate([10, 600, 9_000])}
        stored = await grid.put("n7", files)
        assert {(one.error, one.durable) for one in stored.values()} == {(None, 3)}

        founder, out = grid.members["n0"].keys.signing, grid.members["n9"].keys.owner
        statement = revoke(founder, grid.network, subject=out, created=int(START))
        await grid.run("n0", lambda client: publish(client.link, [statement]))
        here.remove("n9")
        await agree(grid, here)

    simulate(main, 1)
