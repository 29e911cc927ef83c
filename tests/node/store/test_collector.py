"""The collector by itself: what it asks of a store, and in which order, when others touch the store meanwhile."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from types import SimpleNamespace

import pytest

from capsa.core.control.commands import BinEmptied
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.peers.failure_detector import FailureDetector
from capsa.core.store.collection import Allowance
from capsa.node.store.collector import Collector
from capsa.stores.base import PENDING_SECONDS
from capsa.testing.store_cast import START, claim_id, claim_part, ids_of, make_blocks, release_of
from tests.core.genuine import VALUES
from tests.node.caring import SetClocks, Stage
from tests.node.stubs import stub_context
from tests.stores.memory_store import MemoryStore

ALL, UNRETAINED, NOTHING = Allowance.ALL, Allowance.UNRETAINED, Allowance.NOTHING
BLOCKS = make_blocks(*range(100, 108))
IDS = ids_of(BLOCKS)
WEEK = PENDING_SECONDS


class Watched(MemoryStore):
    """Calls what a test has it call before blocks are laid into the bin, or discarded."""

    def __init__(self, stage: Stage) -> None:
        super().__init__(clock=stage.clock)
        self.before: Callable[[str, Sequence[BlockId]], Awaitable[None]] | None = None

    async def bin(self, blocks: Sequence[BlockId], now: float) -> None:
        await self._tell("bin", blocks)
        await super().bin(blocks, now)

    async def discard(self, blocks: Sequence[BlockId], now: float) -> None:
        await self._tell("discard", blocks)
        await super().discard(blocks, now)

    async def _tell(self, what: str, blocks: Sequence[BlockId]) -> None:
        if self.before is not None:
            await self.before(what, blocks)


class Scene:
    """A collector over blocks that were released; a round of it on its own."""

    def __init__(self, *allowances: Allowance) -> None:
        self.stage = Stage()
        self.store = Watched(self.stage)
        self.clocks = SetClocks(*allowances)
        self.measured = 0
        self.idle: list[ClaimId] = []

    async def begin(self, *, retain_until: int = 0) -> Collector:
        await self.store.put(claim_id(1), BLOCKS)
        await self.store.claim(claim_part(claim_id(1), BLOCKS, retain_until=retain_until))
        await self.store.release(release_of(claim_id(1)))
        return self.collector()

    async def give_up_idle(self) -> Sequence[ClaimId]:
        return self.idle

    async def look_for_former_members(self, allow: object) -> None:
        """There are none."""

    def collector(self) -> Collector:
        stage, clocks = self.stage, self.clocks

        async def discarded() -> None:
            self.measured += 1

        self.store.measure = discarded
        context = stub_context(
            stage.config,
            guests=self.store,
            store=self.store,
            segments=SimpleNamespace(
                settle_pending=lambda: asyncio.sleep(0),
                size_retained_between=lambda earlier, now: asyncio.sleep(0, 0),
                drop_spent_parts=lambda retention_time: asyncio.sleep(0),
                unreadable_segments=[],
            ),
            released=asyncio.Event(),
            state=stage.state,
            workers=stage.workers,
            clock=stage.clock,
        )
        peers = SimpleNamespace(members=stage.members, clocks=clocks, duplicates=stage.duplicates)
        active = SimpleNamespace(give_up_idle=self.give_up_idle, reused_blocks=lambda: asyncio.sleep(0, set()))
        return Collector(context, peers, active, SimpleNamespace(look=self.look_for_former_members))


async def test_what_is_claimed_while_it_is_discarded_stays_and_the_rest_goes() -> None:
    scene = Scene(ALL)
    collector = await scene.begin()
    raced: list[str] = []

    async def put_again(what: str, blocks: Sequence[BlockId]) -> None:
        if what not in raced:
            raced.append(what)
            chosen = [block for block in BLOCKS if block[0] == blocks[len(raced)]]
            await scene.store.put(claim_id(1 + len(raced)), chosen)
            await scene.store.claim(claim_part(claim_id(1 + len(raced)), chosen))

    scene.store.before = put_again
    await collector.collect(discarding=False)
    emptied = await collector.empty()
    assert raced == ["bin", "discard"]
    assert emptied == BinEmptied(6, emptied.size_bytes, 0, 0)
    left = [block for block in IDS if block not in await scene.store.missing(IDS)]
    assert await scene.store.claimed(IDS) == left
    assert len(left) == 2
    assert scene.measured == 1


async def test_where_everything_is_claimed_in_the_same_moment_nothing_is_asked_for_ever() -> None:
    scene = Scene(ALL)
    collector = await scene.begin()

    async def put_again(what: str, blocks: Sequence[BlockId]) -> None:
        await scene.store.put(claim_id(2), BLOCKS)
        await scene.store.claim(claim_part(claim_id(2), BLOCKS))

    scene.store.before = put_again
    assert (await collector.empty()).blocks == 0
    assert await scene.store.claimed(IDS) == IDS


@pytest.mark.parametrize("then", [UNRETAINED, NOTHING])
async def test_a_clock_that_jumps_between_a_question_and_its_answer_ends_the_round(then: Allowance) -> None:
    scene = Scene(ALL, then)
    collector = await scene.begin(retain_until=int(START) - 1)
    await collector.empty()
    assert await scene.store.missing(IDS) == []


async def test_what_nobody_confirms_is_noted_before_anything_goes_to_the_bin() -> None:
    """Had the node died between the two, a clock set meanwhile would end the bin's days at once."""
    scene = Scene(UNRETAINED)
    collector = await scene.begin()
    noted: list[bool] = []

    async def look(what: str, blocks: Sequence[BlockId]) -> None:
        noted.append(bool(scene.stage.state.value("unconfirmed binning")))

    scene.store.before = look
    scene.stage.clock.time = START - 365 * 86400
    await collector.collect(discarding=True)
    assert noted == [True]
    assert (await scene.store.stats()).binned == len(BLOCKS)
    scene.stage.clock.time = START
    scene.store.before = None
    for _ in range(2):  # in this process, and in one that knows only what was noted
        await collector.collect(discarding=True)
        assert await scene.store.missing(IDS) == []
        collector = scene.collector()


async def test_a_note_that_cannot_be_read_makes_bins_last_longer() -> None:
    scene = Scene(ALL)
    collector = await scene.begin()
    scene.stage.state.set_value("unconfirmed binning", b"\xff")
    await scene.store.bin(IDS, START - 30 * 86400)
    await collector.collect(discarding=True)
    assert await scene.store.missing(IDS) == []


@pytest.mark.parametrize("hindered", ["twice", "refilling", "clock"])
async def test_what_keeps_a_node_from_collecting(hindered: str) -> None:
    scene = Scene(NOTHING if hindered == "clock" else ALL)
    collector = await scene.begin()
    if hindered == "twice":
        scene.stage.duplicates.found = True
    if hindered == "refilling":
        scene.stage.state.set_value("refilling", b"yes")
        scene.stage.members.others = lambda: [bytes(32)]
    assert await collector.hindrance()
    await collector.collect(discarding=True)
    assert (await scene.store.stats()).binned == 0
    scene.stage.duplicates.found = False
    scene.stage.members.others = list
    scene.clocks.allowances = [ALL]
    assert not await collector.hindrance()
    await collector.collect(discarding=True)
    assert (await scene.store.stats()).binned == len(BLOCKS)


@pytest.mark.parametrize("recorded", [True, False])
async def test_nodes_that_vanish_at_once_keep_it_from_collecting_and_commands_that_ended_do_not(recorded: bool) -> None:
    scene = Scene(ALL)
    collector = await scene.begin()
    table = FailureDetector(NodeId(bytes(32)))
    now = asyncio.get_running_loop().time()
    for number in range(1, 6):
        node, vanishes = NodeId(bytes([number]) * 32), number > 2
        table.heard(node, now - 300.0 if vanishes else now)
        if recorded or not vanishes:
            table.learn(node, VALUES, now)
    scene.stage.members.views = lambda: table.view(now)
    assert bool(await collector.hindrance()) is recorded
