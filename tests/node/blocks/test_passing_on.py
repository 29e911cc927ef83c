"""Blocks that nodes pass on for others, who wait neither in a circle, nor for ever."""

from __future__ import annotations

import asyncio
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.ids import NodeId, block_id
from capsa.core.messages import Message, PassedOn, PassOn
from capsa.net import rpc
from capsa.net.rpc import Answer, RequestLimiter
from capsa.net.session import Session
from tests.node.liar import Liar, lying
from tests.node.network import FAST, PATIENCE_SECONDS, live, noise

SIZE = 1_000
NAMES = ("ann", "bob", "cid")


async def pass_on(eye: Liar, name: str, seed: str, *route: NodeId) -> tuple[bytes, ...]:
    """Have a node keep a block and pass it on; who has it besides."""
    data = noise(SIZE, seed)
    session = await eye.session(name)
    ask = PassOn(bytes(16), (block_id(data),), (SIZE,), route)
    reply = await session.call(ask, [data], timeout=PATIENCE_SECONDS)
    assert isinstance(reply.body, PassedOn)
    return reply.body.nodes


@pytest.mark.full
async def test_nodes_that_pass_on_to_each_other_do_not_wait_in_a_circle(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each has as much for the next as a session carries, and that one is to pass it on to the third."""
    monkeypatch.setattr(rpc, "RequestLimiter", partial(RequestLimiter, size_max=16 * SIZE))
    async with live(tmp_path, "") as network:
        for name in NAMES:
            await network.up(name, timing=replace(FAST, transfer=10 * PATIENCE_SECONDS))
        await network.acquainted(*NAMES)
        nodes = [network.node(name) for name in NAMES]
        async with lying(network, "eye", capacity=0) as eye, asyncio.TaskGroup() as group:
            for load in range(48):
                for at, name in enumerate(NAMES):
                    route = nodes[at - 2], nodes[at - 1]
                    group.create_task(pass_on(eye, name, f"{name} {load}", *route))


class Silent(Liar):
    """It never answers who has something to pass on."""

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, PassOn):
            await asyncio.get_running_loop().create_future()
        return await super()._handle(session, message, payload)


@pytest.mark.full
async def test_who_holds_up_what_is_passed_on_is_left_out_then(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network, lying(network, "eve", kind=Silent) as eve:
        await network.up("cid", timing=replace(FAST, transfer=1.0))
        await network.acquainted("ann", "bob", "cid", "eve")
        async with lying(network, "eye", capacity=0) as eye:
            route = eve.node, network.node("bob")
            assert await pass_on(eye, "cid", "first", *route) == ()
            assert await pass_on(eye, "cid", "second", *route) == (network.node("bob"),)
