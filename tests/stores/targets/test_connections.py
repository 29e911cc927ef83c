"""When the connection to a server is closed."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock, Mock

from capsa.stores.targets.connections import SharedRemote
from capsa.testing.world.bucket import SimBucket


async def test_a_connection_is_closed_once_when_it_is_idle_and_never_during_a_request():
    shared = SharedRemote(remote := Mock(bucket=lambda _: SimBucket(), close=AsyncMock()))
    await shared.bucket().get("a", 0, 1)
    await shared.close_if_idle(3600)
    async with shared.request():
        await shared.close_if_idle(0)
    assert remote.close.await_count == 0
    for _ in range(2):
        await shared.close_if_idle(0)
    assert remote.close.await_count == 1


async def test_a_request_waits_while_its_connection_is_being_closed():
    bucket, closed = SimBucket(), asyncio.Event()
    shared = SharedRemote(Mock(bucket=lambda _: bucket, close=closed.wait))
    async with asyncio.TaskGroup() as group:
        group.create_task(shared.close())
        group.create_task(shared.bucket().put("a", [b"x"]))
        await asyncio.sleep(0)
        assert not bucket.requests
        closed.set()
    assert bucket.objects == {"a": b"x"}
