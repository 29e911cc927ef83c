"""The CPU seconds of a simulated hour in which three nodes have nothing to do: `python -m benchmarks.idle`."""

from __future__ import annotations

import asyncio
import time

from capsa.node.settings import Timing
from capsa.testing.world.members import TIMING, Grid
from capsa.testing.world.world import World, simulate

_HOUR_SECONDS = 3600
_SETTLING_SECONDS = 30


def time_idle_hour(timing: Timing) -> float:
    """Return the CPU seconds of an hour that follows one put."""

    async def main(world: World) -> float:
        grid = Grid(world, ["ann", "ben", "cat"], copies=2, timing=timing)
        await grid.gather()
        await grid.put("ann", {"note": b"text"})
        await asyncio.sleep(_SETTLING_SECONDS)
        began = time.process_time()
        await asyncio.sleep(_HOUR_SECONDS)
        return time.process_time() - began

    return simulate(main, 1)


if __name__ == "__main__":
    print(f"with the timing of the simulation: {time_idle_hour(TIMING):.1f} CPU seconds")
    print(f"with the timing of a real node: {time_idle_hour(Timing()):.1f} CPU seconds")
