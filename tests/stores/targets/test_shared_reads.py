"""Requests for one block share a read from a slow target, and do not share its failure."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.ids import BlockId
from capsa.errors import DiskError
from capsa.stores.targets.tier import SharedReads

BLOCK = BlockId(bytes(32))


@pytest.mark.parametrize(("first_read", "reads"), [("succeeds", 1), ("fails", 2), ("is cancelled", 2)])
async def test_repeated_requests_wait_for_the_running_read(first_read, reads):
    shared, may_answer, calls = SharedReads(), asyncio.Event(), []

    async def read():
        calls.append(None)
        is_first = len(calls) == 1
        await may_answer.wait()
        await asyncio.sleep(0)
        if is_first and first_read == "fails":
            raise DiskError("The target does not answer.")
        return b"content"

    first, *repeated = (asyncio.create_task(shared.read(BLOCK, read)) for _ in range(5))
    await asyncio.sleep(0)
    if first_read == "is cancelled":
        first.cancel()
    may_answer.set()

    assert await asyncio.gather(*repeated) == [b"content"] * 4
    await asyncio.gather(first, return_exceptions=True)
    assert len(calls) == reads
