"""A command's wait for a silent node has a bound of its own, whatever the local node reports."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from capsa.client.outages import OUTAGE_SECONDS, OutageWaiter
from capsa.core.members.named_nodes import NamedNode
from capsa.errors import UnreachableError
from capsa.runtime import loop_time
from capsa.testing.world.world import simulate


def test_a_node_that_stays_listed_as_silent_is_awaited_only_once():
    async def list_outages(message):
        return SimpleNamespace(nodes=[NamedNode(bytes(32), bytes(32), "Ben")])

    async def request():
        raise UnreachableError("No node answers.")

    async def main(world):
        waiter, began = OutageWaiter(list_outages), loop_time()
        waiter.on_wait = lambda names: None
        for _ in range(2):
            with pytest.raises(UnreachableError):
                await waiter.repeat(request)
        assert loop_time() - began == pytest.approx(OUTAGE_SECONDS, abs=2)

    simulate(main, 0)
