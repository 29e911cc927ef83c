"""Within a bound, a holder's limits never refuse a member's catalog pages."""

from __future__ import annotations

import asyncio

import pytest

from capsa.client.puts.sealer import Block
from capsa.client.puts.upload import keep_small
from capsa.core.claims import ClaimItem, page_claim
from capsa.core.ids import block_id
from capsa.node import allowance
from capsa.testing.world.members import Circle
from capsa.testing.world.world import simulate
from tests.scenarios.test_devices import settle_again
from tests.scenarios.test_gaps import restart, seen

pytestmark = pytest.mark.full


async def crowded(world, limit):
    """Ben keeps a file of Ann's, and then has no room for more; her desktop is off."""
    circle = Circle(world, ["ann", "ben"], bare=["ann"], copies=1)
    await circle.gather()
    await settle_again(circle, "laptop", of="ann", via="ben", capacity=0)
    await circle.put("ann", {"thesis": world.chance.randbytes(20_000)})
    if limit == "disk":
        disk = circle.host("ben").disk
        filler = disk.open("filler", create=True)
        filler.allocate(32 * 1024 * 1024)
        filler.sync()
        filler.close()
        disk.capacity = (disk.capacity - disk.space()[0]) * 100 // 97
    await restart(circle, "ben", **({} if limit == "disk" else {limit: 1000}))
    await circle.cut_power("ann")
    await asyncio.sleep(10)
    return circle


@pytest.mark.parametrize("offline", [False, True], ids=["at once", "later"])
@pytest.mark.parametrize("limit", ["capacity", "owner_limit", "disk"])
def test_a_holder_without_room_takes_the_list_of_files(limit, offline):
    async def main(world):
        circle = await crowded(world, limit)
        if offline:
            await circle.host("ben").stop()
        for key in ("note", "another"):
            assert (await circle.put("laptop", {key: world.chance.randbytes(2000)}))[key].durable == 1
        if offline:
            circle.start("ben")
            await asyncio.sleep(30)
        await circle.cut_power("laptop")
        circle.start("ann")
        await circle.met("ann", "ben")
        await asyncio.sleep(10)
        assert await seen(circle) == ({"thesis", "note", "another"}, [])

    simulate(main, 0)


def test_what_a_member_calls_pages_has_a_bound_that_outlasts_a_restart(monkeypatch):
    monkeypatch.setattr(allowance, "ALLOWANCE", 6 * 16 * 1024)

    async def main(world):
        circle = await crowded(world, "capacity")

        async def copies(size):
            async def store(desk):
                data, recorder = world.chance.randbytes(size), desk.files.recorder
                claim, block = page_claim(recorder.new_claim()), Block(block_id(data), memoryview(data))
                await keep_small(desk.link, claim, 1, [block])
                return await recorder.signer.commit_all([ClaimItem(claim, 1, 0, (block.id,), (size,))])

            return (await circle.run("laptop", store))[0]

        assert [await copies(100) for _ in range(4)] == [2, 2, 2, 1]  # a block and a claim part each
        await circle.host("ben").stop()
        circle.start("ben")
        await circle.met("laptop", "ben")
        assert await copies(100) == 1

        monkeypatch.undo()
        await asyncio.sleep(700)
        assert [await copies(100), await copies(100_000)] == [2, 1]

    simulate(main, 0)
