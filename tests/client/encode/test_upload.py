"""A put that was interrupted is taken up by repeating it, and sends nothing twice."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from capsa.client.claim.signer import Block, OpenClaim
from capsa.client.encode.upload import Upload
from capsa.client.scan.jobs import Stored
from capsa.core.control.commands import Kept, StoreBlocks
from capsa.core.files.pages import Shape
from capsa.core.ids import Buffer, ClaimId, block_id
from capsa.core.messages import Message, Put
from capsa.net.base import Transport
from capsa.net.rpc import Answer, Reply
from capsa.net.session import Session
from capsa.node.control import puts
from tests.client.encode.counting import Counting
from tests.node.liar import lying
from tests.node.network import Client, job_of, live, noise, until, write
from tests.node.wires import Meter

THIN = Shape(chunk_size=1024, fanout=1024, inline_max=256)
"""Chunks so small that a claim of a megabyte has several parts."""
SIZE = 1100 * 1024


async def interrupted(client: Client, path: Path, stored_path: str, *, after: int) -> None:
    """A put that dies once `after` bytes are sealed."""
    sealed = 0

    def count(size: int) -> None:
        nonlocal sealed
        sealed += size
        if sealed >= after:
            task.cancel()

    async def put() -> None:
        async for _ in client.files.put([job_of(path, stored_path)], progress=count):
            pass

    task = asyncio.create_task(put())
    await asyncio.wait([task])
    assert task.cancelled()


@pytest.mark.full
async def test_a_put_taken_up_sends_nothing_twice(tmp_path: Path) -> None:
    source = write(tmp_path / "film.bin", noise(SIZE))
    async with live(tmp_path, "ann") as network:
        bob, cid = Counting(network, "bob"), Counting(network, "cid")
        async with lying(network, "bob", bob), lying(network, "cid", cid):
            await network.acquainted("ann", "bob", "cid")
            for after in (SIZE // 4, SIZE - 30 * 1024):
                async with network.client("ann", shape=THIN) as ann:
                    await interrupted(ann, source, "film.bin", after=after)
            async with network.client("ann", shape=THIN) as ann:
                stored = await ann.put(source, "film.bin")
            assert (stored.durable, stored.wanted, stored.unchanged) == (3, 3, False)
            assert 0 < stored.new_bytes < SIZE / 4
            for holder in (bob, cid):
                assert set(holder.times.values()) == {1}
                assert sum(count for count in holder.claims.values() if count > 100) >= stored.blocks
                assert 1 <= len([claim for claim, count in holder.claims.items() if count > 100]) <= 3  # one a try


@pytest.mark.full
async def test_a_file_that_changed_since_is_put_anew_under_another_claim(tmp_path: Path) -> None:
    source = write(tmp_path / "film.bin", noise(SIZE))
    async with live(tmp_path, "ann bob", copies=1) as network:
        async with network.client("ann", shape=THIN) as ann:
            await interrupted(ann, source, "film.bin", after=SIZE)
            write(source, noise(SIZE, "other"))
            stored = await ann.put(source, "film.bin")
            assert stored.durable == 2
        async with network.client("bob", shape=THIN) as bob:
            assert await bob.get(stored, tmp_path / "out") == noise(SIZE, "other")


@pytest.mark.gate
async def test_a_repeat_of_what_is_stored_sends_no_blocks(tmp_path: Path) -> None:
    source = write(tmp_path / "film.bin", noise(200_000))
    async with live(tmp_path, "bob") as network:
        meters: list[Meter] = []

        def metered(tcp: Transport) -> Transport:
            meters.append(Meter(tcp))
            return meters[-1]

        await network.up("ann", tcp=metered)
        await network.acquainted("ann", "bob")
        outcomes: list[Stored] = []
        sent: list[int] = []
        for _ in range(2):
            async with network.client("ann") as ann:
                outcomes.append(await ann.put(source, "film.bin", copies=1))

                async def has_sent() -> bool:
                    return meters[0].written > 200_000

                await until(has_sent)  # a busy machine may be late to notice that the other node takes blocks
                sent.append(meters[0].written)
        assert [outcome.unchanged for outcome in outcomes] == [False, True]
        assert outcomes[0].cap == outcomes[1].cap and outcomes[1].new_bytes == 0
        assert sent[1] - sent[0] < 20_000


@pytest.mark.full
async def test_only_what_the_home_lacks_is_sent_to_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    old, new, end = noise(200 * 1024), noise(100 * 1024, "new"), noise(200 * 1024, "end")
    async with live(tmp_path, "ann bob", copies=1) as network, network.client("ann", shape=THIN) as ann:
        await ann.put(write(tmp_path / "old.bin", old + end), "old.bin")
        sent: list[int] = []
        call = Session.call

        async def counting(session: Session, message: Message, payload: Sequence[Buffer] = (), **rest: Any) -> Reply:
            if isinstance(message, StoreBlocks):
                sent.extend(len(part) for part in payload)
            return await call(session, message, payload, **rest)

        monkeypatch.setattr(Session, "call", counting)
        stored = await ann.put(write(tmp_path / "new.bin", old + new + end), "new.bin")
        assert stored.durable == 2
        assert len(new) < stored.new_bytes < len(new) + 64 * 1024
        assert sum(sent) < len(new) + 128 * 1024
        assert await ann.get(stored, tmp_path / "out") == old + new + end


@pytest.mark.full
@pytest.mark.parametrize("batch", [1, 2, 3])
async def test_holders_get_batches_of_the_size_that_the_home_asks_for(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, batch: int
) -> None:
    """The file has two claim parts, between which a batch may lie."""
    monkeypatch.setattr(puts, "batch_size_for_rate", lambda *_: batch)
    batches: Counter[int] = Counter()
    async with live(tmp_path, "ann", copies=1) as network:
        bob = Counting(network, "bob")

        def counting(session: Session, message: Message, payload: memoryview) -> Answer:
            batches.update([len(message.ids)] if isinstance(message, Put) else [])
            return bob(session, message, payload)

        async with lying(network, "bob", counting):
            await network.acquainted("ann", "bob")
            async with network.client("ann", shape=THIN) as ann:
                stored = await ann.put(write(tmp_path / "film.bin", noise(SIZE)), "film.bin")
                assert await ann.get(stored, tmp_path / "out") == noise(SIZE)
    assert stored.durable == 2 and set(bob.times.values()) == {1}
    assert batches[batch] * batch > 1000


async def test_equal_chunks_of_a_batch_are_sent_and_counted_once() -> None:
    asked: list[StoreBlocks] = []

    async def ask(message: StoreBlocks, payload: Sequence[Buffer]) -> Kept:
        asked.append(message)
        return Kept(tuple(range(len(message.ids))), 3)

    home: Any = SimpleNamespace(ask=ask)
    zeros, ones = (Block(block_id(data), memoryview(data)) for data in (bytes(100), b"1" * 10))
    async with Upload(home, home, claim := OpenClaim(ClaimId(bytes(16)), 1), per_message=3) as upload:
        upload.add([zeros, ones, zeros])
    assert [message.ids for message in asked] == [(zeros.id, ones.id)] and upload.new_bytes == 110
    assert claim.item(claim.unsigned).ids == (zeros.id, ones.id, zeros.id)
