"""Emptying the bin waits for no upload, and deletes nothing that a running upload relies on."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.control.commands import EmptyBin, ForgetPuts, Offer, OpenPuts
from capsa.core.ids import block_id
from capsa.testing.world.world import simulate
from tests.scenarios.short_bins import ShortBinNetwork

NAME, CLAIM = b"n" * 32, bytes(range(16))


@pytest.mark.safety
@pytest.mark.parametrize("is_binned", [False, True])
def test_emptying_the_bin_spares_only_the_blocks_that_a_running_put_has_skipped(is_binned):
    async def main(world):
        net = ShortBinNetwork(world, ["ann"], copies=0)
        net.grid.start()
        skipped, others = net.new_blocks(), net.new_blocks()
        claim = await net.keep([*skipped, *others])

        async def empty_during_a_put(client):
            await client.link.ask(OpenPuts((NAME,), (CLAIM,)))
            assert not (await client.link.ask(Offer(CLAIM, tuple(map(block_id, skipped))))).indexes
            await net.release(claim)
            await asyncio.sleep(10 * is_binned)
            assert (await client.link.ask(EmptyBin())).blocks == len(others)
            assert await net.copies(skipped) == len(skipped)

            await client.link.ask(ForgetPuts((NAME,)))
            assert (await client.link.ask(EmptyBin())).blocks == len(skipped)

        await net.grid.run("ann", empty_during_a_put)

    simulate(main, 0)
