"""Members that lie: wrong bytes, false receipts, garbage. They are dropped, and another is asked."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.control.commands import StoreBlocks
from capsa.core.ids import BlockId, block_id
from capsa.core.messages import (
    LIST_MAX,
    Claim,
    Claimed,
    Find,
    Get,
    GetSeveral,
    Got,
    GotSeveral,
    Message,
    PassOn,
    Pong,
    Put,
    PutDone,
)
from capsa.errors import CapsaError, IntegrityError, NotFoundError
from capsa.net import pool as pools
from capsa.net.base import Transport
from capsa.net.rpc import Answer
from capsa.net.session import Session
from tests.net.cast import Meddler
from tests.node.copies.false_holder import GETS, KeepsNothing, gone, receipt_of
from tests.node.liar import Liar, Lie, lying
from tests.node.network import FAST, PATIENCE_SECONDS, SILENT_SECONDS, Network, live, noise, write
from tests.variants import few


def rotten(message: Get) -> Answer:
    raise IntegrityError("It is damaged.")


@pytest.mark.gate
@pytest.mark.parametrize("get", few(GETS))
async def test_one_holder_that_keeps_its_word_suffices(tmp_path: Path, get: Callable[[Get], Answer]) -> None:
    """Eve acknowledges all and keeps nothing; with the home gone, bob's copy is read, whatever she answers."""
    source = tmp_path / "film.bin"
    source.write_bytes(noise(40_000))
    async with live(tmp_path, "ann bob") as network:
        await network.up("cid", capacity=0)
        async with lying(network, "eve", KeepsNothing(network, get)) as eve:
            await network.acquainted("ann", "bob", "cid", "eve")
            async with network.client("ann") as ann:
                stored = await ann.put(source, "film.bin")
                assert (stored.durable, stored.wanted) == (3, 3)
            await network.down("ann")
            async with network.client("cid") as cid:
                assert await cid.get(stored, tmp_path / "out") == noise(40_000)
            assert any(isinstance(message, Get) for message in eve.asked)


SEVERAL: dict[str, Callable[[GetSeveral], Answer]] = {
    "other bytes": lambda message: (GotSeveral(message.ids[:1], (7,)), (noise(7, "other"),)),
    "a block that was not asked for": lambda message: (GotSeveral((block_id(noise(7)),), (7,)), (noise(7),)),
    "fewer bytes than it says": lambda message: (GotSeveral(message.ids[:1], (7,)), (noise(6),)),
    "another kind of message": lambda message: (Got(), (noise(7),)),
    "nothing": lambda message: (GotSeveral((), ()), ()),
}


@pytest.mark.full
@pytest.mark.parametrize("several", SEVERAL.values(), ids=SEVERAL)
async def test_of_small_blocks_those_that_a_liar_should_have_come_one_by_one(
    tmp_path: Path, several: Callable[[GetSeveral], Answer]
) -> None:
    blocks = {block_id(data): data for data in (noise(100 + number) for number in range(30))}
    async with live(tmp_path, "ann bob") as network:
        await network.up("cid", capacity=0)
        async with lying(network, "eve", KeepsNothing(network, gone, several)):
            await network.acquainted("ann", "bob", "cid", "eve")
            async with network.client("ann") as ann:
                for block, data in blocks.items():
                    await ann.link.ask(StoreBlocks(bytes(16), 2, (block,), (len(data),)), [data])
            await network.down("ann")
            async with network.client("cid") as cid:
                found = await cid.link.fetch_several(list(blocks))
                assert 0 < len(found) < len(blocks)
                for block, data in blocks.items():
                    assert found.get(block, data) == data == await cid.link.fetch(block)


@pytest.mark.full
async def test_who_gave_wrong_bytes_is_dropped_and_asked_last(tmp_path: Path) -> None:
    source = tmp_path / "film.bin"
    source.write_bytes(noise(40_000))
    async with live(tmp_path, "ann bob") as network:
        await network.up("cid", capacity=0)
        async with lying(network, "eve", KeepsNothing(network, GETS["gives other bytes"])) as eve:
            await network.acquainted("ann", "bob", "cid", "eve")
            async with network.client("ann") as ann:
                stored = await ann.put(source, "film.bin")
            session = await eve.session("cid")
            async with network.client("cid") as cid:
                await cid.get(stored, tmp_path / "first")
                assert session.closed
                asked = len(eve.asked)
                async with network.client("bob") as bob:
                    other = await bob.put(source, "other.bin", copies=1)
                await cid.get(other, tmp_path / "second")
                assert not [message for message in eve.asked[asked:] if isinstance(message, Get)]


@pytest.mark.gate
async def test_who_says_that_its_copy_has_rotted_has_none(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network, lying(network, "eve", KeepsNothing(network, rotten)):
        await network.acquainted("ann", "eve")
        async with network.client("ann") as ann:
            with pytest.raises(NotFoundError):
                await ann.link.fetch(BlockId(bytes(32)))


class Silent(Liar):
    """It never answers who wants a block."""

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Get):
            self.asked.append(message)
            await asyncio.get_running_loop().create_future()
        return await super()._handle(session, message, payload)


class Babbling(Silent):
    """It never answers who wants a block, and asks things itself for as long."""

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Get | GetSeveral):
            self.asked.append(message)
            while True:
                await session.call(Find(tuple(bytes(32) for _ in range(LIST_MAX))), timeout=PATIENCE_SECONDS)
                await asyncio.sleep(SILENT_SECONDS / 10)
        return await super()._handle(session, message, payload)


@pytest.mark.full
async def test_holders_that_do_all_but_answer_keep_nobody_from_asking_others(tmp_path: Path) -> None:
    source = write(tmp_path / "film.bin", noise(40_000))
    async with live(tmp_path, "ann bob", copies=3) as network:
        await network.up("cid", capacity=0, timing=replace(FAST, transfer=SILENT_SECONDS))
        words = KeepsNothing(network, gone)
        async with (
            lying(network, "eve", words, kind=Babbling) as eve,
            lying(network, "fay", words, kind=Babbling) as fay,
        ):
            await network.acquainted("ann", "bob", "cid", "eve", "fay")
            async with network.client("ann") as ann:
                stored = await ann.put(source, "film.bin")
            await network.down("ann")
            async with network.client("cid") as cid, asyncio.timeout(PATIENCE_SECONDS):
                assert await cid.get(stored, tmp_path / "out") == noise(40_000)
            assert eve.asked and fay.asked


@pytest.mark.full
async def test_a_holder_that_does_all_but_answer_holds_up_small_blocks_for_the_time_of_a_transfer(
    tmp_path: Path,
) -> None:
    """Others are asked for them one by one, then."""
    blocks = {block_id(data): data for data in (noise(100 + number) for number in range(30))}
    async with live(tmp_path, "ann bob") as network:
        await network.up("cid", capacity=0, timing=replace(FAST, transfer=SILENT_SECONDS, hedge=SILENT_SECONDS))
        async with lying(network, "eve", KeepsNothing(network, gone), kind=Babbling) as eve:
            await network.acquainted("ann", "bob", "cid", "eve")
            async with network.client("ann") as ann:
                for block, data in blocks.items():
                    await ann.link.ask(StoreBlocks(bytes(16), 2, (block,), (len(data),)), [data])
            async with network.client("cid") as cid, asyncio.timeout(PATIENCE_SECONDS):
                found = await cid.link.fetch_several(list(blocks))
                assert 0 < len(found) < len(blocks)
            assert [message for message in eve.asked if isinstance(message, GetSeveral)]


@pytest.mark.full
async def test_a_silent_holder_is_given_up(tmp_path: Path) -> None:
    source = tmp_path / "film.bin"
    source.write_bytes(noise(40_000))
    async with live(tmp_path, "ann") as network:
        await network.up("bob", timing=replace(FAST, transfer=SILENT_SECONDS))
        await network.up("cid", capacity=0, timing=replace(FAST, transfer=SILENT_SECONDS, hedge=60.0))
        async with lying(network, "eve", KeepsNothing(network, gone), kind=Silent) as eve:
            await network.acquainted("ann", "bob", "cid", "eve")
            async with network.client("ann") as ann:
                stored = await ann.put(source, "film.bin")
            await network.down("ann")
            async with network.client("cid") as cid:
                assert await cid.get(stored, tmp_path / "out") == noise(40_000)
            assert [message for message in eve.asked if isinstance(message, Get)]


@pytest.mark.full
async def test_a_silent_holder_is_joined_by_the_next(tmp_path: Path) -> None:
    """Long before its time is up the other one is asked too, and the blocks that follow do not wait for it at all."""
    source = tmp_path / "film.bin"
    source.write_bytes(noise(200_000))
    patient = replace(FAST, transfer=10 * PATIENCE_SECONDS, hedge=0.2)
    async with live(tmp_path, "ann bob") as network:
        await network.up("cid", capacity=0, timing=patient)
        async with lying(network, "eve", KeepsNothing(network, gone), kind=Silent) as eve:
            await network.acquainted("ann", "bob", "cid", "eve")
            async with network.client("ann") as ann:
                stored = await ann.put(source, "film.bin")
            await network.down("ann")
            async with network.client("cid") as cid, asyncio.timeout(PATIENCE_SECONDS):
                assert await cid.get(stored, tmp_path / "out") == noise(200_000)
            assert 0 < len([message for message in eve.asked if isinstance(message, Get)]) < stored.blocks // 2


FALSE: dict[str, Callable[[Network], dict[str, object]]] = {
    "by another device": lambda network: {"key": network.device("bob")},
    "for another network": lambda network: {"network": bytes(32)},
    "for another part": lambda network: {"part_digest": bytes(32)},
    "for other blocks": lambda network: {"ids": [BlockId(bytes(32))]},
    "for fewer blocks": lambda network: {"ids": []},
    "from an earlier request": lambda network: {"nonce": bytes(16)},
}


def false_receipt(network: Network, name: str) -> Lie:
    changes = FALSE[name](network)

    def lie(session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Claim):
            return Claimed(receipt_of(message, network, **changes), ()), ()
        return PutDone(), ()

    return lie


def never_satisfied(network: Network) -> Lie:
    """Takes every block and still says that all are missing."""

    def lie(session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Claim):
            return Claimed(receipt_of(message, network, ids=[]), message.indexes), ()
        return PutDone(), ()

    return lie


def garbled(network: Network) -> Lie:
    def lie(session: Session, message: Message, payload: memoryview) -> Answer:
        return (Claimed(b"\x93garbage", ()), ()) if isinstance(message, Claim) else (Pong(), ())

    return lie


RECEIPTS: dict[str, Callable[[Network], Lie]] = {
    **{name: partial(false_receipt, name=name) for name in FALSE},
    "never satisfied": never_satisfied,
    "garbled": garbled,
}


@pytest.mark.gate
@pytest.mark.parametrize("lie", few(RECEIPTS))
async def test_a_false_receipt_counts_for_nothing_and_the_next_in_order_takes_over(
    tmp_path: Path, lie: Callable[[Network], Lie]
) -> None:
    source = tmp_path / "note.bin"
    source.write_bytes(noise(20_000))
    async with live(tmp_path, "ann bob") as network, lying(network, "eve", lie(network)):
        await network.acquainted("ann", "bob", "eve")
        async with network.client("ann") as ann:
            stored = await ann.put(source, "note.bin")
            assert (stored.durable, stored.wanted) == (2, 3)
            assert (await ann.status()).underreplicated > 0
            await network.up("cid")
            await network.acquainted("ann", "bob", "cid")
            assert (await ann.put(source, "again.bin")).durable == 3
        # Not by eve: cid ends its session with her if it asks her for a block.
        async with lying(network, "eye", capacity=0, listen=False) as eye:
            assert await eye.parts("cid")


@pytest.mark.full
async def test_a_member_that_turns_to_garbage_is_dropped(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a right handshake, its records do not open any more: the session ends, and bob is asked."""
    source = tmp_path / "film.bin"
    source.write_bytes(noise(40_000))
    spoilt = False

    def spoil(data: memoryview) -> bytes:
        return bytes(data[:2]) + bytes(byte ^ 0x55 for byte in data[2:]) if spoilt else bytes(data)

    def meddled(tcp: Transport) -> Transport:
        return Meddler(tcp, spoil)

    async with live(tmp_path, "ann bob") as network:
        await network.up("cid", capacity=0)
        async with lying(network, "eve", KeepsNothing(network, gone), tcp=meddled):
            await network.acquainted("ann", "bob", "cid", "eve")
            async with network.client("ann") as ann:
                stored = await ann.put(source, "film.bin")
            await network.down("ann")
            spoilt = True
            monkeypatch.setattr(pools, "DIAL_TIMEOUT_SECONDS", SILENT_SECONDS)  # all others have met
            async with network.client("cid") as cid:
                assert await cid.get(stored, tmp_path / "out") == noise(40_000)


REQUESTS: dict[str, tuple[Message, Sequence[bytes]]] = {
    "a put whose payload is too short": (Put(bytes(16), (bytes(32),), (10,)), [b"short"]),
    "a put of nothing": (Put(bytes(16), (), ()), []),
    "a put of a block that is not what its id says": (Put(bytes(16), (bytes(32),), (5,)), [b"wrong"]),
    "blocks to pass on that are not what their ids say": (PassOn(bytes(16), (bytes(32),), (5,), ()), [b"wrong"]),
    "a claim that is none": (Claim(b"\x00" * 50, (), bytes(16)), []),
    "a claim in garbage": (Claim(b"", (0,), bytes(16)), []),
    "an answer as a question": (Got(), []),
}


@pytest.mark.parametrize(("message", "payload"), REQUESTS.values(), ids=REQUESTS)
async def test_a_request_that_cannot_be_right_is_refused(
    tmp_path: Path, message: Message, payload: Sequence[bytes]
) -> None:
    async with live(tmp_path, "ann") as network, lying(network, "eve") as eve:
        session = await eve.session("ann")
        with pytest.raises(CapsaError):
            await session.call(message, payload, timeout=10)
        async with network.client("ann") as ann:
            assert (await ann.status()).blocks == 0
