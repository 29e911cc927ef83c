"""Lose a computer together with its newest catalog."""

from __future__ import annotations

import asyncio

from capsa.api.members.replacement import replace_computer
from capsa.api.members.revoke import revoke
from capsa.core.ids import format_id
from capsa.testing.world.inspection import lose_store
from tests.scenarios.household import Household

SECOND = "/media/second"


async def lose_the_catalog(world, folder, *, absent=(), replaces=False):
    """Return the household once Ann has a new computer, and only a drive in her drawer has her old files."""
    ann = Household(world, folder, ["ben", *absent])
    grid = ann.grid
    await grid.gather()
    for name in absent:
        await grid.cut_power(name)
    await ann.add(ann.usb)
    await ann.put("old", wait=True)
    await ann.snapshot()
    await ann.update()
    ann.places.pull(ann.usb)
    await grid.cut_power("ann")
    await grid.cut_power("ben")
    lose_store(grid.host("ben"))
    grid.start("ben")
    ann.add_computer("new", via="ben")
    await grid.wait_connected("new", "ben")
    await ann.at("new", replace_computer if replaces else revoke, format_id(grid.members["ann"].device.node))
    await ann.put("new", at="new", wait=True)
    await asyncio.sleep(60)
    return ann
