"""Blocks that a node repairs reach its bucket without waiting for an owner to ask for a receipt."""

from __future__ import annotations

import asyncio

import pytest

from tests.scenarios.buckets import scenario
from tests.variants import few

pytestmark = pytest.mark.full


@pytest.mark.parametrize("is_owner_online", [False, True])
@pytest.mark.parametrize("seed", few(range(5)))
def test_an_emptied_bucket_has_its_data_again_within_a_minute(seed, is_owner_online):
    async def main(friends):
        expired = list(friends.bucket.objects)
        await friends.put("later")
        if not is_owner_online:
            await friends.grid.host("ann").stop()
        for name in expired:
            del friends.bucket.objects[name]
        await asyncio.sleep(50)

    scenario(main, seed)
