"""A lost computer's newest catalog is gone, and a drive from a drawer has an earlier one."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.copies.reconciliation import repair_copies
from capsa.api.members.lost_catalogs import acknowledge_lost_catalogs
from capsa.api.members.replacement import replace_computer
from capsa.api.members.revoke import revoke
from capsa.client.catalog.recovery import recover
from capsa.core.ids import format_id
from capsa.testing.world.inspection import forget_block, lose_store
from capsa.testing.world.places import SimDrive
from capsa.testing.world.world import simulate
from tests.scenarios.household import Household, take_inventory
from tests.scenarios.lost_catalog import SECOND


async def lose_the_later_catalog(world, folder, *, was_replicated, ending=replace_computer):
    """Return the household once Ann has a new computer, and the contents of the drive in her drawer.

    If the later catalogs were replicated before Ben lost them, no node keeps the head of the drive's catalog.
    """
    ann = Household(world, folder, ["ben"])
    grid = ann.grid
    if not was_replicated:
        grid.change("ben", capacity=0)
    await grid.gather()
    await ann.add(ann.usb)
    await ann.put("old", wait=was_replicated)
    await ann.snapshot()
    await ann.update()
    on_drive = ann.now
    ann.places.pull(ann.usb)
    for path in ("later", "last"):
        await ann.put(path, wait=was_replicated)
        await asyncio.sleep(60)
    await grid.cut_power("ann")
    await grid.cut_power("ben")
    lose_store(grid.host("ben"))
    grid.start("ben")
    ann.add_computer("new", via="ben")
    await grid.wait_connected("new", "ben")
    await ann.at("new", ending, format_id(grid.members["ann"].device.node))
    return ann, on_drive


async def recover_catalogs(home):
    return await recover(home.link, home.owner())


@pytest.mark.safety
@pytest.mark.parametrize("was_replicated", [False, True])
def test_an_update_by_the_replacement_leaves_the_backup_on_the_drive_recoverable(tmp_path, was_replicated):
    async def main(world):
        ann, on_drive = await lose_the_later_catalog(world, tmp_path, was_replicated=was_replicated)
        await ann.add(ann.usb, at="new")
        await ann.update("new")
        assert await ann.recovered() == on_drive
        assert await ann.at("new", take_inventory) == on_drive

    simulate(main, 0)


@pytest.mark.safety
def test_an_update_with_locked_keys_gives_a_second_drive_the_earlier_catalog(tmp_path):
    async def main(world):
        ann, on_drive = await lose_the_later_catalog(world, tmp_path, was_replicated=True)
        await ann.add(ann.usb, at="new")
        await ann.sync("new", locked=True)
        await ann.restart("new")
        await ann.add(second := SimDrive(), SECOND, at="new")
        await ann.sync("new", locked=True)
        assert [await ann.recovered(drive) for drive in (ann.usb, second)] == [on_drive, on_drive]

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("was_replicated", [False, True])
@pytest.mark.parametrize("is_given_up", [False, True])
def test_the_earlier_catalog_outlasts_the_bin_and_reaches_a_second_drive(tmp_path, was_replicated, is_given_up):
    async def main(world):
        ann, on_drive = await lose_the_later_catalog(world, tmp_path, was_replicated=was_replicated)
        if is_given_up:
            await ann.put("early", at="new")
            await ann.at("new", acknowledge_lost_catalogs)
        await ann.add(ann.usb, at="new")
        await ann.update("new")
        await ann.restart("new")
        await ann.grid.wait_connected("new", "ben")
        await ann.put("new", at="new")
        await ann.at("new", repair_copies)
        await ann.add(second := SimDrive(), SECOND, at="new")
        await ann.outlast_bin("new")
        await ann.update("new")
        here = await ann.at("new", take_inventory)
        assert (here.files["old"], here.snapshots) == (on_drive.files["old"], on_drive.snapshots)
        assert [await ann.recovered(drive) for drive in (ann.usb, second)] == [here, here]

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("was_replicated", [False, True])
def test_the_later_head_in_another_folder_of_the_drive_hides_nothing(tmp_path, was_replicated):
    async def main(world):
        ann, on_drive = await lose_the_later_catalog(world, tmp_path, was_replicated=was_replicated, ending=revoke)
        await ann.add(ann.usb, at="new")
        await ann.update("new")
        assert await ann.recovered() == on_drive

    simulate(main, 0)


@pytest.mark.full
def test_an_earlier_catalog_whose_pages_were_released_long_ago_is_saved_from_the_drive(tmp_path):
    async def main(world):
        ann = Household(world, tmp_path, ["ben"])
        grid = ann.grid
        await grid.gather()
        await ann.add(ann.usb)
        await ann.put("old", wait=True)
        await ann.snapshot()
        await ann.update()
        on_drive = ann.now
        ann.places.pull(ann.usb)
        for path in ("a", "b", "c", "d"):
            await ann.put(path, wait=True)
            await asyncio.sleep(60)
        [head] = (await ann.at("ann", lambda home: home.contents())).newest.values()
        for _ in range(2):
            ann.pass_days(20)
            await asyncio.sleep(4000)
        await grid.cut_power("ann")
        for _ in range(5):
            ann.pass_days(10)
            await ann.restart("ben")
            await asyncio.sleep(4000)
        await grid.cut_power("ben")
        await forget_block(grid, "ben", among={head.root_id})
        grid.start("ben")
        ann.add_computer("new", via="ben")
        await grid.wait_connected("new", "ben")
        await ann.at("new", replace_computer, format_id(head.device))
        assert not (await ann.at("new", take_inventory)).files
        await ann.add(ann.usb, at="new")
        await ann.update("new")
        await ann.outlast_bin("new")
        await ann.update("new")
        assert await ann.recovered() == on_drive

    simulate(main, 0)


@pytest.mark.full
def test_a_recovery_that_falls_back_while_the_friend_is_offline_is_not_whole(tmp_path):
    async def main(world):
        ann, _ = await lose_the_later_catalog(world, tmp_path, was_replicated=False)
        await ann.add(ann.usb, at="new")
        await ann.update("new")
        await ann.recover("third", ann.usb.copy())
        recovered = await ann.at("third", recover_catalogs)
        assert (recovered.is_whole, recovered.fallen_back) == (False, (ann.grid.members["ann"].device.node,))

    simulate(main, 0)
