"""Evicting an owner: blocks leave this node only if nothing else keeps them here, whatever that owner signed."""

from __future__ import annotations

import time
from collections.abc import Sequence
from itertools import count
from pathlib import Path

import pytest

from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.core.claims import ClaimItem, make_part
from capsa.core.control.copies import Evict
from capsa.core.ids import BlockId, ClaimId, NodeId, block_id
from capsa.core.members.features import ABILITIES
from capsa.core.messages import Claim, Hello, Message, Put
from capsa.errors import RefusedError
from capsa.net.base import Transport
from capsa.net.pool import VERSION, Pool
from capsa.net.rpc import Answer
from capsa.net.session import Session
from tests.node.liar import Liar, Lie, lying
from tests.node.network import Network, live, noise, until, write
from tests.node.stubs import first_identity

NONCE = bytes(16)
SIZE = 1_000


async def give(eye: Liar, seed: str, *, copies: int) -> BlockId:
    """Have ann's node store a new block for the claim of so many copies."""
    data = noise(SIZE, seed)
    session = await eye.session("ann")
    await session.call(Put(claim_of(copies), (block_id(data),), (SIZE,)), (data,), timeout=10)
    return block_id(data)


def claim_of(copies: int) -> ClaimId:
    """The claim that wants so many copies."""
    return ClaimId(bytes([copies]) * 16)


async def claim(
    eye: Liar, network: Network, name: str, blocks: Sequence[BlockId], *, copies: int, home: NodeId | None = None
) -> None:
    """Have ann's node keep blocks for a member; those of another `home` come first when it goes through its claims."""
    item = ClaimItem(claim_of(copies), copies, 0, tuple(blocks), (SIZE,) * len(blocks))
    key, at = network.owner(name).signing, home or network.node(name)
    parts = (make_part(key, eye.config.network, at, number, [item]) for number in count())
    part = next(part for part in parts if (part.digest[0] < 128) is (home is not None))
    await eye.ask("ann", Claim(part.signed, (0,), NONCE))


async def evict(eye: Liar, network: Network, name: str, awaited: BlockId) -> None:
    """Evict a member from ann's node, and wait until a block is gone from there."""
    async with network.client("ann") as ann:
        await ann.link.ask(Evict((network.owner(name).owner,)))

    async def gone() -> bool:
        return not await eye.held("ann", [awaited])

    await until(gone)


@pytest.mark.gate
async def test_an_evicted_owner_takes_no_blocks_along_that_the_home_keeps_for_itself(tmp_path: Path) -> None:
    source = write(tmp_path / "film.bin", noise(60_000))
    async with live(tmp_path, "ann bob cid", copies=1) as network, lying(network, "eye", capacity=0) as eye:
        async with network.client("ann") as ann:
            await ann.put(source, "film.bin")
        parts = [part for name in ("bob", "cid") for part in await eye.parts(name)]
        anns = sorted({block for part in parts for block, _, _ in part.blocks})
        theirs = await give(eye, "theirs", copies=0)
        await claim(eye, network, "bob", [theirs, *anns], copies=0)
        await evict(eye, network, "bob", theirs)
        assert await eye.proven("ann", anns) == len(anns)


@pytest.mark.gate
async def test_a_block_stays_while_another_claim_of_its_owner_lacks_copies(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob cid") as network, lying(network, "eye", capacity=0) as eye:
        one, both = await give(eye, "one", copies=1), await give(eye, "both", copies=1)
        await claim(eye, network, "bob", [one, both], copies=1)
        await claim(eye, network, "bob", [both], copies=2)  # there is no third node
        await evict(eye, network, "bob", one)
        assert await eye.held("ann", [both])


class Unwilling(Liar):
    """A home of today's release that accepts nothing it is told."""

    def __init__(self, network: Network, name: str, lie: Lie, transport: Transport) -> None:
        super().__init__(network, name, lie, transport)
        identity = first_identity(self.config, self._members, SystemClock())
        self.pool = Pool({"tcp": transport}, identity, self._handle, entropy=SystemEntropy(), greet=self._greet)

    def _greet(self, session: Session) -> Hello:
        return Hello(VERSION, time.time(), bytes(16), ABILITIES, observed=session.remote)


def refuse(session: Session, message: Message, payload: memoryview) -> Answer:
    """Refuse everything."""
    raise RefusedError("No.")


@pytest.mark.gate
async def test_a_home_that_cannot_be_told_keeps_only_its_own_blocks_here(tmp_path: Path) -> None:
    async with (
        live(tmp_path, "ann bob cid") as network,
        lying(network, "eye", refuse, capacity=0, kind=Unwilling) as eye,
    ):
        first, second = await give(eye, "first", copies=0), await give(eye, "second", copies=1)
        await claim(eye, network, "bob", [first], copies=0, home=eye.node)
        await claim(eye, network, "bob", [second], copies=1)
        await evict(eye, network, "bob", second)
        assert await eye.held("ann", [first])
