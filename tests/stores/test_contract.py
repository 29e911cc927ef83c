"""Every store, and every wrapper, passes the public conformance suite."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from capsa.api.runtime import ThreadWorkers
from capsa.stores.disk import SystemDisk
from capsa.testing.store_care import CARE_CHECKS
from capsa.testing.store_cast import StoreRig
from capsa.testing.stores import STORE_CHECKS, StoreCheck
from capsa.testing.world.bucket import SimBucket
from tests.stores.rigs import BucketRig, InlineWorkers, MemoryRig, SegmentRig, WrappedRig, sim_disk
from tests.variants import few


@pytest.fixture(params=few(["memory", "segments", "bucket", "simulated", "wrapped"], 3))
def rig(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[StoreRig]:
    workers = ThreadWorkers()
    match request.param:
        case "memory":
            yield MemoryRig()
        case "segments":
            yield SegmentRig(SystemDisk(tmp_path), workers)
        case "bucket":
            yield BucketRig(SimBucket(), SystemDisk(tmp_path), workers)
        case "simulated":
            yield SegmentRig(sim_disk(), InlineWorkers())
        case "wrapped":
            yield WrappedRig(SystemDisk(tmp_path), workers)
    workers.close()


CHECKS = [*STORE_CHECKS, *CARE_CHECKS]


@pytest.mark.parametrize("check", CHECKS, ids=lambda check: check.__name__.removeprefix("check_"))
async def test_contract(check: StoreCheck, rig: StoreRig) -> None:
    await check(rig)
