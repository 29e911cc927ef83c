"""The way back after a thief with the open keys: by the bins of the holders, and the old heads that they keep."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from capsa.client.listings.snapshots import open_snapshot
from capsa.client.scan.jobs import Stored
from capsa.client.snapshots.rewind import ThinnedOutError
from capsa.core.catalog.heads import make_head
from capsa.core.catalog.scan import PathRange
from capsa.core.control import commands as c
from capsa.core.control.claims import DescribeBin
from capsa.core.control.status import Status
from capsa.errors import NotFoundError, RefusedError, UnreachableError
from capsa.testing.world.members import TIMING
from capsa.testing.world.world import simulate
from tests.client.snapshots.theft import (
    BIN,
    FIRST,
    FURTHER,
    GONE,
    NOTE,
    ROUND,
    SECOND,
    Story,
    snapshots_of,
    story,
)

BEFORE = (
    {"docs/thesis": [(2, SECOND), (1, FIRST)], "docs/note": [(1, NOTE)]},
    [
        ("monday", {"docs/gone": GONE, "docs/note": NOTE, "docs/thesis": FIRST}),
        ("tuesday", {"docs/note": NOTE, "docs/thesis": SECOND}),
    ],
)


@pytest.mark.safety
@story
async def test_after_a_thief_deletes_everything_a_new_computer_restores_all_versions_and_snapshots(world):
    ann = await Story(world).begin()
    await ann.ravage()
    await ann.sign_empty_heads(20)
    await asyncio.sleep(BIN / 3)
    await ann.replace_computer()
    assert await ann.read("new") == ({}, [])
    *versions, monday, tuesday = await ann.go_back("new")
    assert ([one.durable for one in versions], monday.record.lacking, tuesday.record.lacking) == ([2, 2, 2], 0, 0)
    assert await ann.go_back("new") == []
    assert await ann.lasts("new") == BEFORE


@pytest.mark.full
@story
async def test_the_same_computer_does_so_after_its_bin_was_emptied(world):
    ann = await Story(world).begin()
    await ann.ravage()
    await ann.go_back("ann")
    assert await ann.lasts("ann") == BEFORE


@pytest.mark.full
@story
async def test_garbage_that_is_still_there_stays_below_and_emptied_snapshots_go(world):
    ann = await Story(world).begin()

    async def work(client):
        await client.put({"docs/thesis": b"###", "ransom": b"pay"}, FURTHER)
        await snapshots_of(client).remove_paths([PathRange.only("docs/note")], await ann.snapshots(client))

    await ann.grid.run("ann", work)
    assert await ann.go_back("ann", "other") == []
    await ann.go_back("ann", "docs")
    versions, snapshots = await ann.read("ann")
    assert versions["docs/thesis"] == [(4, SECOND), (3, b"###"), (2, SECOND), (1, FIRST)]
    assert (versions["ransom"], snapshots) == ([(1, b"pay")], BEFORE[1])
    assert await ann.go_back("ann") == []


@pytest.mark.full
@story
async def test_claims_that_were_released_behind_the_catalog_are_made_again(world):
    ann = await Story(world).begin()

    async def work(client):
        views = [view async for view in (await client.files.catalog.contents()).scan()]
        for one in await ann.snapshots(client):
            views += [view async for view in open_snapshot(client.link, one).scan()]
        await client.files.recorder.release(sorted({one.claim for view in views for one in view.versions}))

    await ann.grid.run("ann", work)
    await asyncio.sleep(20)
    await ann.replace_computer()
    await ann.go_back("new")
    assert await ann.lasts("new") == BEFORE


@pytest.mark.full
@pytest.mark.parametrize("limit", ["owner_limit", "capacity"])
def test_a_holder_that_takes_nothing_new_gives_back_its_bin(limit):
    async def main(world):
        ann = await Story(world).begin()
        await ann.ravage()
        await ann.grid.cut_power("ben")
        ann.grid.change("ben", **{limit: 1000})
        ann.grid.start("ben")
        await ann.replace_computer()
        assert (await ann.grid.put("new", {"more": b"more " * 500}))["more"].durable == 1
        assert [one.durable for one in await ann.go_back("new") if isinstance(one, Stored)] == [2, 2, 2]

    simulate(main, seed=1)


@pytest.mark.full
@story
async def test_the_holder_decides_how_long_the_way_back_is(world):
    ann = await Story(world).begin()
    await ann.ravage()
    [share] = (await ann.grid.run("ben", lambda client: client.link.ask(DescribeBin()))).owners
    assert share.name == "ann" and share.size > len(FIRST + SECOND + GONE)
    assert ann.good + BIN < share.until < ann.good + BIN + ROUND
    await asyncio.sleep(BIN + 3 * ROUND)
    assert isinstance(await ann.grid.attempt("ann", ann.going_back()), NotFoundError)


@pytest.mark.gate
@story
async def test_status_has_the_shortest_bin_of_the_holders(world):
    ann = Story(world, "ann ben cat", timing=replace(TIMING, bin=9 * 86400.0))
    ann.grid.change("cat", timing=TIMING)
    await ann.begin()
    status = await ann.grid.run("ann", lambda client: client.link.ask(Status()))
    assert (status.bin_days, status.shortest_bin) == (1, 9)


@pytest.mark.gate
@story
async def test_the_thief_s_own_node_is_not_believed_about_times(world):
    ann = await Story(world).begin()
    ann.grid.host("ann").clock.offset = -8.0
    await ann.sign_empty_heads(1)
    ann.grid.add(ann.grid.new_device("new", of="ann", via="ben"))
    ann.grid.start("new")
    await ann.grid.wait_connected()
    assert await ann.grid.run("new", ann.going_back(nodes=[ann.grid.members["ann"].device.node])) == []
    await ann.go_back("new")
    assert await ann.read("new") == BEFORE


@pytest.mark.full
@story
async def test_a_snapshot_that_no_computer_has_now_is_named_and_stops_no_other(world):
    ann = await Story(world).begin()
    monday, _ = await ann.grid.run("ann", ann.snapshots)
    await ann.ravage()
    await ann.replace_computer()

    async def work(client):
        fetch, fetch_several = client.link.fetch, client.link.fetch_several

        async def one(block, **how):
            if block == monday.entry.root:
                raise UnreachableError("No node that answers has it.")
            return await fetch(block, **how)

        client.link.fetch = one
        client.link.fetch_several = lambda blocks: fetch_several([one for one in blocks if one != monday.entry.root])
        return await ann.going_back()(client)

    done = await ann.grid.run("new", work)
    assert [type(one.error) for one in done if isinstance(one, Stored) and one.error] == [UnreachableError]
    assert await ann.read("new") == (BEFORE[0], BEFORE[1][1:])


@pytest.mark.full
@story
async def test_a_file_in_the_place_of_a_folder_is_named_and_stays(world):
    ann = await Story(world).begin()
    await ann.ravage()
    await ann.grid.put("ann", {"docs": b"pay"})
    done = await ann.grid.run("ann", ann.going_back())
    assert [type(one.error) for one in done if isinstance(one, Stored)] == [RefusedError] * 3
    assert await ann.read("ann") == ({"docs": [(1, b"pay")]}, BEFORE[1])


@pytest.mark.full
@story
async def test_a_head_that_cannot_be_opened_locks_no_computer_out(world):
    ann = await Story(world).begin()

    async def work(client):
        owner, contents = client.files.recorder.owner, await client.files.catalog.contents()
        taken, previous = await client.link.ask(c.TakeHeadLock()), contents.newest[owner.device].ref
        keys = SimpleNamespace(signing=owner.keys.signing, catalog=bytes(32))
        fields = {"root": contents.roots[owner.device], "entries": 1, "seen": {}, "created": 1, "lamport": 0}
        head = make_head(
            keys,
            owner.network,
            device=owner.device,
            sequence=taken.sequence,
            previous=previous,
            complete=previous,
            **fields,
        )
        await client.link.ask(c.PublishHead(head.signed, (), True))

    await ann.grid.run("ann", work)
    await ann.replace_computer()
    await ann.go_back("new")
    assert await ann.read("new") == BEFORE


@pytest.mark.full
@pytest.mark.parametrize("delay", [0.05, 0.2, 0.5])
def test_after_a_power_cut_a_repeat_does_the_rest(delay):
    async def main(world):
        ann = await Story(world).begin()
        await ann.ravage()
        await ann.replace_computer()
        ann.grid.command("new", ann.going_back(), failed=lambda error: None)
        await asyncio.sleep(delay)
        await ann.grid.cut_power("new")
        ann.grid.start("new")
        await ann.grid.wait_connected("new", "ben")
        await ann.go_back("new")
        assert await ann.lasts("new") == BEFORE

    simulate(main, seed=2)


@pytest.mark.safety
@story
async def test_a_new_computer_is_told_that_the_holder_has_thinned_out_a_time_and_restores_the_named_one(world):
    ann = await Story(world, timing=replace(TIMING, tick=4.0, sync=30.0, collect=ROUND, bin=10 * BIN)).begin()
    clock = ann.grid.host("ben").clock
    await asyncio.sleep(60 - clock.now() % 60)
    ann.good = clock.now() + 10
    await ann.sign_empty_heads(20)
    await asyncio.sleep(240)
    await ann.replace_computer()
    refusal = await ann.grid.attempt("new", ann.going_back())
    assert isinstance(refusal, ThinnedOutError)
    earlier, later = refusal.times
    assert earlier < ann.good < later < earlier + 20
    for time in refusal.times:
        ann.good = time + 1
        await ann.go_back("new")
