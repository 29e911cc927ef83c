"""Collection in whole networks: what was released goes after its days in the bin, and nothing that anything keeps."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from capsa.core.ids import BlockId, block_id
from capsa.testing.world.inspection import holdings
from capsa.testing.world.sources import START
from capsa.testing.world.world import World, simulate
from tests.scenarios.short_bins import BIN, ROUND, YEAR, ShortBinNetwork
from tests.variants import few

DAY = 86400
GONE_AFTER = BIN + 3 * ROUND
"""Seconds from a release until everybody has discarded what it set free."""


@pytest.mark.safety
@pytest.mark.parametrize("seed", few(range(2)))
def test_garbage_collection_deletes_only_released_blocks_and_only_after_the_bin_period(seed: int) -> None:
    async def main(world: World) -> None:
        net = ShortBinNetwork(world, ["ann", "ben", "cat", "dan"])
        await net.grid.gather()
        kept, retained, released = net.new_blocks(), net.new_blocks(), net.new_blocks()
        shared = [*released, kept[0]]
        await net.keep(kept)
        ended = [await net.keep(retained, retain_until=int(START) + 350), await net.keep(shared)]
        await net.release(*ended)
        await asyncio.sleep(BIN - ROUND)
        assert await net.copies(released) == 9, "not before its days are over"
        assert sum([await net.bins(name) for name in net.names]) == 9
        await asyncio.sleep(GONE_AFTER - BIN + ROUND)
        assert await net.copies(released) == 0
        assert await net.copies([*kept, *retained]) == 18
        await asyncio.sleep(max(0.0, 350 - asyncio.get_running_loop().time()))
        assert await net.copies(retained) == 9
        await asyncio.sleep(GONE_AFTER)
        assert await net.copies(retained) == 0
        assert await net.copies(kept) == 9

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("offset", [-YEAR, YEAR], ids=["behind", "ahead"])
@pytest.mark.parametrize("wrong", [["ben"], ["ann", "ben"], ["ann", "ben", "cat"]], ids="-".join)
def test_no_clock_a_year_off_ends_a_retention(wrong: list[str], offset: int) -> None:
    """Two years of retention are left; before, during and after, the wrong clocks count one more or one less."""

    async def main(world: World) -> None:
        net = ShortBinNetwork(world, ["ann", "ben", "cat", "dan"])
        await net.grid.gather()
        retained, released = net.new_blocks(), net.new_blocks()
        until = int(START) + YEAR // 2
        claims = [await net.keep(retained, retain_until=until), await net.keep(released)]
        await net.release(*claims)
        for name in wrong:
            net.clock(name, offset)
        await asyncio.sleep(GONE_AFTER)
        for name in wrong[:1]:
            await net.grid.host(name).restart()
        await asyncio.sleep(GONE_AFTER)
        most_are_wrong_together = len(wrong) == 3 and offset == YEAR
        if not most_are_wrong_together:  # three of four who agree on a time are believed
            assert await net.copies(retained) == 9
        for name in wrong:
            net.clock(name, 0.0)
        await asyncio.sleep(GONE_AFTER)
        assert await net.copies(released) == 0
        assert most_are_wrong_together or await net.copies(retained) == 9

    simulate(main, 1)


@pytest.mark.full
@pytest.mark.parametrize("offset", [-YEAR, YEAR], ids=["behind", "ahead"])
def test_a_node_alone_counts_a_bins_days_itself_and_ends_no_retention_on_one_reading_of_its_clock(offset: int) -> None:
    async def main(world: World) -> None:
        net = ShortBinNetwork(world, ["ann"], copies=0)
        net.grid.start()
        retained, released = net.new_blocks(), net.new_blocks()
        claims = [await net.keep(retained, retain_until=int(START) + 10), await net.keep(released)]
        await net.release(*claims)
        net.clock("ann", min(0, offset))
        await asyncio.sleep(2 * ROUND)
        assert await net.bins("ann") == 3
        net.clock("ann", max(0, offset))
        await asyncio.sleep(BIN / 2)
        await net.grid.host("ann").restart()
        await asyncio.sleep(BIN / 4)
        assert await net.copies(released) == 3, "so long it was not in the bin, whatever the clock says"
        await asyncio.sleep(BIN)
        assert await net.copies(released) == 0
        assert await net.copies(retained) == 3
        assert (await net.empty_bin("ann")).blocks == 0
        assert await net.copies(retained) == 3

    simulate(main, 1)


@pytest.mark.safety
def test_blocks_removed_while_a_servers_clock_was_ahead_are_deleted_one_bin_period_after_its_correction():
    async def main(world):
        net = await cluster_of_one_owner(world)
        released = net.new_blocks()
        claim = await net.keep(released)
        net.clock("second", YEAR)
        await net.release(claim)
        await asyncio.sleep(2 * ROUND)
        assert await net.bins("second") == 3
        net.clock("second", 0)
        await asyncio.sleep(BIN - ROUND)
        assert await net.held("second", released) == 3
        await asyncio.sleep(BIN)
        assert await net.held("second", released) == 0

    simulate(main, 1)


@pytest.mark.safety
@pytest.mark.parametrize("days", [(0, -100, -3, -2), (365, -100, 0, 1)], ids=str)
def test_a_node_alone_keeps_its_bin_although_its_clock_falls_behind_and_is_put_forward_again(days):
    async def main(world):
        net = ShortBinNetwork(world, ["ann"], copies=0)
        net.grid.change("ann", timing=replace(net.grid.members["ann"].config.timing, bin=30.0 * DAY))
        net.clock("ann", days[0] * DAY)
        net.grid.start()
        released = net.new_blocks()
        await net.release(await net.keep(released))
        for day in days:
            net.clock("ann", day * DAY)
            await asyncio.sleep(2 * ROUND)
        assert await net.bins("ann") == 3
        assert (await net.empty_bin("ann")).blocks == 3

    simulate(main, 1)


@pytest.mark.safety
def test_a_node_alone_frees_retained_data_once_two_daily_collections_have_seen_the_date_pass():
    async def main(world):
        net = ShortBinNetwork(world, ["ann"], copies=0)
        net.grid.start()
        retained = net.new_blocks()
        await net.release(await net.keep(retained, retain_until=int(START) + 5 * DAY))
        await asyncio.sleep(2 * ROUND)
        net.clock("ann", 6 * DAY)
        await asyncio.sleep(GONE_AFTER)
        emptied = await net.empty_bin("ann")
        assert (emptied.blocks, emptied.retained) == (0, sum(map(len, retained)))
        net.clock("ann", 7 * DAY)
        await asyncio.sleep(GONE_AFTER)
        assert await net.copies(retained) == 0

    simulate(main, 1)


async def cluster_of_one_owner(world, members=("ann",)):
    net = ShortBinNetwork(world, members, copies=2)
    grid, net.names = net.grid, ["ann", "second", "third"]
    for name in net.names[1:]:
        grid.add(grid.new_device(name, of="ann", via="ann"))
    for name in net.names:
        grid.change(name, timing=grid.members["ann"].config.timing, is_server=True)
    grid.start(*net.names)
    await grid.wait_connected(*net.names)
    return net


@pytest.mark.safety
def test_a_majority_of_the_servers_confirms_the_end_of_a_retention_and_one_wrong_clock_does_not():
    async def main(world):
        net = await cluster_of_one_owner(world)
        retained = net.new_blocks()
        await net.release(await net.keep(retained, retain_until=int(START) + 5 * DAY))
        for days in (6, 7, 8):
            net.clock("second", days * DAY)
            await asyncio.sleep(2 * ROUND)
        await net.empty_bin("second")
        assert await net.copies(retained) == 9

        net.clock("third", 8 * DAY)
        await asyncio.sleep(BIN - 2 * ROUND)
        assert await net.copies(retained) == 9, "the bin's period follows the retention"
        await asyncio.sleep(GONE_AFTER)
        assert [await net.held(name, retained) for name in net.names] == [3, 0, 0]

    simulate(main, 1)


@pytest.mark.safety
@pytest.mark.parametrize("servers", [["s1"], ["s1", "s2", "s3"]], ids=len)
def test_a_computer_that_is_no_server_ends_no_retention_while_its_owners_servers_contradict_its_clock(servers):
    async def main(world):
        net = ShortBinNetwork(world, ["ann"], copies=0)
        await net.grid.gather()
        for name in servers:
            net.grid.add(net.grid.new_device(name, of="ann", via="ann"))
            net.grid.change(name, timing=net.grid.members["ann"].config.timing, is_server=True)
            net.grid.start(name)
        await net.grid.wait_connected("ann", *servers)
        retained = net.new_blocks()
        await net.release(await net.keep(retained, retain_until=int(START) + 5 * DAY))
        if len(servers) > 1:
            await asyncio.sleep(ROUND)
            world.network.partition(["ann"], servers)
        for days in (6, 7, 8):
            net.clock("ann", days * DAY)
            await asyncio.sleep(2 * ROUND)
        await net.empty_bin("ann")
        assert await net.held("ann", retained) == 3

        world.network.heal()
        for name in servers:
            net.clock(name, 8 * DAY)
        await asyncio.sleep(2 * GONE_AFTER)
        assert await net.held("ann", retained) == 0

    simulate(main, 1)


@pytest.mark.full
def test_servers_that_have_another_member_free_retained_data_only_once_that_member_is_online():
    async def main(world):
        net = await cluster_of_one_owner(world, members=["ann", "ben"])
        net.grid.change("ben", capacity=0)
        net.grid.start("ben")
        await net.grid.wait_connected("ben", *net.names)
        await net.grid.host("ben").stop()
        for name in net.names:
            await net.grid.host(name).restart()
        await net.grid.wait_connected(*net.names)
        retained = net.new_blocks()
        await net.release(await net.keep(retained, retain_until=int(START) + 10))
        await asyncio.sleep(2 * GONE_AFTER)
        assert await net.copies(retained) == 9
        net.grid.start("ben")
        await asyncio.sleep(2 * GONE_AFTER)
        assert await net.copies(retained) == 0

    simulate(main, 1)


@pytest.mark.full
def test_nothing_is_collected_while_many_others_are_gone_at_once() -> None:
    async def main(world: World) -> None:
        net = ShortBinNetwork(world, ["ann", "ben", "cat", "dan", "eve"])
        await net.grid.gather()
        released = net.new_blocks()
        claim = await net.keep(released)
        for name in ("dan", "eve"):
            await net.grid.cut_power(name)
        await asyncio.sleep(ROUND)
        await net.release(claim)
        await asyncio.sleep(GONE_AFTER)
        assert [await net.bins(name) for name in ("ann", "ben", "cat")] == [0, 0, 0]
        assert await net.held("ann", released) == 3
        net.grid.start("dan", "eve")
        await asyncio.sleep(GONE_AFTER + ROUND)
        assert await net.copies(released) == 0

    simulate(main, 1)


@pytest.mark.full
def test_a_holder_that_was_away_learns_of_the_release_and_collects_then() -> None:
    async def main(world: World) -> None:
        net = ShortBinNetwork(world, ["ann", "ben", "cat", "dan"], copies=3)
        await net.grid.gather()
        kept, released = net.new_blocks(), net.new_blocks()
        await net.keep(kept)
        claim = await net.keep(released)
        await net.grid.cut_power("ben")
        await net.release(claim)
        await asyncio.sleep(GONE_AFTER)
        net.grid.start("ben")
        await net.grid.wait_connected()
        assert [await net.held(name, released) for name in net.names] == [3, 3, 3, 3]
        await asyncio.sleep(GONE_AFTER)
        assert await net.copies(released) == 0
        assert await net.copies(kept) == 12

    simulate(main, 1)


@pytest.mark.safety
def test_bin_empty_deletes_released_blocks_and_spares_claimed_and_retained_ones() -> None:
    async def main(world: World) -> None:
        net = ShortBinNetwork(world, ["ann", "ben", "cat", "dan"], copies=3)
        await net.grid.gather()
        kept, retained, released = net.new_blocks(), net.new_blocks(), net.new_blocks()
        await net.keep(kept)
        claims = [
            await net.keep(retained, retain_until=int(START) + YEAR),
            await net.keep([*released, kept[0]]),
        ]
        await net.release(*claims)
        await asyncio.sleep(1.0)
        for name in net.names:
            emptied = await net.empty_bin(name)
            assert (emptied.blocks, emptied.size_bytes, emptied.left) == (3, sum(map(len, released)), 0)
            assert (await net.empty_bin(name)).blocks == 0
            net.clock(name, 2 * YEAR)
            assert (await net.empty_bin(name)).blocks == 0
            net.clock(name, 0.0)
            assert await net.held(name, released) == 0
        assert await net.copies([*kept, *retained]) == 24

    simulate(main, 1)


async def still_there(net: ShortBinNetwork, name: str, blocks: Sequence[BlockId]) -> bool:
    """Whether a stopped member has all of these on its disk, under claims and with the right bytes."""
    found = {block for _, block in await holdings(net.grid, name, net.home)}
    return found >= set(blocks)


@pytest.mark.safety
@pytest.mark.parametrize("seed", few(range(3)))
def test_power_failures_during_garbage_collection_lose_no_claimed_block(seed: int) -> None:
    async def main(world: World) -> None:
        net = ShortBinNetwork(world, ["ann", "ben", "cat", "dan"], copies=3)
        await net.grid.gather()
        kept, released = net.new_blocks(12), net.new_blocks(40)
        mixed = [block for pair in zip(kept, released, strict=False) for block in pair]
        await net.keep(kept)
        claims = [await net.keep(mixed), await net.keep(released)]
        await net.release(*claims)
        deadline = asyncio.get_running_loop().time() + 2 * GONE_AFTER
        while asyncio.get_running_loop().time() < deadline:
            name = world.rng.choice(net.names)
            host = net.grid.host(name)
            host.fail_power_after(world.rng.randint(1, 30))
            await asyncio.sleep(world.rng.uniform(10, 2 * ROUND))
            host.disk.power_fails_at = None
            if not host.running:
                await host.ended()
                host.start()
        await net.grid.wait_connected()
        await asyncio.sleep(2 * GONE_AFTER)
        free = [block for block in released if block not in kept]
        assert await net.copies(free) == 0
        for name in net.names:
            await net.grid.cut_power(name)
            assert await still_there(net, name, [block_id(block) for block in kept])

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_bytes_that_are_put_again_while_they_are_collected_stay(seed: int) -> None:
    """A put that was acknowledged has its blocks, whether it came before, during or after their collection."""

    async def main(world: World) -> None:
        net = ShortBinNetwork(world, ["ann", "ben", "cat", "dan"], copies=3)
        await net.grid.gather()
        blocks = net.new_blocks(8)
        claim = await net.keep(blocks)
        for _ in range(6):
            await net.release(claim)
            await asyncio.sleep(world.rng.choice([BIN, ROUND, 5.0]) + world.rng.uniform(0.0, 2 * ROUND))
            emptying = [world.own(_quietly(net, name), "emptying") for name in net.names]
            await asyncio.sleep(world.rng.uniform(0.0, 0.2))
            claim = await net.keep(blocks)
            await asyncio.wait(emptying)
            await net.grid.wait_replicated("ann", within=120)
            assert await net.copies(blocks) == 32
        for name in net.names:
            await net.grid.cut_power(name)
            assert await still_there(net, name, [block_id(block) for block in blocks])

    simulate(main, seed)


async def _quietly(net: ShortBinNetwork, name: str) -> None:
    await net.empty_bin(name)
