"""Each lie by itself, told to a small grid: it costs time and room, never a byte, and nothing once it is over."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterable

import pytest

from capsa.core.control.status import Status
from capsa.net.rpc import HANDLERS_MAX, REQUESTS_MAX
from capsa.testing.world.loop import VirtualLoop
from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.lying.node import lying
from capsa.testing.world.members import Grid
from capsa.testing.world.world import World, simulate

pytestmark = pytest.mark.full


class Deceived:
    """A grid in which eve lies, fay has no room, and ann puts two files that ben, too, is to keep."""

    def __init__(self, world: World, lies: Iterable[Lie]) -> None:
        self.told: Counter[Lie] = Counter()
        self.lies = set(lies)
        self.grid = Grid(world, ["ann", "ben", "eve", "fay"], bare=["fay"], copies=2)
        eve = lying(self.grid.members["eve"], self.lies, world.rng, lambda lie: self.told.update([lie]))
        self.grid.members["eve"] = eve
        self._files = {f"key {size}": world.rng.randbytes(size) for size in (100, 20_000)}

    async def live(self) -> None:
        """Ann puts and is gone, and fay reads: what she gets is right, whatever eve says."""
        grid = self.grid
        await grid.gather()
        stored = await grid.put("ann", self._files)
        await asyncio.sleep(15)
        await grid.cut_power("ann")
        for path, content in self._files.items():
            cap = stored[path].cap
            assert cap is not None
            assert await grid.get("fay", cap) == content

    async def heal(self) -> None:
        """Eve lies no more and ann is back: all copies are made, of what was put before and of what is put now."""
        self.lies.clear()
        self.grid.start("ann")
        await self.grid.wait_connected()
        await self.grid.wait_replicated("ann", within=120)
        stored = await self.grid.put("ann", {"later": b"later"})
        assert stored["later"].durable == 3


@pytest.mark.parametrize("lie", Lie)
def test_one_lie_costs_no_byte_and_leaves_nothing_behind(lie: Lie) -> None:
    async def main(world: World) -> None:
        deceived = Deceived(world, [lie])
        await deceived.live()
        assert set(deceived.told) == {lie}
        await deceived.heal()

    simulate(main, seed=1)


def test_liars_lie_alike_in_runs_of_one_seed() -> None:
    async def main(world: World) -> tuple[Counter[Lie], str]:
        deceived = Deceived(world, Lie)
        await deceived.live()
        await world.stop()
        return deceived.told, world.trace.digest

    first, again, other = (simulate(main, seed) for seed in (7, 7, 8))
    assert first == again != other


def test_a_fork_is_told_of_by_all_who_heard_of_it() -> None:
    async def main(world: World) -> None:
        deceived = Deceived(world, [Lie.FORKED_HEAD])
        await deceived.live()
        for name in ("ben", "fay"):
            status = await deceived.grid.run(name, lambda client: client.link.ask(Status()))
            assert status.forks == 1

    simulate(main, seed=1)


def test_what_is_under_way_has_a_bound_and_comes_to_an_end() -> None:
    async def main(world: World) -> None:
        deceived = Deceived(world, [])
        await deceived.grid.gather()
        await asyncio.sleep(10)
        loop = asyncio.get_running_loop()
        assert isinstance(loop, VirtualLoop)
        before, most = len(loop.tasks()), 3 * (REQUESTS_MAX + HANDLERS_MAX)  # her requests, and theirs at work
        deceived.lies.update((Lie.FLOOD, Lie.OVERSIZED, Lie.SLOW_DRIP))
        for _ in range(120):
            await asyncio.sleep(1)
            assert len(loop.tasks()) < before + most
        assert set(deceived.told) == deceived.lies
        deceived.lies.clear()
        await asyncio.sleep(60)
        assert len(loop.tasks()) <= before + len(deceived.grid.members)

    simulate(main, seed=1)
