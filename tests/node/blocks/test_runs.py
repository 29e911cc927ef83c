"""Runs of blocks, which their holders do not hash: a liar is still blamed, and a holder with rot still learns of it."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from capsa.client.gets import runs
from capsa.client.link import ControlClient
from capsa.core.control.commands import StoreBlocks
from capsa.core.ids import BlockId, Buffer, block_id
from capsa.core.messages import Find, Get, GetSeveral, Got, GotSeveral, Message
from capsa.errors import NotFoundError
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.peer_handlers import several
from capsa.stores.wrappers import verify
from tests.node.liar import Liar, lying
from tests.node.network import SMALL, Network, live, noise, write

BLOCKS = {block_id(data): data for data in (noise(5000, f"block {number}") for number in range(3))}
SIZES = {block: len(data) for block, data in BLOCKS.items()}
FIRST = next(iter(BLOCKS))


async def as_run(link: ControlClient) -> dict[BlockId, memoryview]:
    return await link.fetch_run(SIZES)


async def singly(link: ControlClient) -> dict[BlockId, memoryview]:
    found = {}
    for block, size in SIZES.items():
        try:
            found[block] = await link.fetch(block, size)
        except NotFoundError:
            continue
    return found


both_ways = pytest.mark.parametrize("fetch", [as_run, singly])


@asynccontextmanager
async def held_by_bob(tmp_path: Path) -> AsyncIterator[Network]:
    async with live(tmp_path, "ann bob", copies=0) as network:
        async with network.client("bob") as bob:
            await bob.link.ask(StoreBlocks(bytes(16), 0, tuple(SIZES), tuple(SIZES.values())), [*BLOCKS.values()])
        yield network


async def offered_by_bob(network: Network) -> tuple[int, ...]:
    """Return the indexes of the `BLOCKS` that Bob's node says it has."""
    async with lying(network, "eve") as eve:
        await network.acquainted("ann", "bob", "eve")
        return (await (await eve.session("bob")).call(Find(tuple(BLOCKS)), timeout=10)).body.indexes


def rot(home: Path, data: bytes) -> None:
    (segment,) = (path for path in home.rglob("*.segment") if data in path.read_bytes())
    with segment.open("r+b") as file:
        file.seek(segment.read_bytes().index(data))
        file.write(b"rot")


@both_ways
async def test_the_holder_of_a_files_content_leaves_the_hash_to_the_reader(tmp_path, monkeypatch, fetch) -> None:
    hashed: list[Buffer] = []
    async with held_by_bob(tmp_path) as network, network.client("ann") as ann:
        monkeypatch.setattr(verify, "block_id", lambda data: hashed.append(data) or block_id(data))
        assert await fetch(ann.link) == BLOCKS
        assert not any(data in BLOCKS.values() for data in hashed)


@pytest.mark.safety
@both_ways
async def test_a_holder_with_a_rotten_block_quarantines_it_and_is_not_blamed(tmp_path, caplog, fetch) -> None:
    async with held_by_bob(tmp_path) as network, network.client("ann") as ann:
        rot(tmp_path / "bob", BLOCKS[FIRST])
        assert await fetch(ann.link) == {block: data for block, data in BLOCKS.items() if block != FIRST}
        assert await offered_by_bob(network) == (1, 2)
    assert "wrong bytes" not in caplog.text


@pytest.mark.safety
@pytest.mark.parametrize("rotting", [[(0, 1)], [(0,), (1,)]], ids=["in one run", "in a later run"])
async def test_a_holder_quarantines_every_rotten_block_that_a_run_meets(tmp_path, caplog, rotting) -> None:
    """A reader takes the blocks that a run lacks from other holders, so this holder is not asked for them again."""
    contents = list(BLOCKS.values())
    async with held_by_bob(tmp_path) as network, network.client("ann") as ann:
        for indexes in rotting:
            for index in indexes:
                rot(tmp_path / "bob", contents[index])
            found = await as_run(ann.link)
        assert list(found.values()) == contents[2:]
        assert await offered_by_bob(network) == (2,)
    assert "wrong bytes" not in caplog.text


@pytest.mark.safety
async def test_a_rotten_local_block_is_left_out_of_a_run(tmp_path) -> None:
    async with held_by_bob(tmp_path) as network, network.client("bob") as bob:
        rot(tmp_path / "bob", BLOCKS[FIRST])
        assert (await as_run(bob.link)).keys() == BLOCKS.keys() - {FIRST}


def holder(lies: Callable[[Get | GetSeveral], bool]) -> Callable[[Session, Message, memoryview], Answer]:
    """Return the answers of a node that has `BLOCKS`, and sends other bytes for the requests that `lies` selects."""

    def answer(session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Get):
            return Got(), (b"wrong" if lies(message) else BLOCKS[message.id],)
        if isinstance(message, GetSeveral):
            return several({block: b"wrong" if lies(message) else BLOCKS[block] for block in message.ids})
        raise NotFoundError("It is not here.")

    return answer


def flags(liar: Liar) -> list[bool]:
    return [message.unverified for message in liar.asked if isinstance(message, Get | GetSeveral)]


async def test_a_run_takes_one_request_to_one_holder(tmp_path) -> None:
    honest = holder(lambda message: False)
    async with (
        live(tmp_path, "ann") as network,
        lying(network, "eve", honest) as eve,
        lying(network, "fay", honest) as fay,
        network.client("ann") as ann,
    ):
        await network.acquainted("ann", "eve", "fay")
        assert await as_run(ann.link) == BLOCKS
        assert flags(eve) + flags(fay) == [True]


@pytest.mark.safety
@both_ways
async def test_a_liar_is_blamed_after_it_was_asked_to_verify(tmp_path, caplog, fetch) -> None:
    async with live(tmp_path, "ann") as network, lying(network, "eve", holder(lambda message: True)) as eve:
        await network.acquainted("ann", "eve")
        async with network.client("ann") as ann:
            if fetch is as_run:
                assert not await as_run(ann.link)
            else:
                with pytest.raises(NotFoundError):
                    await ann.link.fetch(FIRST, SIZES[FIRST])
        assert flags(eve) == [True, False]
    assert "wrong bytes" in caplog.text


@both_ways
async def test_a_node_that_lies_only_when_it_need_not_verify_gets_one_chance(tmp_path, fetch) -> None:
    async with live(tmp_path, "ann") as network, lying(network, "eve", holder(lambda one: one.unverified)) as eve:
        await network.acquainted("ann", "eve")
        async with network.client("ann") as ann:
            assert (await fetch(ann.link)).items() <= BLOCKS.items()
            assert await fetch(ann.link) == BLOCKS
        assert flags(eve).count(True) == 1


async def test_a_run_with_a_block_that_was_not_requested_ends_the_session(tmp_path, caplog) -> None:
    def other(session: Session, message: Message, payload: memoryview) -> Answer:
        return GotSeveral((block_id(b"other"),), (5,)), (b"other",)

    async with live(tmp_path, "ann") as network, lying(network, "eve", other), network.client("ann") as ann:
        await network.acquainted("ann", "eve")
        assert not await as_run(ann.link)
    assert "wrong bytes" in caplog.text


class Frozen(Liar):
    """It never answers a request for blocks."""

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Get | GetSeveral):
            self.asked.append(message)
            await asyncio.get_running_loop().create_future()
        return await super()._handle(session, message, payload)


class Dying(Liar):
    """Its connection ends when it is asked for blocks."""

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Get | GetSeveral):
            self.asked.append(message)
            session.abort()
        return await super()._handle(session, message, payload)


@pytest.mark.full
@pytest.mark.parametrize("kind", [Frozen, Dying])
async def test_the_runs_of_a_failing_holder_come_from_another(tmp_path, monkeypatch, kind) -> None:
    monkeypatch.setattr(runs, "RUN_RATE", 0)
    content = noise(100 * SMALL.chunk_size)
    async with live(tmp_path, "ann bob", copies=0) as network:
        async with network.client("bob") as bob:
            stored = await bob.put(write(tmp_path / "film", content), "film", copies=0)
        async with network.client("ann") as ann:
            # The pages are cached first, so that the failing holder is first asked for a run.
            root = await ann.reader.open(stored.cap)
            await ann.reader.read_range(root, 0, root.size)
            async with lying(network, "eve", kind=kind) as eve:
                await network.acquainted("ann", "bob", "eve")
                assert await ann.reader.read_range(root, 0, root.size) == content
                assert any(isinstance(message, GetSeveral) for message in eve.asked)
