"""Holders that give up blocks for which they gave receipts."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from pathlib import Path

import pytest

from capsa.core.claims import ClaimPart
from capsa.core.messages import Claim, GivenUp, Message
from capsa.net.rpc import Answer
from capsa.net.session import Session
from tests.client.encode.counting import Counting
from tests.node.liar import Liar, lying
from tests.node.network import live, noise, until, write


class Fickle(Liar):
    """Gives receipts for all it is sent, and gives it up at once."""

    def __init__(self, *args: object) -> None:
        super().__init__(*args)  # type: ignore[arg-type]
        self.gave_up: defaultdict[bytes, asyncio.Event] = defaultdict(asyncio.Event)
        """By the digest of each claim part."""
        self._tasks: list[asyncio.Task[None]] = []

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        answer = await super()._handle(session, message, payload)
        if isinstance(message, Claim) and not answer[0].missing:  # type: ignore[attr-defined]
            part = ClaimPart.parse(message.part, self.config.network)
            self._tasks.append(asyncio.create_task(self._give_up(part, message.indexes)))
        return answer

    async def _give_up(self, part: ClaimPart, indexes: tuple[int, ...]) -> None:
        await self.ask("ann", GivenUp(part.digest, indexes))
        self.gave_up[part.digest].set()


class Slow(Liar):
    """Gives each receipt once another node has given up the blocks of that claim part."""

    fickle: Fickle

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Claim):
            await self.fickle.gave_up[ClaimPart.parse(message.part, self.config.network).digest].wait()
        return await super()._handle(session, message, payload)


@pytest.mark.gate
async def test_what_is_given_up_while_others_are_asked_counts_no_more(tmp_path: Path) -> None:
    """And it is not sent again: the node would take it only to give it up once more."""
    source = write(tmp_path / "film.bin", noise(20_000))
    async with (
        live(tmp_path, "ann", copies=2) as network,
        lying(network, "bob", kind=Fickle) as bob,
        lying(network, "cid", kind=Slow) as cid,
    ):
        assert isinstance(bob, Fickle) and isinstance(cid, Slow)
        cid.fickle = bob
        bob.lie, cid.lie = sent, _ = Counting(network, "bob"), Counting(network, "cid")
        await network.acquainted("ann", "bob", "cid")
        async with network.client("ann") as ann:
            stored = await ann.put(source, "film.bin")
            assert (stored.durable, stored.wanted) == (2, 3)
            before = sent.claims.copy()
            looks = 0

            async def looked() -> bool:
                nonlocal looks
                looks += 1
                return looks > 50

            await until(looked)
            assert sent.claims == before
            assert (await ann.status()).underreplicated
