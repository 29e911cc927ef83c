"""The same measurements on real nodes in the simulated world (`capsa.testing.world`): all of capsa, virtual time."""

from __future__ import annotations

import asyncio
import statistics
from collections.abc import Callable, Mapping

from benchmarks.scale.measuring import CUT_OFF, CUT_S, QUIET_S, Row
from capsa.core.control.status import Peers
from capsa.node.settings import Timing
from capsa.testing.world.members import BRISK, Grid, SimulatedClient
from capsa.testing.world.world import World, simulate

_POLL_S = 0.25
_PATIENCE_S = 600.0

States = Mapping[bytes, str]
"""The state of each other node, as one node lists them."""


def measure(nodes: int, seed: int = 1) -> Row:
    """Run so many real nodes; probes do not get lost, and sessions are not counted."""
    return simulate(lambda world: _measure(world, nodes), seed)


async def _measure(world: World, nodes: int) -> Row:
    names = [f"n{number}" for number in range(nodes)]
    grid = Grid(world, names, timing=BRISK)
    for name in names:
        grid.change(name, timing=Timing())
    sent = [0, 0]

    def tap(source: str, target: str, data: bytes) -> None:
        if "command" not in source and "command" not in target:
            sent[0] += 1
            sent[1] += len(data)

    world.network.tap = tap
    await grid.gather()
    await asyncio.sleep(30)
    sent[:] = [0, 0]
    await asyncio.sleep(QUIET_S)
    messages, size = (count / nodes / QUIET_S for count in sent)

    joined = await _join(grid, "late", names)
    names.append("late")
    await asyncio.sleep(30)
    victim = names.pop(nodes // 2)
    grid.host(victim).power_off()
    node = bytes(grid.members[victim].device.node)
    died = await _until(grid, names, lambda states: states[node] == "gone")

    behind = names[:CUT_OFF]
    rest = [name for name in names if name not in behind]
    world.network.partition([*behind, "later"], rest)
    await _join(grid, "later", behind, via=behind[0])
    await asyncio.sleep(CUT_S)
    world.network.heal()
    new = bytes(grid.members["later"].device.node)
    here = {bytes(grid.members[name].device.node) for name in names}
    known, alive = await asyncio.gather(
        _until(grid, names, lambda states: new in states),
        _until(grid, names, lambda states: all(states.get(one, "alive") == "alive" for one in here)),
    )
    return Row(nodes, joined, died, (known[1], alive[1]), messages, size, 0.0, 0.0, 0)


async def _join(grid: Grid, name: str, seen_by: list[str], *, via: str = "n0") -> tuple[float, float]:
    new = grid.newcomer(name, grid.invite(), via=via)
    grid.add(new)
    grid.change(name, timing=Timing())
    grid.start(name)
    return await _until(grid, seen_by, lambda states: bytes(new.device.node) in states)


async def _until(grid: Grid, names: list[str], holds: Callable[[States], bool]) -> tuple[float, float]:
    """Return after how long half of these nodes, and all, say so."""
    loop = asyncio.get_running_loop()
    begun = loop.time()

    async def see(client: SimulatedClient) -> float:
        async with asyncio.timeout(_PATIENCE_S):
            while True:
                told = await client.link.ask(Peers())
                if holds({line.node: line.state for line in told.nodes}):
                    return loop.time() - begun
                await asyncio.sleep(_POLL_S)

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(grid.run(name, see)) for name in names]
    times = [task.result() for task in tasks]
    return statistics.median(times), max(times)
