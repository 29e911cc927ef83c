"""Within a bound, a holder's limits never refuse a member's catalog pages; removals wait where they do."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.client.claim.signer import Block, store_small_blocks
from capsa.core.claims import ClaimItem, page_claim
from capsa.core.ids import block_id
from capsa.node.settings import PAGE_ALLOWANCE
from capsa.testing.world.members import TIMING, Grid
from capsa.testing.world.world import simulate
from tests.scenarios.devices import settle_again
from tests.scenarios.gaps import restart, seen
from tests.scenarios.removals import claim_of, claims_at, remove

pytestmark = pytest.mark.full


async def crowded(world, limit):
    """Ben keeps a file of Ann's, and then has no room for more; her desktop is off."""
    grid = Grid(world, ["ann", "ben"], bare=["ann"], copies=1)
    await grid.gather()
    await settle_again(grid, "laptop", of="ann", via="ben", capacity=0)
    await grid.put("ann", {"thesis": world.rng.randbytes(20_000)})
    if limit == "disk":
        disk = grid.host("ben").disk
        filler = disk.open("filler", create=True)
        filler.allocate(32 * 1024 * 1024)
        filler.sync()
        filler.close()
        disk.capacity = (disk.capacity - disk.space()[0]) * 100 // 97
    await restart(grid, "ben", **({} if limit == "disk" else {limit: 1000}))
    await grid.cut_power("ann")
    await asyncio.sleep(10)
    return grid


@pytest.mark.parametrize("offline", [False, True], ids=["at once", "later"])
@pytest.mark.parametrize("limit", ["capacity", "owner_limit", "disk"])
def test_a_holder_without_room_takes_the_list_of_files(limit, offline):
    async def main(world):
        grid = await crowded(world, limit)
        if offline:
            await grid.host("ben").stop()
        for path in ("note", "another"):
            assert (await grid.put("laptop", {path: world.rng.randbytes(2000)}))[path].durable == 1
        if offline:
            grid.start("ben")
            await asyncio.sleep(30)
        await grid.cut_power("laptop")
        grid.start("ann")
        await grid.wait_connected("ann", "ben")
        await asyncio.sleep(10)
        assert await seen(grid) == ({"thesis", "note", "another"}, [])

    simulate(main, 0)


def test_what_a_member_calls_pages_has_a_bound_that_outlasts_a_restart():
    async def main(world):
        grid = await crowded(world, "capacity")

        async def restart_holder(**settings):
            await grid.host("ben").stop()
            grid.change("ben", **settings)
            grid.start("ben")
            await grid.wait_connected("laptop", "ben")

        await restart_holder(page_allowance=6 * 16 * 1024)

        async def copies(size):
            async def store(client):
                data, recorder = world.rng.randbytes(size), client.files.recorder
                claim, block = page_claim(recorder.new_claim()), Block(block_id(data), memoryview(data))
                await store_small_blocks(client.link, claim, 1, [block])
                return await recorder.signer.commit(0, [ClaimItem(claim, 1, 0, (block.id,), (size,))])

            return (await grid.run("laptop", store))[0]

        assert [await copies(100) for _ in range(4)] == [2, 2, 2, 1]  # a block and a claim part each
        await restart_holder()
        assert await copies(100) == 1

        await restart_holder(page_allowance=PAGE_ALLOWANCE)
        await asyncio.sleep(700)
        assert [await copies(100), await copies(100_000)] == [2, 1]

    simulate(main, 0)


async def removed_beside_a_holder_that_refuses_pages(world, capacity):
    """Ben has no disk space left, not even for catalog pages. Ann's desktop is off."""
    grid = Grid(world, ["ann", "ben"], copies=1)
    await grid.gather()
    await settle_again(grid, "laptop", of="ann", via="ben", capacity=0)
    await grid.put("ann", {"thesis": world.rng.randbytes(20_000)})
    await asyncio.sleep(10)
    claim = await claim_of(grid, "laptop", "thesis")
    await restart(grid, "ben", capacity=capacity, page_allowance=0)
    await grid.cut_power("ann")
    await asyncio.sleep(60)
    removed = await grid.run("laptop", lambda client: remove(client, "thesis"))
    await asyncio.sleep(60)
    return grid, claim, removed.withheld


async def is_kept_at(grid, name, claim):
    await grid.cut_power(name)
    return claim in await claims_at(grid, name)


def test_a_file_stays_whole_while_its_removal_can_be_read_nowhere_else():
    async def main(world):
        grid, claim, withheld = await removed_beside_a_holder_that_refuses_pages(world, 0)
        await grid.cut_power("laptop")
        grid.start("ann")
        await grid.wait_connected("ann", "ben")
        await asyncio.sleep(60)
        assert (await is_kept_at(grid, "ann", claim), await is_kept_at(grid, "ben", claim)) == (True, True)
        assert withheld

    simulate(main, 0)


def test_a_removal_frees_space_once_a_node_takes_its_pages():
    async def main(world):
        grid, claim, _ = await removed_beside_a_holder_that_refuses_pages(world, 0)
        grid.start("ann")
        await grid.wait_connected()
        await asyncio.sleep(60)
        await grid.cut_power("laptop")
        assert await seen(grid) == (set(), [])
        assert not await is_kept_at(grid, "ben", claim)

    simulate(main, 0)


def test_a_removal_frees_space_once_no_node_is_left_to_wait_for():
    async def main(world):
        grid, claim, _ = await removed_beside_a_holder_that_refuses_pages(world, 0)
        await grid.host("laptop").stop()
        grid.change("laptop", timing=replace(TIMING, repair_after=200.0))
        grid.start("laptop")
        await asyncio.sleep(500)
        assert not await is_kept_at(grid, "ben", claim)

    simulate(main, 0)


def test_a_removal_frees_space_at_a_holder_that_is_too_full_for_its_pages():
    async def main(world):
        grid, claim, withheld = await removed_beside_a_holder_that_refuses_pages(world, 1000)
        assert not withheld
        assert not await is_kept_at(grid, "ben", claim)

    simulate(main, 0)
