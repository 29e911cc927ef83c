"""Whole nodes that accept no connections, and store each other's files through members that do."""

from __future__ import annotations

import asyncio
from functools import partial
from pathlib import Path

import pytest

from capsa.net.base import Transport
from tests.node.network import live, noise, until, write
from tests.node.wires import Meter

SIZE = 300_000


class Passing(Meter):
    """The wires of a relay; `busy` gets its name once it has written much."""

    def __init__(self, transport: Transport, name: str, busy: asyncio.Queue[str]) -> None:
        super().__init__(transport)
        self._name = name
        self._busy = busy

    def note(self, data: memoryview) -> None:
        before = self.written
        super().note(data)
        if before < SIZE <= self.written:
            self._busy.put_nowait(self._name)


@pytest.mark.full
async def test_nodes_that_accept_no_connections_keep_each_others_copies(tmp_path: Path) -> None:
    async with live(tmp_path, "", copies=1) as network:
        await network.up("ann", capacity=0, relay=8)  # it can keep none of the copies
        await network.up("ben", listen=())
        await network.up("cleo", listen=())
        await network.acquainted("ann", "ben", "cleo")
        for name, other in (("ben", "cleo"), ("cleo", "ben")):
            async with network.client(name) as client, network.client(other) as reader:
                stored = await client.put(write(tmp_path / f"{name}.txt", noise(SIZE, name)), name)
                assert stored.durable == 2
                await network.down(name)
                assert await reader.get(stored, tmp_path / f"from {name}") == noise(SIZE, name)
            await network.up(name, listen=())
            await network.acquainted("ann", "ben", "cleo")


@pytest.mark.full
async def test_a_relay_that_vanishes_in_the_middle_of_a_put_is_replaced(tmp_path: Path) -> None:
    async with live(tmp_path, "", copies=1) as network:
        busy: asyncio.Queue[str] = asyncio.Queue()
        for name in ("ann", "dan"):
            await network.up(name, capacity=0, relay=8, tcp=partial(Passing, name=name, busy=busy))
        await network.up("ben", listen=())
        await network.up("cleo", listen=())
        await network.acquainted("ann", "ben", "cleo", "dan")
        async with network.client("ben") as ben, network.client("cleo") as cleo:
            assert busy.empty()
            putting = asyncio.create_task(ben.put(write(tmp_path / "film", noise(4 * SIZE)), "film"))
            relay = await busy.get()
            assert not putting.done()
            await network.down(relay)
            stored = await putting

            async def complete() -> bool:
                return (await ben.status()).underreplicated == 0

            await until(complete)
            await network.down("ben")
            assert await cleo.get(stored, tmp_path / "back") == noise(4 * SIZE)
