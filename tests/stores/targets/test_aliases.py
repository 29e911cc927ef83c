"""A second name of a folder is told from a copy of it."""

from __future__ import annotations

import asyncio

import pytest

from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.aliases import is_same_folder
from capsa.testing.world.bucket import SimRemote, SimService
from capsa.testing.world.places import SimDrive
from capsa.testing.world.sources import SeededEntropy, VirtualClock
from capsa.testing.world.world import simulate


@pytest.mark.safety
@pytest.mark.parametrize("is_mirror", [False, True])
def test_a_mirror_that_follows_within_seconds_is_not_taken_for_a_second_name(is_mirror):
    async def main(world):
        def connect(drive):
            return Requests(SimRemote(SimService(world.rng), drive), VirtualClock(), SeededEntropy(0, "pauses"))

        original, mirror = SimDrive(), SimDrive()
        asyncio.get_running_loop().call_later(5, lambda: mirror.objects.update(original.objects))
        other = mirror if is_mirror else original
        assert await is_same_folder(connect(original), connect(other), b"token") != is_mirror

    simulate(main, 0)
