"""What is dropped or shortened after a deletion is not missed, even when an old disk comes back."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.ids import block_id
from capsa.testing.world.inspection import copy_disk, forget_block, stored_parts
from capsa.testing.world.sources import START
from capsa.testing.world.world import simulate
from tests.scenarios.short_bins import BIN, ROUND, YEAR, ShortBinNetwork

GONE_AFTER = BIN + 3 * ROUND


async def claims_in_parts(net, name):
    await net.grid.host(name).stop()
    parts = await stored_parts(net.grid, name)
    net.grid.start(name)
    return {item.claim for part in parts for item in part.items}


@pytest.mark.safety
def test_a_claim_part_is_dropped_only_when_it_protects_nothing_by_a_confirmed_clock():
    async def main(world):
        net = ShortBinNetwork(world, ["ann"], copies=0)
        net.grid.start()
        live, removed = await net.keep(net.new_blocks()), await net.keep(net.new_blocks())
        lost_blocks = net.new_blocks(1)
        retained = await net.keep(lost_blocks, retain_until=int(START) + YEAR // 2)
        await net.grid.host("ann").stop()
        await forget_block(net.grid, "ann", among={block_id(lost_blocks[0])})
        net.grid.start("ann")
        await net.release(removed, retained)
        await asyncio.sleep(2 * ROUND)
        assert await claims_in_parts(net, "ann") == {live, removed, retained}

        net.clock("ann", 0.9 * YEAR)
        await asyncio.sleep(GONE_AFTER)
        assert await claims_in_parts(net, "ann") == {live, retained}, "a lost block must still be repaired"

        net.clock("ann", 0.9 * YEAR + 86400)
        await asyncio.sleep(2 * ROUND)
        assert await claims_in_parts(net, "ann") == {live}

    simulate(main, 0)


@pytest.mark.safety
def test_a_holder_that_returns_with_an_old_disk_deletes_the_released_blocks_instead_of_spreading_them():
    async def main(world):
        net = ShortBinNetwork(world, ["ann", "ben", "cat"])
        await net.grid.gather()
        blocks = net.new_blocks()
        claim = await net.keep(blocks)
        await net.grid.host("ben").stop()
        image = copy_disk(world, net.grid.host("ben").disk)
        net.grid.start("ben")
        await net.release(claim)
        await asyncio.sleep(2 * GONE_AFTER)
        assert await net.copies(blocks) == 0
        assert claim not in await claims_in_parts(net, "ann")

        await net.grid.cut_power("ben")
        net.grid.host("ben").disk = image
        net.grid.start("ben")
        await asyncio.sleep(3 * GONE_AFTER)
        assert await net.copies(blocks) == 0

    simulate(main, 0)
