"""What a laptop does offline survives a compaction on the desktop."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from capsa.client.bin.listing import ask_blocks
from capsa.client.bin.restorer import RestoreRequest
from capsa.client.catalog.versions import number_removed, pick_removed
from capsa.client.compaction.conflicts import resolve_conflicts
from capsa.client.copies.replication import ask_replication, wait_for_census
from capsa.client.needs.unneeded import ClaimSweeper
from capsa.client.search.index import NameIndex
from capsa.core.catalog.moves import Route
from capsa.core.search.lines import REMOVED
from capsa.core.snapshots.record import SHARED
from capsa.testing.world.members import Grid
from capsa.testing.world.world import simulate
from tests.scenarios.rewrites import (
    BACKUP,
    DATA,
    OTHERS,
    compact,
    empty_bin,
    remove,
    shown,
    snapshots,
    view,
)

pytestmark = pytest.mark.gate


def crossed(offline, check, desktop=compact):
    """Let both computers act unaware of each other; then call `check` with a desktop's command and the grid."""

    async def main(world):
        grid = Grid(world, ["ann", "ben"], copies=2)
        grid.packs = True
        grid.add(grid.new_device("laptop", of="ann", via="ann"))
        await grid.gather()
        await grid.put("ann", {"file": DATA, **OTHERS}, BACKUP)
        await grid.run("laptop", view)
        await grid.cut_power("laptop")
        grid.add(grid.newcomer("cem", grid.invite(), via="ann"))  # takes the laptop's copy of the new packs
        grid.start("cem")
        await grid.wait_connected("ann", "ben", "cem")
        await grid.run("ann", lambda client: remove(client, *OTHERS))
        await grid.run("ann", desktop)
        await asyncio.sleep(10)
        for name in ("ann", "ben", "cem"):
            await grid.cut_power(name)
        grid.start("laptop")
        await grid.run("laptop", offline)
        grid.start("ann", "ben", "cem")
        await grid.wait_connected()
        await asyncio.sleep(60)
        await grid.run("ann", lambda client: check(client, grid))

    simulate(main, 0)


async def empty_bins(grid):
    for name in grid.members:
        await grid.run(name, empty_bin)


async def rm(client):
    await remove(client, "file")


async def mv(client, source="file", target="renamed"):
    assert [one async for one in client.files.mover.carry(Route(source, target, move=True))]


async def share(client):
    await client.files.catalog.pin((await view(client)).current)


async def put(client):
    await client.put({"file": DATA}, BACKUP)


async def more_copies(client):
    await client.put({"file": DATA}, replace(BACKUP, copies=3))


async def retain(client):
    await client.put({"file": DATA}, replace(BACKUP, retain_until=int(client.host.clock.now()) + 9999))


async def restore(client):
    await client.files.restorer.restore([RestoreRequest(pick_removed(await view(client), None), "file")])


@pytest.mark.safety
@pytest.mark.parametrize("desktop", [compact, more_copies])
def test_a_file_removed_offline_stays_removed_after_another_computer_repacks_it_or_adds_copies(desktop):
    async def check(client, grid):
        assert not (await view(client)).versions and not (await grid.run("laptop", view)).versions
        [successor] = (await view(client)).implicitly_removed
        assert not await resolve_conflicts(client.files)
        assert not (await view(client)).implicitly_removed
        await empty_bins(grid)
        [pack] = await ask_blocks(client.link, [successor.root])
        assert not pack.here + pack.elsewhere

    crossed(rm, check, desktop)


@pytest.mark.full
@pytest.mark.parametrize("is_built_before", [True, False])
def test_search_index_knows_that_the_file_is_removed(tmp_path, is_built_before):
    async def states(client):
        contents = await client.files.catalog.contents()
        index = NameIndex(tmp_path, contents.owner.keys, client.host.workers, contents)
        return {facts[0] async for part, _ in index.parts() for facts in part.all_facts()}

    async def desktop(client):
        await compact(client)
        assert not is_built_before or 0 in await states(client)

    async def check(client, grid):
        assert await states(client) == {REMOVED}

    crossed(rm, check, desktop)


@pytest.mark.full
@pytest.mark.parametrize("bring_back", [restore, put])
def test_removed_file_can_be_brought_back(bring_back):
    async def check(client, grid):
        await bring_back(client)
        await resolve_conflicts(client.files)
        await empty_bins(grid)
        assert await grid.get_path("laptop", "file") == DATA

    crossed(rm, check)


@pytest.mark.full
def test_renamed_file_has_one_name_and_can_be_moved_back():
    async def check(client, grid):
        assert not (await view(client)).versions
        await resolve_conflicts(client.files)
        assert not number_removed(await view(client))
        await empty_bins(grid)
        await mv(client, "renamed", "file")
        assert await client.get_path("file") == DATA

    crossed(mv, check)


@pytest.mark.full
def test_recording_a_rename_leaves_the_release_of_the_compacted_version_to_reconciliation():
    async def check(client, grid):
        [successor] = (await view(client)).implicitly_removed
        await resolve_conflicts(client.files)
        assert not (await view(client)).implicitly_removed
        assert (await ask_replication(client.link, [successor.claim]))[successor.claim].claimed
        notes = SimpleNamespace(read=lambda name: b"", write=lambda name, data: None)
        await wait_for_census(client.link)
        await ClaimSweeper(client.files.recorder, notes, []).run()
        assert (await ask_replication(client.link, [successor.claim]))[successor.claim].released

    crossed(mv, check)


@pytest.mark.safety
@pytest.mark.parametrize(("offline", "desktop"), [(retain, compact), (rm, retain)])
def test_a_retained_file_survives_concurrent_compaction_or_removal_on_another_computer(offline, desktop):
    async def check(client, grid):
        await resolve_conflicts(client.files)
        await empty_bins(grid)
        assert (await view(client)).current.retain_until
        assert await client.get_path("file") == DATA

    crossed(offline, check, desktop)


@pytest.mark.parametrize("desktop", [compact, pytest.param(more_copies, marks=pytest.mark.full)])
def test_shared_cap_has_its_packs_claimed_back(desktop):
    async def check(client, grid):
        [shared] = (await view(client)).removed
        assert not await resolve_conflicts(client.files)
        after = await view(client)
        await empty_bins(grid)
        assert await grid.get("ben", shared.cap) == DATA
        assert not await resolve_conflicts(client.files) and await view(client) == after
        await rm(client)
        assert not await resolve_conflicts(client.files) and not (await view(client)).versions

    crossed(share, check, desktop)


@pytest.mark.full
@pytest.mark.parametrize("path", ["file", "renamed"])
def test_shared_cap_that_cannot_be_kept_is_reported_until_it_is_shared_again(path):
    async def check(client, grid):
        await (empty_bins(grid) if path == "file" else mv(client))
        assert await resolve_conflicts(client.files) == [path]
        await client.files.catalog.pin((await view(client, path)).current)
        assert not await resolve_conflicts(client.files)
        assert await client.get_path(path) == DATA

    crossed(share, check)


@pytest.mark.full
def test_shared_folder_keeps_the_old_packs():
    async def check(client, grid):
        await empty_bins(grid)
        await grid.cut_power("laptop")
        assert await shown(client) == [{"file": DATA, **OTHERS}]

    crossed(lambda client: snapshots(client).make("", SHARED), check)
