"""A relayed connection whose far end has a slow line."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.members.features import RELAY
from capsa.core.messages import Ping, Pong
from capsa.net.throttle import LimitedTransport, RateLimit
from capsa.testing.world.loop import run
from tests.net.memory_network import MemoryNetwork
from tests.node.relays import LIMIT, Member, members

RATE = 20_000


@pytest.mark.gate
def test_a_slow_line_behind_a_relay_takes_its_time() -> None:
    """All that may be under way takes it longer than one answer may take."""

    async def main() -> None:
        network = MemoryNetwork()
        slow = LimitedTransport(network, None, RateLimit(RATE))
        async with members(network, "memory:r", "ra") as (relay, near):
            far = Member("b", slow, limit=LIMIT, features=(RELAY,))
            async with asyncio.TaskGroup() as group:
                owned = group.create_task(far.run())
                await far.pool.dial("memory:r")
                await far.accept()
                session = await near.pool.session(far.node, near.relays.addresses(far.node))
                reply = await session.call(Ping(2), [bytes(100 * RATE)], timeout=30)
                assert reply.body == Pong(2)
                assert len(relay.payloads) > 100 * RATE
                owned.cancel()

    run(main())
