"""A put that was cut short between its last claim and the catalog: a repeat sends nothing twice, under a new claim."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from capsa.errors import CapsaError, LostConnectionError
from capsa.testing.world.inspection import copies
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate

pytestmark = pytest.mark.full


@pytest.mark.parametrize("size", [100, 5_000, 1_100_000], ids=["inline", "one part", "two parts"])
def test_a_repeat_sends_nothing_twice(size: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"], copies=0)
        await grid.gather()
        content = world.rng.randbytes(size)

        async def put_and_die(client: SimulatedClient) -> None:
            async def die(versions: Sequence[object]) -> dict[str, CapsaError]:
                raise LostConnectionError("Killed before the version was recorded.")

            client.files.catalog.add = die  # type: ignore[method-assign, assignment]
            await client.put({"key": content})

        assert isinstance(await grid.attempt("ann", put_and_die), LostConnectionError)
        stored = await grid.put("ann", {"key": content})
        assert (stored["key"].new_bytes, stored["key"].unchanged) == (0, False)
        assert await grid.get_path("ann", "key") == content
        await grid.cut_power("ann")
        claims = {claim for claim, _ in await copies(grid, ["ann"])}
        assert len(claims) == 3, "the file's, that of the first try, and the catalog page's"

    simulate(main, 1)
