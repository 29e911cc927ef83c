"""How many requests a remote gets, and how many of them overlap. Each one takes several round trips."""

from __future__ import annotations

import pytest

from capsa.core.bucket.objects import OBJECTS, SEGMENT_SIZE
from capsa.runtime import loop_time
from capsa.testing.store_cast import claim_id, make_blocks, running
from capsa.testing.world.bucket import SimRemote, SimService
from capsa.testing.world.places import SimDrive
from capsa.testing.world.targets import recover_from_drive
from capsa.testing.world.world import simulate
from tests.scenarios.cloud_household import PLACE, CloudHousehold
from tests.scenarios.household import take_inventory
from tests.stores.rigs import BucketRig

pytestmark = pytest.mark.full

PHOTOS = 12


def record_object_requests(remote, method):
    """Return a list that gets the simulated time of each such request for an object."""
    times = []

    def record(its_method, name):
        if its_method == method and OBJECTS in name:
            times.append(loop_time())

    remote.on_request = record
    return times


def test_a_recovery_does_not_need_a_request_for_each_large_file(tmp_path):
    async def main(world):
        ann = CloudHousehold(world, tmp_path)
        ann.grid.change("ann", segment_size=SEGMENT_SIZE)
        ann.grid.start("ann")
        await ann.put(*map(str, range(PHOTOS)), size=1_200_000)
        await ann.add_remote()
        await ann.update()
        ann.add_computer("new", bootstrap=(), listen=(), serving=False)
        reads = record_object_requests(ann.connect("new"), "get")
        await ann.at("new", recover_from_drive, PLACE)
        assert 0 < len(reads) < PHOTOS
        assert await ann.at("new", take_inventory) == ann.now

    simulate(main, 0)


def test_five_uploads_wait_for_a_cloud_drive_together():
    async def main(world):
        remote = SimRemote(service := SimService(world.rng), SimDrive())
        service.lag = lambda name: (10.0 if OBJECTS in name else 0.0, 0.0)
        uploads = record_object_requests(remote, "put")
        async with running(BucketRig(remote, segment_size=16_384).make()) as store:
            for block in make_blocks(*[5000] * 30):
                await store.put(claim_id(1), [block])
        assert sum(time < uploads[0] + 10 for time in uploads) == 5

    simulate(main, 0)
