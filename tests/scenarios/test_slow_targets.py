"""A remote target behind a slow or interrupted connection, and the traffic that commands cause on it."""

from __future__ import annotations

import asyncio
import math

import pytest

from capsa.api.backup.targets import sync_targets
from capsa.client import link
from capsa.core.bucket.objects import OBJECTS
from capsa.runtime import loop_time
from capsa.stores.targets.directory import OutOfReachError
from capsa.testing.world.world import simulate
from tests.scenarios.cloud_household import CloudHousehold
from tests.scenarios.household import take_inventory

pytestmark = pytest.mark.full


@pytest.fixture
def tell(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.node.control.targets._ANSWER_SECONDS", 5.0)  # fewer reports of progress save CPU time

    def run(story):
        async def main(world):
            ann = CloudHousehold(world, tmp_path)
            ann.grid.start("ann")
            await story(ann)

        simulate(main, 0)

    return run


def watched(work, report=print):
    """Run a command's work with the watcher that a real command has."""

    async def run(connection):
        watcher = asyncio.create_task(connection.link.waits.run(report))
        try:
            return await work(connection)
        finally:
            watcher.cancel()

    return run


def interrupt(ann, method, seconds):
    """Make the remote unreachable for some time, from the next request of this kind for a data object."""
    end = math.inf

    def drop(its_method, name):
        nonlocal end
        if end == math.inf and its_method == method and f"/{OBJECTS}/" in name:
            end = loop_time() + seconds
        if loop_time() < end < math.inf:
            raise OutOfReachError

    ann.remote.on_request = drop


def count_listings(ann):
    """Return a list that gets an entry for each listing of data objects from now on."""
    listings, page = [], ann.remote.page

    async def counting(folder, after):
        if folder.endswith(OBJECTS) and not after:
            listings.append(folder)
        return await page(folder, after)

    ann.remote.page = counting
    return listings


def test_an_update_and_a_restore_wait_out_an_outage_of_two_minutes_and_say_so(tell):
    async def story(ann):
        said = []
        await ann.back_up(local_copy=False)
        await ann.put("new")
        interrupt(ann, "upload", 120)
        [done] = await ann.at("ann", watched(sync_targets, said.append))
        assert done.state == "current"
        await ann.restart()
        interrupt(ann, "get", 120)
        assert await ann.at("ann", watched(take_inventory, said.append)) == ann.now
        assert said == ["backups has stopped answering. Waiting up to three minutes for it to come back."] * 2

    tell(story)


def test_a_command_waits_beyond_its_timeout_while_the_node_transfers_data(tell, monkeypatch):
    monkeypatch.setattr(link, "ANSWER_SECONDS", 15.0)

    async def story(ann):
        await ann.back_up(local_copy=False)
        await ann.restart()
        ann.service.downlink.rate = 5000
        interrupt(ann, "get", 60)
        assert await ann.at("ann", watched(take_inventory)) == ann.now

    tell(story)


@pytest.mark.parametrize("work", [take_inventory, sync_targets], ids=["restore", "update"])
def test_a_command_lists_the_data_objects_once(tell, work):
    async def story(ann):
        await ann.back_up(local_copy=False)
        await ann.update()
        await ann.restart()
        listings = count_listings(ann)
        await ann.at("ann", work)
        assert len(listings) == 1

    tell(story)
