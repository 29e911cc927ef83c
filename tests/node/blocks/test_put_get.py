"""Blocks reach their holders and come back, whoever is missing, lying, full or away."""

from __future__ import annotations

import asyncio
import filecmp
import tracemalloc
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.control.commands import StoreBlocks
from capsa.core.files.pages import DEFAULT_SHAPE
from capsa.core.ids import NodeId, block_id
from capsa.errors import NotFoundError, UnreachableError
from capsa.net.base import Connection, Receiver
from capsa.net.session import Session
from capsa.net.transports.tcp import TcpTransport
from capsa.node.gossip.gossiper import Gossiper
from capsa.node.peers.links import Links
from capsa.stores.disk import SystemDisk
from tests.node.network import FAST, PATIENCE_SECONDS, SILENT_SECONDS, live, noise, until, write


@pytest.mark.gate
async def test_what_one_member_puts_any_other_gets_by_its_cap(tmp_path: Path) -> None:
    source = tmp_path / "film.bin"
    source.write_bytes(noise(100_000))
    async with live(tmp_path, "ann bob cid dan") as network:
        async with network.client("ann") as ann:
            stored = await ann.put(source, "x/film.bin")
            assert (stored.durable, stored.wanted, stored.size) == (3, 3, 100_000)
        for name in ("bob", "cid", "dan"):
            async with network.client(name) as client:
                assert await client.get(stored, tmp_path / f"{name}.out") == noise(100_000)


@pytest.mark.gate
async def test_a_put_right_after_the_start_waits_for_those_who_are_there(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The node knows nobody until the put has asked for others."""
    asked, catch_up = asyncio.Event(), Gossiper.catch_up

    class Late(TcpTransport):
        async def dial(self, address: str, receiver: Receiver) -> Connection:
            await asked.wait()
            return await super().dial(address, receiver)

    async def ask(gossiper: Gossiper) -> None:
        asked.set()
        await catch_up(gossiper)

    async with live(tmp_path, "ann", copies=1) as network:
        await network.up("bob", listen=(), tcp=lambda _: Late())
        monkeypatch.setattr(Gossiper, "catch_up", ask)
        async with network.client("bob") as bob:
            assert (await bob.put(write(tmp_path / "film.bin", noise(100_000)), "film.bin")).durable == 2


@pytest.mark.full
async def test_no_file_is_in_memory_as_a_whole(tmp_path: Path) -> None:
    """Neither of a node nor of a command, which share this process, on the way in or out."""
    size = 64 * 1024 * 1024
    source, back = write(tmp_path / "film.bin", noise(size)), tmp_path / "back.bin"
    async with live(tmp_path, copies=0) as network, network.client("ann", shape=DEFAULT_SHAPE) as ann:
        tracemalloc.start()
        try:
            stored = await ann.put(source, "film.bin")
            assert tracemalloc.get_traced_memory()[1] < size
            assert stored.cap is not None
            await ann.reader.fetch_to(stored.cap, await ann.reader.open(stored.cap), back)
            assert tracemalloc.get_traced_memory()[1] < size
        finally:
            tracemalloc.stop()
    assert filecmp.cmp(source, back, shallow=False)


@pytest.mark.gate
async def test_a_file_survives_the_putting_node_and_one_holder(tmp_path: Path) -> None:
    source = tmp_path / "film.bin"
    source.write_bytes(noise(60_000))
    async with live(tmp_path, "ann bob cid dan") as network:
        async with network.client("ann") as ann:
            stored = await ann.put(source, "film.bin")

            async def complete() -> bool:
                return not (await ann.status()).underreplicated

            await until(complete)  # a holder may have been too slow on a busy machine
        await network.down("ann")
        await network.down("bob")
        async with network.client("dan") as dan:
            assert await dan.get(stored, tmp_path / "out") == noise(60_000)


@pytest.mark.full
async def test_a_block_on_an_uncomputed_holder_only_is_found(tmp_path: Path) -> None:
    """Put while alone: nobody could compute that `ann`, who has no capacity for others, holds it."""
    source = tmp_path / "film.bin"
    source.write_bytes(noise(30_000))
    async with live(tmp_path, "ann") as network:
        await network.down("ann")
        await network.up("ann", capacity=0)
        async with network.client("ann") as ann:
            stored = await ann.put(source, "film.bin", copies=0)
        await network.up("bob")
        await network.up("cid")
        await network.acquainted("ann", "bob", "cid")
        async with network.client("cid") as cid:
            assert await cid.get(stored, tmp_path / "out") == noise(30_000)


@pytest.mark.gate
async def test_what_nobody_has_is_not_found_and_what_the_absent_may_have_is_unreachable(tmp_path: Path) -> None:
    source = tmp_path / "film.bin"
    source.write_bytes(noise(30_000))
    async with live(tmp_path, "ann bob") as network, network.client("ann") as ann:
        with pytest.raises(NotFoundError):
            await ann.link.fetch(block_id(b"never stored"))
        await network.down("bob")

        async def bob_is_missed() -> bool:
            return "bob" not in await ann.alive()

        await until(bob_is_missed)
        with pytest.raises(UnreachableError, match="1 of the network's nodes"):
            await ann.link.fetch(block_id(b"never stored"))


@pytest.mark.gate
async def test_small_blocks_come_together_from_here_or_there_as_many_as_a_message_carries(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network, network.client("ann") as ann, network.client("bob") as bob:
        blocks = {block_id(data): data for data in (noise(size) for size in (1, 999, 2**20, 2**20 + 1, 2**21, 77))}
        for block, data in blocks.items():
            await ann.link.ask(StoreBlocks(bytes(16), 0, (block,), (len(data),)), [data])
        asked = [block_id(b"never stored"), *blocks]
        first = dict(list(blocks.items())[:4])
        assert await ann.link.fetch_several(asked) == first

        async def ann_gives() -> bool:  # a busy machine may be silent for a while
            found = await bob.link.fetch_several(asked)
            assert found in ({}, first)
            return bool(found)

        await until(ann_gives)
        await network.down("ann")
        assert await bob.link.fetch_several(asked) == {}


@pytest.mark.gate
async def test_small_blocks_come_from_others_where_the_index_cannot_be_read(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network, network.client("ann") as ann, network.client("bob") as bob:
        blocks = {block_id(data): data for data in (noise(size) for size in (7, 77, 777))}
        for block, data in blocks.items():
            await ann.link.ask(StoreBlocks(bytes(16), 1, (block,), (len(data),)), [data])
        disk = SystemDisk(network.home("ann").root)
        disk.database("store/index.db", durable=False).execute("ALTER TABLE blocks RENAME TO lost")

        async def all_come() -> bool:
            return await ann.link.fetch_several(list(blocks)) == blocks

        await until(all_come)  # a busy machine may be silent for a while
        assert await bob.link.fetch_several(list(blocks)) == blocks


@pytest.mark.full
async def test_small_blocks_do_not_wait_for_who_cannot_be_dialled(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A member may have gone a moment ago: what it should give is left out, and the rest comes."""
    async with live(tmp_path, "ann bob") as network, network.client("ann") as ann:
        await network.up("cid", capacity=0, timing=replace(FAST, hedge=SILENT_SECONDS))
        await network.acquainted("ann", "bob", "cid")
        blocks = {block_id(data): data for data in (noise(100 + number) for number in range(30))}
        for block, data in blocks.items():
            await ann.link.ask(StoreBlocks(bytes(16), 1, (block,), (len(data),)), [data])
        dial = Links.session

        async def session(links: Links, node: NodeId) -> Session:
            if node == network.node("bob"):
                await asyncio.sleep(2 * PATIENCE_SECONDS)
            return await dial(links, node)

        monkeypatch.setattr(Links, "session", session)
        async with network.client("cid") as cid, asyncio.timeout(PATIENCE_SECONDS):
            assert 0 < len(await cid.link.fetch_several(list(blocks))) < len(blocks)
