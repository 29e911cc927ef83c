"""The requests and the bytes that a restore costs, which asks for many blocks at once."""

from __future__ import annotations

import asyncio
from random import Random

import pytest

from capsa.core.batches import batched
from capsa.core.bucket.objects import ObjectName
from capsa.runtime import concurrently, in_parallel
from capsa.stores.bucket.ranges import OBJECTS_AHEAD, RangeReader
from capsa.stores.bucket.table import StoredObject
from tests.stores.bucket.steps import virtual

pytestmark = pytest.mark.full

# These sizes are a thousandth of the real ones, so the objects stand for 1 GB.
BLOCK_SIZE, OBJECT_SIZE, WINDOWS_IN_OBJECT = 1000, 16_000, 4
OBJECTS = [StoredObject(number, ObjectName(number, "node", OBJECT_SIZE, 0, ""), "", b"") for number in range(64)]
READERS = 30


class Server:
    """Answers reads out of order, and records their sizes."""

    def __init__(self):
        self._rng = Random(0)
        self.contents = {str(one.name): self._rng.randbytes(OBJECT_SIZE) for one in OBJECTS}
        self.sizes = []
        self.windows_at_once = self._windows = 0

    async def get(self, name, start, stop):
        self.sizes.append(stop - start)
        self._windows += (is_window := stop - start > BLOCK_SIZE)
        self.windows_at_once = max(self.windows_at_once, self._windows)
        await asyncio.sleep(self._rng.uniform(0.1, 0.4))
        self._windows -= is_window
        return self.contents[name][start:stop], None


async def restore(every):
    server = Server()
    reader = RangeReader(server, 16 * 1024, is_wide=True)

    async def read(block):
        stored, start = block
        data = await reader.read_block(stored, start, start + BLOCK_SIZE, OBJECTS[stored.number + 1 :][:OBJECTS_AHEAD])
        assert data == server.contents[str(stored.name)][start : start + BLOCK_SIZE]

    blocks = [(one, start) for one in OBJECTS for start in range(0, OBJECT_SIZE, every * BLOCK_SIZE)]
    async with asyncio.TaskGroup() as group:
        running = group.create_task(reader.run())
        await in_parallel(read, blocks, READERS)
        running.cancel()
    return server


@virtual
async def test_a_wide_reader_needs_about_one_request_for_each_window():
    server = await restore(every=1)
    assert len(server.sizes) <= WINDOWS_IN_OBJECT * len(OBJECTS) + READERS
    assert sum(server.sizes) <= 1.01 * OBJECT_SIZE * len(OBJECTS)
    assert server.windows_at_once == 8  # more would only take memory


@virtual
async def test_a_wide_reader_of_every_other_block_downloads_only_these():
    assert sum((await restore(every=2)).sizes) == OBJECT_SIZE * len(OBJECTS) // 2


class Line(Server):
    """Its answers share a connection of `rate` bytes per second."""

    def __init__(self, rate):
        super().__init__()
        self._rate = rate
        self._line = asyncio.Lock()

    async def get(self, name, start, stop):
        found = await super().get(name, start, stop)
        for _ in range(start, stop, 250):
            async with self._line:
                await asyncio.sleep(250 / self._rate)
        return found


async def restore_photos(rate, is_wide):
    """Return the traffic per byte of a restore that reads two batches of twelve blocks at once, each out of order."""
    server, rng = Line(rate), Random(1)
    reader = RangeReader(server, 16 * 1024, is_wide=is_wide)

    async def read(stored, start):
        await asyncio.sleep(rng.uniform(0, 0.05))
        data = await reader.read_block(stored, start, start + BLOCK_SIZE, objects[stored.number + 1 :][:OBJECTS_AHEAD])
        assert data == server.contents[str(stored.name)][start : start + BLOCK_SIZE]

    objects = OBJECTS[:12]
    blocks = [(one, start) for one in objects for start in range(0, OBJECT_SIZE, BLOCK_SIZE)]
    async with asyncio.TaskGroup() as group:
        running = group.create_task(reader.run())
        await in_parallel(lambda some: concurrently(read(*block) for block in some), list(batched(blocks, 12)), 2)
        running.cancel()
    return sum(server.sizes) / (BLOCK_SIZE * len(blocks))


@pytest.mark.parametrize("rate", [125, 1250, 12_500, 125_000], ids=["1 Mbit", "10 Mbit", "100 Mbit", "1 Gbit"])
@pytest.mark.parametrize("is_wide", [False, True])
@virtual
async def test_blocks_that_are_requested_out_of_order_are_seldom_downloaded_twice(rate, is_wide):
    assert await restore_photos(rate, is_wide) <= 1.05


class GarblingServer(Server):
    """Takes a minute for each read-ahead window, and delivers wrong bytes for it."""

    async def get(self, name, start, stop):
        if stop - start <= BLOCK_SIZE:
            return await super().get(name, start, stop)
        await asyncio.sleep(60)
        return bytes(stop - start), None


@virtual
async def test_a_block_that_came_from_a_slow_window_is_downloaded_again_for_a_second_read():
    server = GarblingServer()
    reader = RangeReader(server, 16 * 1024)

    async def is_intact(stored, start):
        data = await reader.read_block(stored, start, start + BLOCK_SIZE, OBJECTS[stored.number + 1 :][:OBJECTS_AHEAD])
        return data == server.contents[str(stored.name)][start : start + BLOCK_SIZE]

    blocks = [(one, start) for one in OBJECTS[:2] for start in range(0, OBJECT_SIZE, BLOCK_SIZE)]
    async with asyncio.TaskGroup() as group:
        running = group.create_task(reader.run())
        second_reads = [await is_intact(*block) for block in blocks if not await is_intact(*block)]
        running.cancel()
    assert second_reads
    assert all(second_reads)
