"""A home compares what a holder says it has with what it should: differences are checked once, and lies are bounded."""

from __future__ import annotations

import math
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any, cast

import pytest

from capsa.core.copies.inventories import BlockPrefixes
from capsa.core.ids import ClaimId, NodeId
from capsa.core.messages import GetPartSums, GetSums, Message, PartSums, Sums
from capsa.errors import ProtocolError
from capsa.node.copies.inventories import ExpectedBlocks, InventoryComparer, InventorySums
from capsa.node.settings import Timing
from capsa.stores.segments import SegmentStore
from capsa.testing.store_cast import NETWORK, claim_id, claim_part, ids_of, make_blocks, release_of, running
from tests.node.stubs import stub_context
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk

BLOCKS = make_blocks(*range(100, 120))
PARTS = [claim_part(claim_id(number), BLOCKS[number * 5 :][:5]) for number in range(4)]
HOLDER = NodeId(b"h" * 32)


class Pair:
    """A home that expects all blocks of some parts on a holder, and the way between them."""

    def __init__(self, segments: SegmentStore, *, seen_max: int = 10) -> None:
        config = cast(Any, SimpleNamespace(network=NETWORK, timing=Timing()))
        peers: Any = SimpleNamespace(links=self)
        self.holder = InventorySums(stub_context(config, segments=segments), rate=math.inf)
        self._comparing = InventoryComparer(
            stub_context(config, segments=self), peers, rate=math.inf, seen_max=seen_max
        )
        self.answers: dict[type[Message], Message] = {}
        """What the holder answers in place of the truth."""
        self.asked: list[Message] = []
        self.computed: list[bytes] = []
        """The claim parts whose expected checksums the last comparison computed."""
        self.released: list[ClaimId] = []
        self.mends = True

    async def compare(self, node: NodeId = HOLDER) -> list[bytes]:
        """Compare, once the holder has added up; the parts that were checked."""
        checked: list[bytes] = []

        async def expected(digests: Sequence[bytes]) -> dict[bytes, ExpectedBlocks]:
            self.computed.extend(digests)
            return {
                part.digest: ExpectedBlocks(BlockPrefixes.of(part), 0b11111) for part in PARTS if part.digest in digests
            }

        async def check(parts: Sequence[bytes]) -> bool:
            checked.extend(parts)
            return self.mends

        await self.holder.add_up()
        self.asked.clear()
        self.computed.clear()
        await self._comparing.compare(node, PARTS[0].owner, [part.digest for part in PARTS], expected, check)
        return checked

    async def session(self, node: NodeId) -> Pair:
        return self

    async def ask(self, node: NodeId, message: Message) -> Message:
        self.asked.append(message)
        tell: Any = self.holder.tell if isinstance(message, GetSums) else self.holder.answer_part_sums
        answer, _ = await tell(self, message, memoryview(b""))
        return self.answers.get(type(message), answer)

    async def released_by_part(self, digests: Sequence[bytes]) -> dict[bytes, list[ClaimId]]:
        return dict.fromkeys(digests, self.released)


async def filled() -> SegmentStore:
    store = SegmentRig(sim_disk(), InlineWorkers()).make()
    async with running(store):
        for number, part in enumerate(PARTS):
            await store.put(claim_id(number), BLOCKS[number * 5 :][:5])
            await store.claim(part)
    return store


async def test_a_difference_is_checked_until_nothing_is_left_to_do() -> None:
    store = await filled()
    async with running(store):
        pair = Pair(store)
        assert await pair.compare() == []
        assert await pair.compare() == [] and not pair.computed
        await store.give_up(ids_of(BLOCKS[7:8]), PARTS[1].owner, [claim_id(1)])
        pair.mends = False
        for _ in range(2):
            assert await pair.compare() == [PARTS[1].digest]
        pair.mends = True
        assert await pair.compare() == [PARTS[1].digest]
        assert await pair.compare() == [] and len(pair.asked) == 1
        await store.put(claim_id(1), BLOCKS[7:8])
        assert await pair.compare() == []


async def test_a_comparison_during_which_the_holder_returns_is_made_again(monkeypatch) -> None:
    store = await filled()
    async with running(store):
        pair = Pair(store)

        async def return_meanwhile(digests: Sequence[bytes]) -> dict[bytes, tuple[()]]:
            pair._comparing.forget(HOLDER, PARTS[0].owner)
            return dict.fromkeys(digests, ())

        with monkeypatch.context() as patch:
            patch.setattr(pair, "released_by_part", return_meanwhile)
            await pair.compare()
        await pair.compare()
        assert len(pair.computed) == len(PARTS)


async def test_a_holder_is_asked_only_about_the_claim_parts_of_groups_that_differ() -> None:
    store = await filled()
    async with running(store):
        pair = Pair(store)
        assert await pair.compare() == [] and len(pair.asked) == 1
        await store.give_up(ids_of(BLOCKS[7:8]), PARTS[1].owner, [claim_id(1)])
        pair = Pair(store)
        assert await pair.compare() == [PARTS[1].digest]
        assert pair.asked[1:] == [GetPartSums((PARTS[1].digest,))]


async def test_only_so_many_sums_are_remembered() -> None:
    store = await filled()
    async with running(store):
        pair = Pair(store, seen_max=2)
        nodes = [NodeId(bytes([number]) * 32) for number in range(4)]
        computed = []
        for _ in range(2):
            for node in nodes:
                await pair.compare(node)
                computed.append(len(pair.computed))
        first, again = computed[:4], computed[4:]
        assert min(first) == len(PARTS) and again.count(0) == 2


async def test_blocks_of_released_claims_are_not_missed() -> None:
    store = await filled()
    async with running(store):
        await store.release(release_of(claim_id(2)))
        assert await Pair(store).compare() == [PARTS[2].digest]  # the release is on its way to the home
        pair = Pair(store)
        pair.released = [claim_id(2)]
        assert await pair.compare() == []


@pytest.mark.parametrize(
    "answer",
    [Sums(b"r" * 16), Sums(b"r" * 16, bytes(2040)), PartSums(b""), PartSums(bytes(8 * 5))],
    ids=["no sums", "too few sums", "no part sums", "too many part sums"],
)
async def test_malformed_answers_are_errors(answer: Message) -> None:
    store = await filled()
    async with running(store):
        await store.give_up(ids_of(BLOCKS[7:8]), PARTS[1].owner, [claim_id(1)])
        pair = Pair(store)
        pair.answers = {GetPartSums if isinstance(answer, PartSums) else GetSums: answer}
        with pytest.raises(ProtocolError):
            await pair.compare()
        pair.answers = {}
        assert await pair.compare() == [PARTS[1].digest]


async def test_a_holder_that_has_not_added_up_yet_is_asked_later() -> None:
    store = await filled()
    async with running(store):
        pair = Pair(store)
        pair.answers = {GetSums: Sums(b"")}
        assert await pair.compare() == [] and len(pair.asked) == 1
        pair.answers = {}
        await pair.compare()
        assert len(pair.computed) == len(PARTS)
