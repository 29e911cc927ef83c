"""Reaching a node: it may name many addresses, and all of them may be silent."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import cast

import pytest

from capsa.errors import DeadlineError
from capsa.net.base import Connection, Receiver
from capsa.node.members.membership import Members
from capsa.node.peers.links import Links
from capsa.node.settings import Timing
from tests.net.cast import device, make_pool, running
from tests.net.memory_network import MemoryNetwork
from tests.node.relays import members as relays


class BlackHole(MemoryNetwork):
    """Nothing that is dialled ever answers."""

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        await asyncio.get_running_loop().create_future()
        raise AssertionError("unreachable")


async def test_many_silent_addresses_hold_nobody_up() -> None:
    members = cast(Members, SimpleNamespace(addresses=lambda node: ("memory:nobody",) * 16))
    pool = make_pool("near", BlackHole())
    async with running(pool), asyncio.timeout(5):
        with pytest.raises(DeadlineError):
            await Links(pool, members, Timing(ask=0.01)).session(device("far").node)


async def test_a_silent_node_is_sought_through_another_relay() -> None:
    """A session without a relay stays: a slow line is no better when it is dialled again."""
    async with relays(MemoryNetwork(), "memory:r", "rab") as (relay, near, far):
        await far.accept()
        links = Links(near.pool, cast(Members, None), Timing())
        relayed = await near.pool.session(far.node, near.relays.addresses(far.node))
        for node in (relay.node, far.node):
            links.silent(node)
        await relayed.wait_closed()
        assert list(near.pool.sessions) == [relay.node]
