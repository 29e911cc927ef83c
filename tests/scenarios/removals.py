"""Remove files, and look at their versions and claims."""

from __future__ import annotations

from capsa.client.commit.removal import Removed
from capsa.core.catalog.view import PathView
from capsa.core.ids import ClaimId
from capsa.testing.world.inspection import holdings
from capsa.testing.world.members import Grid, SimulatedClient


async def remove(client: SimulatedClient, *paths: str) -> Removed:
    """Remove keys; what became of the last."""
    outcomes = [removed async for removed in client.files.remover.remove(paths)]
    return outcomes[-1]


async def view_of(grid: Grid, name: str, path: str) -> PathView:
    async def work(client: SimulatedClient) -> PathView:
        return await (await client.files.catalog.contents()).look_up(path)

    return await grid.run(name, work)


async def claim_of(grid: Grid, name: str, path: str) -> ClaimId:
    current = (await view_of(grid, name, path)).current
    assert current is not None
    return current.claim


async def claims_at(grid: Grid, name: str) -> set[ClaimId]:
    """The claims of Ann's that keep blocks on a disk whose node does not run."""
    return {claim for claim, _ in await holdings(grid, name)}
