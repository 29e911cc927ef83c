"""A computer whose `bin_days` is 0 frees its owner's removed data soon, and nobody else's."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.core.control.status import Status
from capsa.testing.world.sources import START
from capsa.testing.world.world import simulate
from tests.scenarios.short_bins import BIN, ROUND, YEAR, ShortBinNetwork

OWN_BIN = 15.0
SOON = 3 * OWN_BIN


async def network(world, names, without_bin):
    net = ShortBinNetwork(world, names.split(), copies=len(names.split()) - 1)
    for name in without_bin.split():
        net.grid.change(name, timing=replace(net.grid.members[name].config.timing, own_bin=OWN_BIN))
    await net.grid.gather()
    return net


@pytest.mark.safety
def test_only_the_owners_own_computer_deletes_early_and_only_what_nothing_keeps():
    async def main(world):
        net = await network(world, "ann ben", without_bin="ann ben")
        kept, retained, removed = net.new_blocks(), net.new_blocks(), net.new_blocks()
        await net.keep(kept)
        await net.release(await net.keep([*removed, *kept]), await net.keep(retained, retain_until=int(START) + YEAR))
        await asyncio.sleep(OWN_BIN - 5)
        assert await net.held("ann", removed) == 3, "a download that has begun can finish"
        await asyncio.sleep(SOON)
        assert await net.held("ann", removed) == 0
        assert await net.held("ben", removed) == 3
        assert await net.copies([*kept, *retained]) == 12
        await asyncio.sleep(BIN + ROUND)
        assert await net.held("ben", removed) == 0

    simulate(main, 0)


@pytest.mark.safety
def test_a_block_that_another_member_has_removed_too_stays_for_the_announced_period():
    async def main(world):
        net = await network(world, "ann ben", without_bin="ann")
        blocks = net.new_blocks()
        await net.release(await net.keep(blocks))
        net.home = "ben"
        await net.release(await net.keep(blocks))
        await asyncio.sleep(SOON)
        assert await net.held("ann", blocks) == 3

    simulate(main, 0)


@pytest.mark.safety
def test_a_sleeping_friend_delays_nothing_but_a_wrong_clock_ends_no_retention():
    async def main(world):
        net = await network(world, "ann ben", without_bin="ann")
        retained, removed = net.new_blocks(), net.new_blocks()
        claims = [await net.keep(removed), await net.keep(retained, retain_until=int(START) + 3600)]
        await net.grid.cut_power("ben")
        net.clock("ann", YEAR)
        await net.release(*claims)
        await asyncio.sleep(OWN_BIN - 1)
        assert await net.held("ann", removed) == 3
        await asyncio.sleep(SOON)
        assert (await net.held("ann", removed), await net.held("ann", retained)) == (0, 3)

    simulate(main, 0)


def test_the_status_names_only_the_owners_computers_as_having_no_bin():
    async def main(world):
        net = await network(world, "ann ben", without_bin="ann ben")
        net.grid.add(net.grid.new_device("server", of="ann", via="ann"))
        net.grid.change("server", timing=net.grid.members["ann"].config.timing)
        net.grid.start("server")
        await net.grid.wait_connected("ann", "ben", "server")
        await net.keep(net.new_blocks(), copies=2)
        await asyncio.sleep(ROUND)
        status = await net.grid.run("ann", lambda client: client.link.ask(Status()))
        assert not status.has_own_bin
        assert [one.node for one in status.holders_without_bin] == [net.grid.members["server"].device.node]

    simulate(main, 0)
