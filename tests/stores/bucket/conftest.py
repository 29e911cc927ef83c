from __future__ import annotations

import pytest

from capsa.testing.world.bucket import SimBucket
from tests.stores.rigs import BucketRig


@pytest.fixture
def bucket():
    return SimBucket(latency_s=0.05)


@pytest.fixture
def rig(bucket):
    return BucketRig(bucket)
