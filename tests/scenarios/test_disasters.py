"""Much goes wrong at once, or for long: no copy is lost that could be kept, and no more are made than wanted."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.testing.world.faults import FOREVER, Operation
from capsa.testing.world.world import World, simulate
from tests.scenarios.departures import NAMES, QUICK, REPAIR_AFTER, Members
from tests.scenarios.removals import remove
from tests.variants import few


@pytest.mark.safety
@pytest.mark.parametrize("gone", few(["ann", "eve"]))
def test_lost_copies_are_replaced_after_a_third_of_the_nodes_fail_at_once(gone: str) -> None:
    """When they vanish, copies of a node that left before are due: that waits, since it might be us who are cut off."""
    repair_after = 600.0
    cut_off = repair_after / 12

    async def main(world: World) -> None:
        members = Members(world, NAMES, copies=4, repair_after=repair_after)
        await members.grid.gather()
        await members.put("ann", files=2)
        await members.leave(gone)
        await asyncio.sleep(repair_after - cut_off / 2)
        before = members.counts()
        for name in ("fay", "gus", "hal"):
            members.grid.host(name).power_off()
        await asyncio.sleep(0.9 * cut_off)
        assert members.counts() == before
        for name in ("fay", "gus", "hal"):
            await members.leave(name)
        await members.repaired()
        assert max(members.counts().values()) <= members.copies + 2

    simulate(main, 0)


@pytest.mark.full
def test_a_put_in_the_evening_gets_its_copies_as_soon_as_another_node_comes() -> None:
    """Half of the machines were switched off together: this node may be cut off, but nobody else has the new file."""

    async def main(world: World) -> None:
        members = Members(world, NAMES, copies=4, repair_after=12 * 3600.0)
        grid = members.grid
        await grid.gather()
        for name in NAMES[4:]:
            grid.host(name).power_off()
        await asyncio.sleep(60)
        stored = await grid.put("ann", {"late": world.rng.randbytes(5_000)})
        assert stored["late"].durable == 4
        grid.start("hal")
        await grid.wait_replicated("ann", within=120)

    simulate(main, 0)


@pytest.mark.safety
def test_the_last_copy_on_a_failing_disk_is_replicated_to_other_nodes() -> None:
    """It takes no more writes, and what can be read of it goes to others before it is dead."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:4], copies=1)
        await members.grid.gather()
        await members.put("ann", files=3)
        ben = members.grid.host("ben")
        last = members.disk_records.records(ben) & members.promises.blocks
        assert last
        ben.disk.faults.fail(Operation.WRITE, count=FOREVER)
        ben.disk.faults.fail(Operation.SYNC, count=FOREVER)
        await members.leave("ann")
        await members.repaired()
        await members.leave("ben")
        await members.repaired()

    simulate(main, 0)


@pytest.mark.full
def test_a_node_comes_back_after_a_month_with_blocks_that_were_removed() -> None:
    """Nobody takes them for blocks that lack copies, and it deletes them, too."""
    collecting = replace(QUICK, collect=20.0, bin=60.0)

    async def main(world: World) -> None:
        members = Members(world, NAMES[:5], copies=2)
        for name in members.here:
            members.grid.change(name, timing=collecting)
        await members.grid.gather()
        await members.put("ann", "old", files=3)
        old = members.promises.blocks
        eve = members.grid.host("eve")
        await eve.stop()
        removed = await members.grid.run("ann", lambda client: remove(client, "old/0", "old/1", "old/2"))
        assert removed.error is None
        members.here.remove("eve")
        await members.put("ann", "new", files=3)
        await asyncio.sleep(5 * REPAIR_AFTER)
        kept = set(await members.claimed())
        assert not old <= kept
        members.grid.start("eve")
        await members.grid.wait_connected()
        members.here.append("eve")
        await asyncio.sleep(5 * REPAIR_AFTER)
        assert set(await members.claimed()) <= kept

    simulate(main, 0)


@pytest.mark.full
def test_a_node_says_that_it_has_a_petabyte() -> None:
    """It gets little more than the others, and what it has no room for goes to them."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:6], copies=2)
        members.grid.change("eve", capacity=10**15)
        await members.grid.gather()
        disk = members.grid.host("eve").disk
        free, size = disk.space()
        disk.capacity = size - free + 200_000
        for folder in range(4):
            await members.put("ann", str(folder))
        await members.leave("eve")
        await members.repaired()
        assert max(members.counts().values()) <= members.copies + 2

    simulate(main, 0)


@pytest.mark.full
def test_the_owner_is_gone_for_a_year_in_which_all_others_are_replaced() -> None:
    """One after another, so that at last no node is left that was there when the files were stored."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:4], copies=2)
        await members.grid.gather()
        film = world.rng.randbytes(20_000)
        cap = (await members.grid.put("ann", {"film": film}))["film"].cap
        assert cap is not None
        await members.leave("ann")
        for old, new in zip(NAMES[1:4], NAMES[4:7], strict=True):
            members.grid.add(members.grid.newcomer(new, members.grid.invite(), via=members.here[-1]))
            members.grid.change(new, timing=QUICK)
            members.here.append(new)
            members.grid.start(new)
            await members.grid.wait_connected(*members.here)
            await members.repaired()
            await members.leave(old)
            await members.repaired()
        assert await members.grid.get(members.here[0], cap) == film

    simulate(main, 0)
