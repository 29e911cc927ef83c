"""Transfers between members over connections that are slow, or that fail for minutes."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

from capsa.client.outages import OUTAGE_SECONDS
from capsa.client.scan.jobs import PutOptions
from capsa.core.claims import ClaimItem
from capsa.core.control.commands import StoreBlocks
from capsa.core.control.status import Peers
from capsa.core.ids import block_id
from capsa.errors import UnreachableError
from capsa.net.deadline import SLOWEST_RATE
from capsa.node.settings import Timing
from capsa.runtime import concurrently, flat_task_group, in_parallel, loop_time
from capsa.testing.world.members import Grid
from capsa.testing.world.world import simulate

pytestmark = pytest.mark.full

MEGABIT = 125_000
BLOCK_SIZE = 2**20
REAL_TIMING = Timing()


class Household:
    """Ann, who keeps nothing for others, and her friends. Their nodes have the timeouts of real nodes."""

    def __init__(self, world, *friends, copies=1, timing=REAL_TIMING):
        self.world, self.friends = world, friends
        self.grid = Grid(world, [*friends, "ann"], bare=["ann"], copies=copies, timing=timing)
        self.crossed = Counter()
        """The bytes that Ann has sent ("up") and received ("down")."""
        self.awaited = []
        world.network.tap = self._tap

    def _tap(self, source, target, data):
        if source == "ann" and target in self.friends:
            self.crossed["up"] += len(data)
        elif target == "ann" and source in self.friends:
            self.crossed["down"] += len(data)

    async def start(self, rate):
        await self.grid.gather()
        self.slow_down(rate)

    def slow_down(self, rate):
        self.world.network.slow_down("ann", self.friends, rate)
        self.crossed.clear()

    def blocks(self, count, size=BLOCK_SIZE):
        return {block_id(data): data for data in (self.world.rng.randbytes(size) for _ in range(count))}

    async def give_friends(self, blocks):
        for friend in self.friends:
            await self.grid.run(friend, lambda client: store(client, blocks, copies=0))

    async def patiently(self, work):
        """Run a command of Ann that waits out outages, and return its result or its error."""

        async def main(client):
            client.link.outages.on_wait = self.awaited.append
            async with flat_task_group() as group:
                watching = group.create_task(client.link.waits.run(print))
                result = await work(client)
                watching.cancel()
            return result

        return await self.grid.attempt("ann", main)

    def cut(self, *friends, after, seconds=None):
        loop = asyncio.get_running_loop()
        loop.call_later(after, self.world.network.partition, ["ann"], friends)
        if seconds is not None:
            loop.call_later(after + seconds, self.world.network.heal)


async def store(client, blocks, *, copies):
    await concurrently(
        client.link.ask(StoreBlocks(bytes(16), copies, (block,), (len(data),)), [data])
        for block, data in blocks.items()
    )


async def fetch(client, blocks):
    async def fetch_one(block):
        assert await client.link.fetch(block, len(blocks[block])) == blocks[block]

    await in_parallel(fetch_one, blocks)


@pytest.mark.parametrize("friends", [["ben", "cat"], ["ben", "cat", "dan"]], ids=len)
def test_blocks_that_several_friends_hold_cross_a_slow_connection_once(friends):
    async def main(world):
        house = Household(world, *friends)
        await house.start(MEGABIT)
        await house.give_friends(blocks := house.blocks(16))
        began = loop_time()
        await house.grid.run("ann", lambda client: fetch(client, blocks))
        assert house.crossed["down"] < 1.1 * 16 * BLOCK_SIZE
        assert loop_time() - began < 16 * BLOCK_SIZE / MEGABIT / 0.8

    simulate(main, 1)


def test_a_friend_with_a_slow_uplink_does_not_set_the_pace_of_a_download():
    async def main(world):
        house = Household(world, "ben", "cat")
        await house.grid.gather()
        await house.give_friends(blocks := house.blocks(8))
        world.network.narrow("ben", ["ann"], 20_000)
        began = loop_time()
        await house.grid.run("ann", lambda client: fetch(client, blocks))
        assert loop_time() - began < 10

    simulate(main, 1)


def test_a_reply_with_many_small_blocks_is_not_discarded_while_it_arrives():
    async def main(world):
        house = Household(world, "ben")
        await house.start(20_000)
        await house.give_friends(blocks := house.blocks(60, 16_000))
        assert await house.grid.run("ann", lambda client: client.link.fetch_several(list(blocks))) == blocks

    simulate(main, 1)


@pytest.mark.parametrize("direction", ["up", "down"])
def test_a_transfer_just_above_the_slowest_rate_goes_on_for_half_an_hour_and_both_nodes_stay_alive(direction):
    async def main(world):
        house = Household(world, "ben")
        await house.grid.gather()
        # The connection is fast at first, so Ben sends large frames, behind which his pongs then wait for a minute.
        await house.give_friends(earlier := house.blocks(1))
        await house.grid.run("ann", lambda client: fetch(client, earlier))
        house.slow_down(1.2 * SLOWEST_RATE)
        blocks, states, ended = house.blocks(8), set(), asyncio.Event()

        async def watch(client):
            while not ended.is_set():
                states.update(line.state for line in (await client.link.ask(Peers())).nodes)
                await asyncio.sleep(3)

        for name in ("ann", "ben"):
            house.grid.command(name, watch)
        if direction == "up":
            assert await house.patiently(lambda client: store(client, blocks, copies=1)) is None
            await house.grid.run("ben", lambda client: fetch(client, blocks))
        else:
            await house.give_friends(blocks)
            assert await house.patiently(lambda client: fetch(client, blocks)) is None
        ended.set()
        assert 8 * BLOCK_SIZE < house.crossed[direction] < 1.1 * 8 * BLOCK_SIZE
        assert "gone" not in states

    simulate(main, 1)


def test_a_trickle_does_not_hold_a_download():
    async def main(world):
        house = Household(world, "ben")
        await house.start(SLOWEST_RATE / 2)
        await house.give_friends(blocks := house.blocks(1))
        began = loop_time()
        assert isinstance(await house.patiently(lambda client: fetch(client, blocks)), UnreachableError)
        assert loop_time() - began < 90

    simulate(main, 1)


def test_a_download_waits_out_an_outage_of_two_minutes():
    async def main(world):
        house = Household(world, "ben")
        await house.start(MEGABIT)
        await house.give_friends(blocks := house.blocks(4))
        house.cut("ben", after=20, seconds=120)
        assert await house.patiently(lambda client: fetch(client, blocks)) is None
        assert house.awaited == [["ben"]]
        assert house.crossed["down"] < 5 * BLOCK_SIZE

    simulate(main, 1)


@pytest.mark.parametrize("needs_holder", [False, True])
def test_an_upload_waits_out_an_outage_of_two_minutes_and_sends_the_rest_once(needs_holder):
    async def main(world):
        house = Household(world, "ben")
        await house.start(20_000)
        house.cut("ben", after=5, seconds=120)
        data, options = world.rng.randbytes(300_000), PutOptions(needs_holder=needs_holder)
        [stored] = await house.patiently(lambda client: client.put({"film": data}, options))
        assert stored.durable == 2
        assert house.awaited == [["ben"]]
        assert house.crossed["up"] < 1.7 * len(data), "The tiny blocks of a simulation add a third."

    simulate(main, 1)


@pytest.mark.parametrize(
    ("timing", "seconds"), [(REAL_TIMING, 120), (Timing(transfer=12.0), 14)], ids=["gone", "timed out"]
)
def test_after_an_outage_the_command_and_the_repair_do_not_both_send_the_blocks(timing, seconds):
    async def main(world):
        house = Household(world, "ben", timing=timing)
        await house.start(10 * MEGABIT)
        blocks = house.blocks(12)
        item = ClaimItem(bytes(16), 1, 0, tuple(blocks), (BLOCK_SIZE,) * len(blocks))

        async def work(client):
            await store(client, blocks, copies=0)
            house.cut("ben", after=1, seconds=seconds)
            return await client.files.catalog.recorder.signer.commit(0, [item])

        assert await house.patiently(work) == (2,)
        assert house.crossed["up"] < 17 * BLOCK_SIZE, "One interrupted message of four blocks may be sent again."

    simulate(main, 1)


def test_no_outage_is_waited_out_while_another_friend_can_serve():
    async def main(world):
        house = Household(world, "ben", "cat", copies=2)
        await house.start(MEGABIT)
        await house.give_friends(blocks := house.blocks(4))
        house.cut("ben", after=5)

        async def work(client):
            await fetch(client, blocks)
            return await client.put({"note": b"short"})

        [stored] = await house.patiently(work)
        assert stored.durable == 2
        assert not house.awaited

    simulate(main, 1)


def test_the_wait_for_a_friend_who_does_not_return_ends():
    async def main(world):
        house = Household(world, "ben")
        await house.start(MEGABIT)
        await house.give_friends(blocks := house.blocks(4))
        house.cut("ben", after=5)
        began = loop_time()
        assert isinstance(await house.patiently(lambda client: fetch(client, blocks)), UnreachableError)
        assert OUTAGE_SECONDS < loop_time() - began < OUTAGE_SECONDS + 30
        assert house.awaited == [["ben"]]

    simulate(main, 1)


@pytest.mark.parametrize("absence", ["cut off just before", "stopped meanwhile"])
def test_a_friend_who_is_absent_at_the_start_or_stops_the_node_is_not_awaited(absence):
    async def main(world):
        house = Household(world, "ben")
        await house.start(MEGABIT)
        await house.give_friends(blocks := house.blocks(4))
        if absence == "cut off just before":
            house.cut("ben", after=0)
            await asyncio.sleep(1)
        began = loop_time()
        async with flat_task_group() as group:
            fetching = group.create_task(house.patiently(lambda client: fetch(client, blocks)))
            if absence == "stopped meanwhile":
                await asyncio.sleep(5)
                await house.grid.host("ben").stop()
        assert isinstance(fetching.result(), UnreachableError)
        assert loop_time() - began < 30
        assert not house.awaited

    simulate(main, 1)
