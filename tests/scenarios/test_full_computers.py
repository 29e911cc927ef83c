"""A computer whose free space is below the margin that capsa keeps still backs up to its targets."""

from __future__ import annotations

import asyncio
import io

import pytest

from capsa.api.backup.target_bins import empty_target_bin
from capsa.api.copies.local_copy import wants_local_copy
from capsa.api.files.sources import PutSources
from capsa.client.scan.jobs import Job, PutOptions
from capsa.client.scan.sources import StreamSource
from capsa.core.store.free_space import Margin
from capsa.core.targets.layout import STATES
from capsa.errors import NoSpaceError
from capsa.testing.world.bucket import RequestFault
from capsa.testing.world.places import SimDrive
from tests.scenarios.household import LARGE, USB, Inventory, take_inventory
from tests.scenarios.targets import tell

__all__ = ["tell"]
pytestmark = pytest.mark.full

DISK_SIZE = 10**12
FLOOR = Margin.FLOOR.size_on(DISK_SIZE)


async def leave_free(ann, size):
    """Make Ann's disk a large one that other programs have filled."""
    disk = ann.grid.host("ann").disk
    real_space, before = disk.space, disk.space()[0]
    disk.space = lambda: (size + real_space()[0] - before, DISK_SIZE)
    await asyncio.sleep(10)  # in simulated time, until the node measures its free space again


def test_content_goes_to_the_target_and_metadata_into_the_kept_space(tell):
    async def story(ann):
        await leave_free(ann, FLOOR + 10 * LARGE)
        await ann.put(*"abcd", size=8 * LARGE, local_copy=False)
        await ann.put("small", size=300, local_copy=False)
        await ann.put("private", size=300, local_copy=False, private=True)
        await ann.snapshot()
        await ann.update()
        await ann.check()

    tell(story)


def test_a_stream_goes_straight_to_the_target(tell):
    async def story(ann):
        await leave_free(ann, 2 * FLOOR)
        data = ann.world.rng.randbytes(8 * LARGE)
        job = Job("dump", lambda: StreamSource(io.BytesIO(data)), repeatable=False)
        [stored] = await ann.at("ann", lambda home: home.files().put([job], PutOptions(local_copy=False)))
        assert not (stored.error or stored.local)
        ann.history.append(Inventory(ann.now.files | {"dump": data}, ann.now.snapshots))
        await ann.update()
        await ann.check()

    tell(story)


@pytest.mark.parametrize(("free", "local_copy"), [(2 * FLOOR, True), (FLOOR, False)])
def test_neither_a_local_copy_nor_the_floor_is_used(tell, free, local_copy):
    async def story(ann):
        await leave_free(ann, free)
        with pytest.raises(NoSpaceError, match="keeps 67.1 MB free" if free == FLOOR else "keeps 5.0 GB free"):
            await ann.put("small", size=300, local_copy=local_copy)

    tell(story)


def test_auto_chooses_no_local_copy_even_without_new_content(tell):
    async def story(ann):
        assert await ann.at("ann", wants_local_copy, PutSources([]), "auto", 0)
        await leave_free(ann, 2 * FLOOR)
        assert not await ann.at("ann", wants_local_copy, PutSources([]), "auto", 0)

    tell(story)


def test_one_of_two_disks_is_enough(tell):
    async def story(ann):
        await ann.add(spare := SimDrive(), "/media/spare")
        await ann.update()
        await leave_free(ann, 2 * FLOOR)
        ann.places.pull(spare)
        await ann.put("new", size=8 * LARGE, local_copy=False)
        await ann.update()
        await ann.check()
        ann.places.plug(spare, "/media/spare")
        await ann.update()
        await ann.check(spare)

    tell(story)


@pytest.mark.parametrize("trouble", ["unplugged", "full"])
def test_a_target_that_has_failed_is_tried_again_by_the_next_backup(tell, trouble):
    async def story(ann):
        await ann.put("waiting")
        await leave_free(ann, 2 * FLOOR)
        if trouble == "full":
            ann.usb.quota = 0
        else:
            ann.places.pull(ann.usb)
        await ann.sync()
        files, stored = {"new": ann.world.rng.randbytes(8 * LARGE)}, (await ann.status()).size_bytes
        with pytest.raises(NoSpaceError, match="no target takes the files"):
            await ann.store(files, local_copy=False)
        assert (await ann.status()).size_bytes < stored + LARGE
        ann.usb.quota = float("inf")
        ann.places.plug(ann.usb, USB)
        await asyncio.sleep(60 if trouble == "full" else 0)
        await ann.store(files, local_copy=False)
        await ann.update()
        await ann.check()

    tell(story)


@pytest.mark.safety
def test_files_without_a_local_copy_that_no_finished_update_lists_survive_an_emptied_bin(tell):
    async def story(ann):
        ann.usb.choose_fault = lambda method, name: RequestFault.REFUSED if method == "put" and STATES in name else None
        [stored] = await ann.put("new", size=4 * LARGE, local_copy=False)
        assert not stored.local and (await ann.sync())[0].state == "failed"
        ann.pass_days(30)
        await ann.restart()
        ann.usb.choose_fault, ann.usb.quota = lambda method, name: None, 0
        await ann.sync(drop_removed=True)
        assert (await ann.at("ann", empty_target_bin, "usb")).full
        assert await ann.at("ann", take_inventory) == ann.now
        ann.usb.quota = float("inf")
        await ann.update()
        await ann.check()

    tell(story)
