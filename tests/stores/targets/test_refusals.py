"""Only an error that a server keeps giving for an upload can make it count as full."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from capsa.errors import CapsaError, NoSpaceError
from capsa.stores.bucket.base import BucketError, BucketRefusedError, SilenceError, ThrottledError, UnansweredError
from capsa.stores.targets.refusals import FailedWrites, WatchedBucket


@pytest.mark.safety
@pytest.mark.parametrize(
    ("kind", "means_full"),
    [
        (BucketRefusedError, [True, True]),
        (BucketError, [False, True]),
        (SilenceError, [False, False]),
        (ThrottledError, [False, False]),
        (UnansweredError, [False, False]),
    ],
)
async def test_a_passing_fault_of_a_server_does_not_count_as_a_lack_of_space(kind, means_full):
    async def put(name, pieces):
        raise kind("The upload has failed.")

    failed = FailedWrites()
    failed.mean_full = True
    bucket = WatchedBucket(SimpleNamespace(location="server", page_size=1, billed_days_min=0, put=put), failed)
    for is_full in means_full:
        with pytest.raises(CapsaError) as caught:
            await bucket.put("object", [b"data"])
        assert isinstance(caught.value, NoSpaceError) == is_full
