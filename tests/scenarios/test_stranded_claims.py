"""A revoked computer has left a claim that has lost a block. A target does without it only while nothing needs it."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.members.revoke import revoke
from capsa.api.snapshots.listing import list_snapshots
from capsa.api.targets.tasks import remove_target
from capsa.core.ids import format_id
from capsa.testing.world.inspection import forget_block
from capsa.testing.world.places import SimDrive
from capsa.testing.world.world import simulate
from tests.scenarios.household import USB, Household

pytestmark = pytest.mark.gate


async def find_roots(home):
    """Return the blocks at which the catalog and the file `damaged` begin."""
    contents = await home.contents()
    views = await contents.look_up_all(["damaged"])
    return contents.roots[home.home.node].id, views["damaged"].current.root


async def strand(world, folder, *, loses_catalog=True):
    """Return the household and a second drive of Ann's new computer. Only the first drive has all her old files."""
    ann = Household(world, folder, ["ben"])
    grid = ann.grid
    await grid.gather()
    await ann.add(ann.usb)
    await ann.update()  # which records the target, so that only the last catalog lists the file
    await ann.put("damaged", wait=True)
    await ann.update()
    await grid.wait_replicated("ann", within=60)
    catalog, file = await ann.at("ann", find_roots)
    ann.places.pull(ann.usb)
    await grid.cut_power("ann")
    await grid.cut_power("ben")
    for block in (file, catalog) if loses_catalog else (file,):
        await forget_block(grid, "ben", among={block})
    grid.start("ben")
    ann.add_computer("new", via="ben")
    await grid.wait_connected("new", "ben")
    await ann.at("new", revoke, format_id(grid.members["ann"].device.node))
    await asyncio.sleep(60)
    await ann.put("new", at="new", wait=True)
    await ann.add(second := SimDrive(), "/media/second", at="new")
    return ann, second


def test_an_update_fails_while_the_catalog_needs_the_claim(tmp_path):
    async def main(world):
        ann, _ = await strand(world, tmp_path, loses_catalog=False)
        [update] = await ann.sync("new")
        assert update.failure == "second lacks 1 block that nothing within reach has."

    simulate(main, 0)


@pytest.mark.parametrize("check", [False, True])
def test_updates_succeed_if_nothing_needs_it_also_with_locked_keys_and_a_sleeping_friend(tmp_path, check):
    async def main(world):
        ann, second = await strand(world, tmp_path)
        await ann.update("new")
        await ann.put("later", at="new", wait=True)
        await ann.grid.cut_power("ben")
        await ann.restart("new")
        await ann.update("new", locked=True, check=check)
        assert {"new", "later"} <= set((await ann.recovered(second)).files)

    simulate(main, 0)


def test_the_first_update_of_a_target_that_is_added_again_succeeds(tmp_path):
    async def main(world):
        ann, second = await strand(world, tmp_path)
        await ann.update("new")
        await ann.at("new", remove_target, "second")
        await ann.add(second, "/media/second", at="new")
        await ann.update("new")

    simulate(main, 0)


@pytest.mark.safety
@pytest.mark.parametrize("locked", [False, True])
def test_a_target_update_fails_if_a_lost_catalog_reappears_and_needs_unreachable_data(tmp_path, locked):
    async def main(world):
        ann, second = await strand(world, tmp_path)
        places = ann.grid.places("new")
        await ann.update("new")
        await ann.add(ann.usb, at="new")
        await ann.at("new", list_snapshots)
        places.pull(ann.usb)
        assert [one.state for one in await ann.sync("new", names=["second"], locked=locked)] == ["failed"]
        places.plug(ann.usb, USB)
        assert all(line.is_present for line in await ann.lines("new"))
        await ann.update("new")
        await ann.check(second)

    simulate(main, 0)
