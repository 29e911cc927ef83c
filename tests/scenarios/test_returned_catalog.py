"""A catalog that was written off returns from a target, without the files that it lists."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.copies.reconciliation import repair_copies
from capsa.api.health.verdict import ask_health
from capsa.api.members.revoke import revoke
from capsa.api.snapshots.listing import list_snapshots
from capsa.core.health.files import Safety
from capsa.core.ids import format_id
from capsa.testing.world.inspection import lose_store
from capsa.testing.world.world import simulate
from tests.scenarios.household import Household, take_inventory

pytestmark = pytest.mark.gate


async def lose_all_but_the_drive(world, folder, *, counted=True):
    """Return the household once Ann's new computer has her drive as a target, and nothing else has her old files."""
    ann = Household(world, folder, ["ben"])
    circle = ann.circle
    await circle.gather()
    await ann.add(ann.usb)
    await ann.put("old", wait=True)
    await ann.snapshot()
    await ann.update()
    ann.places.pull(ann.usb)
    await circle.cut_power("ann")
    await circle.cut_power("ben")
    lose_store(circle.host("ben"))
    circle.start("ben")
    ann.add_computer("new", via="ben")
    await circle.met("new", "ben")
    await ann.at("new", revoke, format_id(circle.members["ann"].device.node))
    await ann.put("new", at="new", wait=True)
    await asyncio.sleep(60)
    if counted:
        assert (await ann.at("new", ask_health)).safety is Safety.SAFE
    await ann.add(ann.usb, at="new")
    return ann


@pytest.mark.parametrize("counted", [True, False])
def test_its_snapshot_is_not_listed_as_sound_once_the_drive_is_pulled(tmp_path, counted):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path, counted=counted)
        await ann.at("new", list_snapshots)
        ann.circle.places("new").pull(ann.usb)
        await ann.restart("new")
        await ann.circle.met("new", "ben")
        await asyncio.sleep(60)
        assert [one.unchecked for one in await ann.at("new", list_snapshots)] == [("usb",)]

    simulate(main, 0)


def test_the_status_is_not_green_until_a_repair_has_copied_its_files(tmp_path):
    async def main(world):
        ann = await lose_all_but_the_drive(world, tmp_path)
        assert (await ann.at("new", ask_health)).safety is not Safety.SAFE
        await ann.at("new", repair_copies)
        ann.circle.places("new").pull(ann.usb)
        await asyncio.sleep(60)
        assert await ann.at("new", take_inventory) == ann.now
        assert (await ann.at("new", ask_health)).safety is Safety.SAFE

    simulate(main, 0)
