"""Holders that repeatedly lose what they confirmed: they are sent nothing more, and get another chance."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from capsa.core.claims import ClaimPart, make_receipt
from capsa.core.ids import NodeId
from capsa.core.messages import (
    Claim,
    Claimed,
    Have,
    Held,
    Inventory,
    Message,
    Parts,
    PassedOn,
    PassOn,
    Pong,
    Put,
    PutDone,
)
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.peers.reputation import Reputations
from capsa.node.settings import NodeConfig
from tests.node.liar import Liar, Lie, lying
from tests.node.network import FAST, PATIENCE_SECONDS, live, noise, until, write
from tests.node.stubs import stub_context


def forgetting(config: NodeConfig) -> Lie:
    """Answer as a node that confirms all it is sent, and has nothing."""

    def forget(session: Session, message: Message, payload: memoryview) -> Answer:
        match message:
            case Put():
                return PutDone(), ()
            case PassOn():
                return PassedOn(()), ()
            case Claim():
                part = ClaimPart.parse(message.part, config.network)
                ids = [part.blocks[index][0] for index in message.indexes]
                return Claimed(make_receipt(config.device, config.network, part.digest, ids, message.nonce), ()), ()
            case Have():
                return Held((b"",) * len(message.ids)), ()
            case Inventory():
                return Parts(()), ()
            case _:
                return Pong(), ()

    return forget


@pytest.mark.full
async def test_a_node_that_lost_everything_too_often_is_tried_again_later(tmp_path: Path) -> None:
    """Its disk may have been replaced: as it holds nothing, it could prove nothing for ever."""
    source = write(tmp_path / "film.bin", noise(5_000))

    async with live(tmp_path, "", copies=1) as network:
        await network.up("ann", timing=replace(FAST, confirm=0.1))
        async with lying(network, "eve", forgetting(network.config("eve"))), network.client("ann") as ann:
            await ann.put(source, "film.bin")

            async def is_distrusted() -> bool:
                return bool((await ann.status()).distrusted)

            async def is_trusted() -> bool:
                return not await is_distrusted()

            await until(is_distrusted)
            await until(is_trusted)
            await until(is_distrusted)


class Pausing(Liar):
    """Says what it holds only when it is let."""

    let: asyncio.Event

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        answer = await super()._handle(session, message, payload)
        if isinstance(message, Have):
            await self.let.wait()
        return answer


@pytest.mark.gate
async def test_a_loss_that_takes_long_to_find_counts_once(tmp_path: Path) -> None:
    """No other audit begins before one has ended."""
    Pausing.let = asyncio.Event()
    async with live(tmp_path, "", copies=1) as network:
        await network.up("ann", timing=replace(FAST, confirm=0.0, confirm_returned=0.0, ask=PATIENCE_SECONDS))
        lie = forgetting(network.config("eve"))
        async with lying(network, "eve", lie, kind=Pausing) as eve, network.client("ann") as ann:
            await ann.put(write(tmp_path / "film.bin", noise(5_000)), "film.bin")
            looks = 0

            async def looked() -> bool:
                nonlocal looks
                looks += any(isinstance(message, Have) for message in eve.asked)
                return looks > 20

            await until(looked)
            assert sum(isinstance(message, Have) for message in eve.asked) == 1
            Pausing.let.set()


async def test_a_member_that_misses_blocks_all_the_time_fills_no_log(caplog: pytest.LogCaptureFixture) -> None:
    reputations = Reputations(stub_context(SimpleNamespace(timing=None)))
    for missing in range(1, 100):
        reputations.reported(NodeId(bytes(32)), missing)
    assert len(caplog.records) == 1 and reputations.missed == 99


async def test_a_report_of_lost_blocks_is_ignored_only_if_as_many_proofs_were_withheld_from_that_peer() -> None:
    reputations = Reputations(stub_context(SimpleNamespace(timing=None)))
    denied, other = NodeId(bytes(32)), NodeId(bytes([1]) * 32)
    reputations.note_withheld(denied, 5)
    reputations.reported(denied, 5)
    reputations.reported(other, 2)
    assert reputations.missed == 2
    reputations.reported(denied, 6)
    assert reputations.missed == 6
