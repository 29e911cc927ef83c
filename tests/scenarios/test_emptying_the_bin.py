"""Emptying the bin deletes nothing that a running put may still need."""

from __future__ import annotations

import pytest

from capsa.core.control.commands import EmptyBin, OpenPuts
from capsa.errors import BusyError
from capsa.testing.world.world import simulate
from tests.scenarios.household import LARGE, Household


@pytest.mark.safety
def test_the_bin_is_not_emptied_while_a_put_is_running(tmp_path):
    async def empty_during_a_put(home):
        await home.link.ask(OpenPuts((b"n" * 32,), (bytes(range(16)),)))
        with pytest.raises(BusyError, match="while files are being stored"):
            await home.link.ask(EmptyBin())

    async def main(world):
        ann = Household(world, tmp_path)
        await ann.grid.gather()
        await ann.put("film")
        await ann.remove("film")
        await ann.at("ann", empty_during_a_put)
        assert (await ann.status()).size_bytes > LARGE
        await ann.at("ann", lambda home: home.link.ask(EmptyBin()))
        assert (await ann.status()).size_bytes < LARGE

    simulate(main, 0)
