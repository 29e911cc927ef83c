"""Whoever is not admitted yet is served for a while only: an invite is no lease of a connection."""

from __future__ import annotations

import asyncio

from capsa.net.identity import Peer, Role, SharedSecret
from capsa.net.pool import JOINER_SECONDS, Pool
from capsa.testing.sessions import MESSAGES, echo
from capsa.testing.world.loop import run
from tests.net.cast import NETWORK, SECRET, CountedEntropy, device, make_pool, running
from tests.net.memory_network import MemoryNetwork


class Admitter(SharedSecret):
    """Takes everybody for a joiner."""

    def check(self, role: Role, static_public: bytes, payload: bytes) -> Peer:
        return Peer(super().check(role, static_public, payload).node, None, admitted=False)


def test_a_joiner_is_asked_to_leave() -> None:
    async def outstay() -> None:
        network = MemoryNetwork()
        joiner = make_pool("a", network)
        admitter = Admitter(device("b"), NETWORK, SECRET)
        member = Pool({"memory": network}, admitter, echo, entropy=CountedEntropy("b"), messages=MESSAGES)
        async with running(joiner, member):
            await member.listen("memory:b")
            session = await joiner.dial("memory:b")
            async with asyncio.timeout(2 * JOINER_SECONDS):
                await session.wait_closed()

    run(outstay())  # in virtual time
