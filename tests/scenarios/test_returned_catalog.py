"""A catalog that was written off returns from a target, without the files that it lists."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.copies.compaction import compact
from capsa.api.copies.reconciliation import repair_copies
from capsa.api.health.assessment import ask_health
from capsa.api.members.lost_catalogs import acknowledge_lost_catalogs
from capsa.api.members.replacement import replace_computer
from capsa.api.members.revoke import revoke
from capsa.api.snapshots.listing import list_snapshots
from capsa.api.targets.tasks import remove_target
from capsa.client.copies.replication import cached_summary
from capsa.core.health.files import Safety
from capsa.core.ids import format_id
from capsa.testing.world.places import SimDrive
from capsa.testing.world.world import simulate
from tests.scenarios.household import USB, Household, take_inventory
from tests.scenarios.lost_catalog import SECOND, lose_the_catalog

pytestmark = pytest.mark.full


async def lose_all_but_the_drive(world, folder, *, counted=True, **options):
    """Return the household once Ann's new computer has her drive as a target, and nothing else has her old files."""
    ann = await lose_the_catalog(world, folder, **options)
    if counted:
        await ann.at("new", acknowledge_lost_catalogs)
        assert (await ann.at("new", ask_health)).safety is Safety.SAFE
    await ann.add(ann.usb, at="new")
    return ann


@pytest.mark.parametrize("counted", [True, False])
def test_its_snapshot_is_not_listed_as_sound_once_the_drive_is_pulled(tmp_path, counted):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path, counted=counted)
        await ann.at("new", list_snapshots)
        ann.grid.places("new").pull(ann.usb)
        await ann.restart("new")
        await ann.grid.wait_connected("new", "ben")
        await asyncio.sleep(60)
        assert [one.unchecked for one in await ann.at("new", list_snapshots)] == [("usb",)]

    simulate(main, 0)


def test_the_status_is_not_green_until_a_repair_has_copied_its_files(tmp_path):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path)
        assert (await ann.at("new", ask_health)).safety is not Safety.SAFE
        await ann.at("new", repair_copies)
        ann.grid.places("new").pull(ann.usb)
        await asyncio.sleep(60)
        assert await ann.at("new", take_inventory) == ann.now
        assert (await ann.at("new", ask_health)).safety is Safety.SAFE

    simulate(main, 0)


async def add_second_drive(ann):
    """Fill a second drive before anything has read the first one; return it."""
    places, second = ann.grid.places("new"), SimDrive()
    places.pull(ann.usb)
    await ann.add(second, SECOND, at="new")
    await ann.update("new")
    await ann.add(ann.usb, at="new")
    return second


async def is_current(ann, name):
    return next(line.is_current for line in await ann.lines("new") if line.name == name)


@pytest.mark.parametrize("counted", [True, False])
def test_one_update_copies_its_files_to_a_second_drive(tmp_path, counted):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path, counted=counted)
        await ann.add(second := SimDrive(), SECOND, at="new")
        await ann.update("new")
        await ann.check(second)

    simulate(main, 0)


@pytest.mark.parametrize("locked", [False, True])
@pytest.mark.parametrize("friend_sleeps", [False, True])
def test_a_second_drive_is_not_current_while_the_first_one_is_pulled(tmp_path, locked, friend_sleeps):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path)
        second, places = await add_second_drive(ann), ann.grid.places("new")
        await ann.at("new", list_snapshots)
        places.pull(ann.usb)
        if friend_sleeps:
            await ann.grid.cut_power("ben")
        await ann.restart("new")
        await asyncio.sleep(60)
        assert not await is_current(ann, "second")
        [update] = await ann.sync("new", names=["second"], locked=locked)
        assert (update.state, "revoked computers" in update.failure) == ("failed", True)

        places.plug(ann.usb, USB)
        await ann.update("new")
        await ann.check(second)

    simulate(main, 0)


def test_a_drive_that_was_away_during_the_repair_is_updated_when_it_returns(tmp_path):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path)
        second, places = await add_second_drive(ann), ann.grid.places("new")
        places.pull(second)
        await ann.at("new", repair_copies)
        assert not await is_current(ann, "second")
        places.plug(second, SECOND)
        await ann.until(lambda: is_current(ann, "second"))
        await ann.check(second)

    simulate(main, 0)


def test_a_failed_update_does_not_make_the_status_call_the_files_on_the_drive_lost(tmp_path):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path)
        await ann.at("new", list_snapshots)
        assert [one.state for one in await ann.sync("new", locked=True)] == ["failed"]
        assert "may be on usb" in (await ann.at("new", ask_health)).sentence

    simulate(main, 0)


def test_updates_succeed_again_once_the_files_of_a_lost_drive_are_removed(tmp_path):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path)
        second = await add_second_drive(ann)
        await ann.at("new", list_snapshots)
        ann.grid.places("new").pull(ann.usb)
        await ann.at("new", remove_target, "usb", force=True)
        assert [one.state for one in await ann.sync("new")] == ["failed"]
        await ann.forget_snapshots("new")
        await ann.remove("old", "new")
        await ann.update("new")
        await ann.check(second)

    simulate(main, 0)


def test_no_loss_stays_on_record_once_a_replacement_has_updated_the_drive(tmp_path):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path, replaces=True)
        await ann.update("new")
        assert not (await ann.at("new", lambda home: cached_summary(home.link))).suspects_loss
        assert await is_current(ann, "usb")

    simulate(main, 0)


def test_its_files_are_copied_although_a_member_has_never_answered(tmp_path):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path, counted=False, absent=["cat"])
        ann.pass_days(40)
        await ann.add(second := SimDrive(), SECOND, at="new")
        await ann.update("new")
        await ann.check(second)

    simulate(main, 0)


@pytest.mark.parametrize("was_read", [True, False])
def test_its_files_are_copied_although_another_computer_has_repaired_them(tmp_path, was_read):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path)
        second = await add_second_drive(ann)
        if was_read:
            await ann.at("new", ask_health)
        ann.grid.places("new").pull(ann.usb)
        ann.add_computer("laptop", via="ben")
        await ann.grid.wait_connected("laptop", "new", "ben")
        await ann.add(ann.usb, at="laptop")
        await ann.at("laptop", repair_copies)
        await asyncio.sleep(120)
        await ann.update("new")
        await ann.check(second)

    simulate(main, 0)


def test_inherited_files_that_another_computer_has_compacted_are_not_taken_for_unclaimed(tmp_path):
    async def main(world):
        ann = Household(world, tmp_path, ["ben"])
        await ann.grid.gather()
        await ann.put(*"abcdef", size=10_000, wait=True)
        for name in "bcdef":
            await ann.remove(name)
        await ann.grid.wait_replicated("ann", within=60)
        await ann.grid.cut_power("ann")
        for name in ("new", "laptop"):
            ann.add_computer(name, via="ben")
        await ann.grid.wait_connected("new", "laptop", "ben")
        await ann.at("new", revoke, format_id(ann.grid.members["ann"].device.node))
        await ann.add(ann.usb, at="new")
        await ann.update("new")
        await asyncio.sleep(60)
        assert (await ann.at("laptop", compact, puts=True)).moved
        await asyncio.sleep(60)
        await ann.at("new", ask_health)
        await ann.update("new", locked=True)

    simulate(main, 0)


@pytest.mark.parametrize(("has_later_backup", "locked"), [(False, False), (True, False), (True, True)])
def test_a_drive_gets_what_the_next_drive_of_the_same_command_has_brought(tmp_path, has_later_backup, locked):
    async def main(world):
        if has_later_backup:
            ann = Household(world, tmp_path)
            await ann.grid.gather()
            await ann.add(second := SimDrive(), SECOND)
            await ann.add(ann.usb)
            for name, drive in (("old", second), ("later", ann.usb)):
                await ann.put(name)
                await ann.update()
                ann.places.pull(drive)
            await ann.grid.cut_power("ann")
            await ann.recover("new", second)
            await asyncio.sleep(1)
            await ann.at("new", replace_computer, "ann")
            await ann.add(ann.usb, at="new")
        else:
            ann = await lose_all_but_the_drive(world, tmp_path, replaces=True)
            second = await add_second_drive(ann)
        await ann.update("new", names=["second", "usb"], locked=locked)
        await ann.check(second)

    simulate(main, 0)
