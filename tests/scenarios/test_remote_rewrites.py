"""Compaction without a local copy: the holders get space back, and the data does not return to the owner's disk."""

from __future__ import annotations

from unittest import mock

import pytest
from msgspec.structs import replace

from capsa.client.bin.listing import ask_blocks
from capsa.client.compaction.survey import CompactionRules, Survey
from capsa.client.copies.counts import ask_copies
from capsa.client.files.blocks import blocks_of
from capsa.client.needs.offload import FileOffloader
from capsa.errors import UnreachableError
from capsa.testing.swarm.contents import content
from capsa.testing.world.members import PAGE_SIZE, SHAPE, Grid
from capsa.testing.world.world import simulate
from tests.scenarios.rewrites import BACKUP, compact, empty_bin, remove, shown, snapshots, view

pytestmark = pytest.mark.gate

FILES = {f"file {number:02}": content(number, 20_000 if number == 30 else 400) for number in range(61)}
KEPT = {key: FILES[key] for key in list(FILES)[::6]}


async def stored_elsewhere(world, how):
    grid = Grid(world, ["ann", "ben", "cem"], copies=1)
    grid.packs = True
    await grid.gather()

    async def store(client):
        await client.put(FILES, replace(BACKUP, local_copy=how != "without local copy"))
        if how == "offloaded":
            contents = await client.files.catalog.contents()
            offloader = FileOffloader(client.link, contents, home=client.files.device, small=PAGE_SIZE)
            assert not any([one.error async for one in offloader.offload(list(FILES))])

    await grid.run("ann", store)
    return grid


async def thin_out(client):
    await remove(client, *sorted(FILES.keys() - KEPT.keys()))
    await snapshots(client).make()


async def packs(client):
    caps = [(await view(client, path)).current.cap for path in KEPT]
    return {one.block: one.size for cap in caps async for one in blocks_of(cap, client.link.fetch, SHAPE)}


async def copies(client):
    versions = [(await view(client, path)).current for path in KEPT]
    found = await ask_copies(client.link, versions, home=client.files.device)
    return [(one.version.id, one.durable, one.wanted, one.offloaded) for one in found]


@pytest.mark.full
@pytest.mark.parametrize("how", ["without local copy", "offloaded"])
def test_compaction_keeps_the_copies_and_leaves_no_pack_on_this_disk(how):
    async def main(world):
        grid = await stored_elsewhere(world, how)
        await grid.run("ann", thin_out)
        old, counts = await grid.run("ann", packs), await grid.run("ann", copies)
        await grid.run("ann", compact)
        new = await grid.run("ann", packs)
        assert old.keys() & new.keys() and sum(new.values()) < 0.75 * sum(old.values())
        large = [pack for pack, size in (old | new).items() if size > 1024]
        assert not any(one.here for one in await grid.run("ann", lambda client: ask_blocks(client.link, large)))
        for name in grid.members:
            await grid.run(name, empty_bin)
        freed = await grid.run("ann", lambda client: ask_blocks(client.link, sorted(old.keys() - new.keys())))
        assert not any(one.elsewhere for one in freed)
        assert await grid.run("ann", copies) == counts
        assert await grid.run("ann", shown) == [KEPT]

    simulate(main, 0)


def test_survey_downloads_no_pack_while_all_are_in_use():
    async def work(client):
        survey = Survey(
            client.link, await client.files.catalog.contents(), CompactionRules(client.host.clock.now()), SHAPE
        )
        with mock.patch.object(client.link, "fetch", wraps=client.link.fetch) as fetch:
            await survey.measure()
        assert survey.usage.packs.keys() >= (await packs(client)).keys()
        assert survey.usage.packs.keys().isdisjoint(call.args[0] for call in fetch.call_args_list)

    async def main(world):
        await (await stored_elsewhere(world, "without local copy")).run("ann", work)

    simulate(main, 0)


@pytest.mark.full
def test_old_packs_stay_if_a_holder_leaves_meanwhile():
    async def main(world):
        grid = await stored_elsewhere(world, "offloaded")
        await grid.run("ann", thin_out)
        old = await grid.run("ann", packs)
        outcome = await grid.attempt("ann", lambda client: compact(client, lambda: grid.cut_power("cem")))
        assert isinstance(outcome, UnreachableError)
        assert await grid.run("ann", packs) == old

    simulate(main, 0)
