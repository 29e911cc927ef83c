"""The segment store against dictionaries: whatever is done to both, in any order, they answer alike.

The dictionaries are those of the memory store. Power failures, rot and the loss of the index happen to the segment
store alone, and may cost it only what they may.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import TypeAlias

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test
from msgspec.structs import replace

from capsa.core.ids import BlockId, ClaimId
from capsa.errors import DiskError, IntegrityError, NotFoundError, RefusedError
from capsa.stores.base import PENDING_SECONDS, BlockStore, StoreStats
from capsa.stores.segments import SegmentStore
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import (
    ALICE,
    BOB,
    START,
    Block,
    TestClock,
    claim_id,
    claim_part,
    ids_of,
    make_blocks,
    release_of,
)
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.sources import SeededEntropy
from tests.stores.contents import remove_index
from tests.stores.memory_store import MemoryStore
from tests.stores.rigs import InlineWorkers
from tests.variants import some

Call: TypeAlias = Callable[[BlockStore], Awaitable[None]]

SEGMENT_SIZE = 1536
BLOCKS = make_blocks(16, 17, 100, 300, 700, 1_000, 1_500, 3_000)
IDS = ids_of(BLOCKS)
OWNERS = {"alice": ALICE, "bob": BOB}
CLAIMS = 4
DAY = 24 * 3600
SCRUB_SIZE = 1_000
STEPS_MAX = 200
"""Steps after which scrubbing or compacting must have come to its end."""

DOUBTED = ClaimId(b"")
"""Stands for the claims that may be lost."""

# What is drawn are numbers and names, so that a failing sequence can be read.
numbers = st.integers(0, len(BLOCKS) - 1)
some_blocks = st.lists(numbers, min_size=1, max_size=4, unique=True)
claims = st.integers(1, CLAIMS)
owners = st.sampled_from(sorted(OWNERS))
retentions = st.sampled_from([0, int(START) + 3 * DAY, int(START) + 30 * DAY])
moments = st.integers(1, 60)


class Model(MemoryStore):
    """What a segment store must answer; besides, what rot has befallen that nobody has noticed yet."""

    def __init__(self, clock: TestClock) -> None:
        super().__init__(clock=clock)
        self.rotten: set[BlockId] = set()

    @property
    def here(self) -> list[BlockId]:
        """All blocks here, damaged ones that nobody has noticed among them."""
        return [block for block in IDS if block in self._blocks]

    @property
    def lost(self) -> list[BlockId]:
        """Blocks that turned out wrong, whether or not anything keeps them."""
        return sorted(self._lost)

    def forget_part(self, digest: bytes) -> None:
        """A part was dropped, which only one may be that keeps nothing and covers nothing that is here."""
        part = self._parts.pop(digest)
        for item in part.items:
            assert (part.owner, item.claim) in self._released
            assert item.retain_until <= self._clock.now()
            for block in item.ids:
                assert block not in self._blocks
                covers = self._covers[block]
                covers.remove(next(cover for cover in covers if cover.owner == part.owner and cover.item == item))

    def find(self, blocks: Sequence[Block]) -> None:
        """Blocks are back that were in quarantine."""
        self._blocks.update(blocks)
        self._lost.difference_update(ids_of(blocks))

    def doubt(self, since: int) -> None:
        """Claims may have been lost: whatever seems to be kept by none is kept, or lies in the bin, since then."""
        for held in self._pending.values():
            held.update({claim: max(came, since) for claim, came in held.items()})
        for block in self._blocks:
            if block in self._bin:
                self._bin[block] = max(self._bin[block], since)
            elif all(self._is_released(cover) for cover in self._covers.get(block, ())):
                self._pending.setdefault(block, {})[DOUBTED] = since

    def take_out(self, blocks: Sequence[BlockId]) -> None:
        """Those of them are back from the bin that a doubt keeps: that they were laid there does not count then."""
        for block in blocks:
            held = self._pending.get(block, {})
            if any(came + PENDING_SECONDS > self._bin[block] for came in held.values()):
                del self._bin[block]

    def forget_doubts(self) -> None:
        """An index that is gone took with it what it had doubted: blocks that a claim keeps now, nothing else does."""
        for held in self._pending.values():
            held.pop(DOUBTED, None)

    async def notice(self, blocks: Sequence[BlockId]) -> None:
        """Rot was found in these."""
        assert self.rotten.issuperset(blocks), "nothing is declared damaged that is not"
        await self.quarantine(blocks)
        self.rotten.difference_update(blocks)

    async def discard(self, blocks: Sequence[BlockId], now: float) -> None:
        await super().discard(blocks, now)
        self.rotten.difference_update(blocks)

    async def quarantine(self, blocks: Sequence[BlockId]) -> None:
        await super().quarantine(blocks)
        self.rotten.difference_update(blocks)


async def counted(store: BlockStore) -> StoreStats:
    """What a store counts; when it was last made anew without knowing all claims is nothing that dictionaries know."""
    return replace(await store.stats(), recovered=0)


def chosen(blocks: Sequence[int]) -> list[Block]:
    """Blocks by number."""
    return [BLOCKS[number] for number in blocks]


async def numbered(ids: Awaitable[Sequence[BlockId]]) -> list[int]:
    """The numbers of blocks, in the order given."""
    return [IDS.index(block) for block in await ids]


class StoreMachine(RuleBasedStateMachine):
    """Does the same to a segment store on a simulated disk and to the model."""

    @initialize(seed=st.integers(0, 2**32))
    def begin(self, seed: int) -> None:
        self.runner = asyncio.Runner()
        self.clock = TestClock()
        self.entropy = SeededEntropy(seed, "machine")
        self.disk = SimDisk(self.entropy)
        self.model = Model(self.clock)
        self.recovered = 0
        self.losses = 0
        self.spoilt: set[BlockId] = set()
        """Blocks of which damaged bytes may still lie in a segment: with a claim on them they count as damage again."""
        self.may_return: set[BlockId] = set()
        """Discarded blocks that a new index may know again.

        A part covers them since, or their bytes outlived a compaction, which does not carry the discard over.
        """
        self.open()

    # What befalls both.

    @rule(claim=claims, blocks=some_blocks)
    def put(self, claim: int, blocks: list[int]) -> None:
        self.both(lambda store: store.put(claim_id(claim), chosen(blocks)))

    @rule(claim=claims, blocks=some_blocks, owner=owners, retain_until=retentions)
    def claim(self, claim: int, blocks: list[int], owner: str, retain_until: int) -> None:
        part = claim_part(claim_id(claim), chosen(blocks), key=OWNERS[owner], retain_until=retain_until)
        self.may_return |= self.gone(blocks)
        self.both(lambda store: store.claim(part))

    @rule(released=st.lists(claims, min_size=1, max_size=3, unique=True), owner=owners)
    def release(self, released: list[int], owner: str) -> None:
        note = release_of(*map(claim_id, released), key=OWNERS[owner])
        self.both(lambda store: store.release(note))

    @rule(blocks=some_blocks)
    def bin(self, blocks: list[int]) -> None:
        now = self.clock.now()
        self.both(lambda store: store.bin(ids_of(chosen(blocks)), now))

    @rule()
    def bin_what_can_be(self) -> None:
        now = self.clock.now()
        blocks = self.run(self.model.collectable(now))
        self.both(lambda store: store.bin(blocks, now))

    @rule(blocks=some_blocks)
    def discard(self, blocks: list[int]) -> None:
        now = self.clock.now()
        self.both(lambda store: store.discard(ids_of(chosen(blocks)), now))

    @rule()
    def empty_the_bin(self) -> None:
        now = self.clock.now()
        blocks = self.run(self.model.binned(now))
        self.both(lambda store: store.discard(blocks, now))

    @rule(blocks=some_blocks)
    def quarantine(self, blocks: list[int]) -> None:
        self.both(lambda store: store.quarantine(ids_of(chosen(blocks))))

    @rule(seconds=st.sampled_from([1, DAY, 8 * DAY]))
    def let_time_pass(self, seconds: int) -> None:
        self.clock.time += seconds

    # What the store does for itself, and must not change what it answers.

    @rule()
    def get_everything(self) -> None:
        for block, data in BLOCKS:
            if block in self.model.rotten or block not in self.model.here:
                with pytest.raises((IntegrityError, NotFoundError)):
                    self.run(self.store.get(block))
                if block in self.model.rotten:
                    self.run(self.model.notice([block]))
            else:
                assert self.run(self.store.get(block)) == data

    @rule()
    def compact(self) -> None:
        for _ in range(STEPS_MAX):
            if not self.run(self.store.compact()):
                break
        else:
            raise AssertionError("compaction never ends")
        self.may_return |= self.left_over()
        self.adopt_what_may_differ()

    @rule()
    def scrub(self) -> None:
        position, damaged = 0, set[BlockId]()
        for _ in range(STEPS_MAX):
            looked = self.run(self.store.scrub(position, SCRUB_SIZE))
            damaged.update(looked.damaged)
            if not (position := looked.position):
                break
        else:
            raise AssertionError("scrubbing never ends")
        assert damaged == self.model.rotten, "scrubbing finds all rot, and nothing else"
        self.run(self.model.notice(sorted(damaged)))

    # What befalls the store alone.

    @rule()
    def close_and_open(self) -> None:
        self.close()
        self.open()
        assert self.run(self.store.stats()).recovered == self.recovered, "nothing was lost"

    @rule()
    def power_failure(self) -> None:
        self.cut_the_power()

    @rule(step=moments, claim=claims, blocks=some_blocks)
    def power_failure_in_a_put(self, step: int, claim: int, blocks: list[int]) -> None:
        self.interrupted(step, lambda store: store.put(claim_id(claim), chosen(blocks)))

    @rule(step=moments, claim=claims, blocks=some_blocks, owner=owners)
    def power_failure_in_a_claim(self, step: int, claim: int, blocks: list[int], owner: str) -> None:
        part = claim_part(claim_id(claim), chosen(blocks), key=OWNERS[owner])
        self.may_return |= self.gone(blocks)
        self.interrupted(step, lambda store: store.claim(part))

    @rule(step=moments)
    def power_failure_while_the_bin_is_emptied(self, step: int) -> None:
        now = self.clock.now()
        blocks = self.run(self.model.binned(now))
        self.interrupted(step, lambda store: store.discard(blocks, now))

    @rule(step=moments)
    def power_failure_while_compacting(self, step: int) -> None:
        async def compact(store: BlockStore) -> None:
            for _ in range(STEPS_MAX):
                if not await store.compact():
                    break

        self.interrupted(step, compact)
        self.may_return |= self.left_over()

    @rule(step=moments)
    def power_failure_while_opening(self, step: int) -> None:
        self.close()
        self.disk = self.disk.crash()
        self.disk.power_fails_at = self.disk.steps + step
        with suppress(DiskError):
            self.open()
        self.cut_the_power()

    @rule(number=numbers, at=st.integers(0, 2**16), mask=st.integers(1, 255))
    def rot(self, number: int, at: int, mask: int) -> None:
        """Damage a block wherever it lies; its file may hold copies of it that count no longer."""
        identifier, data = BLOCKS[number]
        if identifier not in self.model.here or identifier in self.model.rotten:
            return
        self.settle()
        for name, content in self.disk.contents().items():
            if name.endswith(".segment"):
                found = content.find(data)
                while found >= 0:
                    self.disk.rot(name, found + at % len(data), mask)
                    found = content.find(data, found + 1)
        self.model.rotten.add(identifier)
        self.spoilt.add(identifier)

    @rule()
    def lose_the_index(self) -> None:
        """The segments do not say what was in quarantine, so all that was, or is rotten, is put again.

        Nor do they always say what was discarded: what may return then, to be collected anew, is nothing to compare.
        """
        if self.may_return & (self.left_over() | self.spoilt):
            return
        self.close()
        remove_index(self.disk)
        self.open()
        self.model.forget_doubts()
        doubtful = [pair for pair in BLOCKS if pair[0] in {*self.model.lost, *self.model.rotten}]
        self.run(
            self.model.notice([block for block in self.run(self.store.missing(IDS)) if block in self.model.rotten])
        )
        self.learn_what_was_forgotten()
        self.run(self.model.quarantine(ids_of(doubtful)))
        for block, data in doubtful:
            with suppress(IntegrityError, NotFoundError):
                assert self.run(self.store.get(block)) == data
        if doubtful:
            # Under what they were pending damaged records said: from now on it is a claim that nothing else has.
            self.losses += 1
            self.both(lambda store: store.put(claim_id(CLAIMS + self.losses), doubtful))

    # What always holds.

    @invariant()
    def they_answer_alike(self) -> None:
        now = self.clock.now()
        questions: list[Callable[[BlockStore], Awaitable[object]]] = [
            lambda store: numbered(store.missing(IDS)),
            lambda store: numbered(store.claimed(IDS)),
            lambda store: numbered(store.collectable(now)),
            lambda store: numbered(store.collectable(now, retained=False)),
            lambda store: numbered(store.collectable(now + 8 * DAY)),
            lambda store: numbered(store.binned(now)),
            lambda store: numbered(store.binned(now, retained=False)),
            lambda store: numbered(store.damaged()),
            lambda store: store.parts(),
            counted,
        ]

        async def answers(store: BlockStore) -> list[object]:
            return [await question(store) for question in questions]

        assert self.run(answers(self.store)) == self.run(answers(self.model))

    def teardown(self) -> None:
        try:
            self.close()
        finally:
            self.runner.close()

    # How it is done.

    def gone(self, blocks: list[int]) -> set[BlockId]:
        """Those that are neither here nor in quarantine."""
        return {IDS[number] for number in blocks} - {*self.model.here, *self.model.lost}

    def left_over(self) -> set[BlockId]:
        """Blocks that are not here any more, and whose bytes still lie in a segment."""
        segments = [content for name, content in self.disk.contents().items() if name.endswith(".segment")]
        here = self.model.here
        return {block for block, data in BLOCKS if block not in here and any(data in one for one in segments)}

    def run[R](self, what: Awaitable[R]) -> R:
        async def wait() -> R:
            return await what

        return self.runner.get_loop().run_until_complete(wait())  # `Runner.run` sets signal handlers each time

    def open(self) -> None:
        self.clock.time += 1  # so that doubts can be told apart by when they came
        self.inner = SegmentStore(
            self.disk,
            workers=InlineWorkers(),
            clock=self.clock,
            entropy=self.entropy,
            segment_size=SEGMENT_SIZE,
        )
        self.store: BlockStore = VerifyingStore(self.inner)
        self.serving: asyncio.Task[None] | None = None
        self.run(self.store.open())
        self.serving = self.runner.get_loop().create_task(self.store.run())

    def close(self) -> None:
        async def close() -> None:
            if self.serving is not None:
                self.serving.cancel()
                with suppress(asyncio.CancelledError, DiskError):
                    await self.serving
            with suppress(DiskError):
                await self.store.close()

        self.runner.run(close())

    def cut_the_power(self) -> None:
        """What was in quarantine may be back: nobody was promised that it survives, as it is soon found again."""
        self.close()
        self.disk = self.disk.crash()
        self.open()
        lost = self.model.lost
        self.learn_what_was_forgotten()
        self.both(lambda store: store.quarantine(lost))

    def learn_what_was_forgotten(self) -> None:
        """An index that was lost or fell back may not know what was in quarantine, and doubt whether it knows all
        claims. After a compaction that was cut short it reads anew what was in the bin."""
        missing = self.run(self.store.missing(IDS))
        there = {*missing, *self.run(self.store.binned(self.clock.now()))}
        self.model.take_out([block for block in self.run(self.model.binned(self.clock.now())) if block not in there])
        self.model.find([pair for pair in BLOCKS if pair[0] in self.model.lost and pair[0] not in missing])
        recovered = self.run(self.store.stats()).recovered
        if recovered != self.recovered:
            self.recovered = recovered
            self.model.doubt(recovered)

    def settle(self) -> None:
        """Open anew, so that a power failure takes nothing from the index that was done before.

        Otherwise what is damaged at the end of the newest segment may be taken for a tail that was never synced.
        """
        self.close()
        self.open()

    def both(self, call: Call) -> None:
        """Do it to both: the store does it, or refuses it, as the model does."""
        outcomes = []
        for store in (self.model, self.store):
            try:
                self.run(call(store))
            except RefusedError:
                outcomes.append("refused")
            else:
                outcomes.append("done")
        assert outcomes[0] == outcomes[1]

    def interrupted(self, step: int, call: Call) -> None:
        """Let the power fail in the midst of it: it may or may not have been done, and a repeat settles that."""
        self.disk.power_fails_at = self.disk.steps + step
        with suppress(DiskError, RefusedError):  # the repeat tells whether both refuse it
            self.run(call(self.store))
        self.cut_the_power()
        self.both(call)
        self.adopt_what_may_differ()

    def adopt_what_may_differ(self) -> None:
        """Compaction may drop parts that keep nothing, and comes across rot."""
        kept = set(self.run(self.store.parts()))
        for digest in self.run(self.model.parts()):
            if digest not in kept:
                self.model.forget_part(digest)
        self.run(self.model.notice(self.run(self.store.missing(sorted(self.model.rotten)))))


def search(examples: int, steps: int) -> None:
    """Let hypothesis look for a sequence after which they differ."""
    run_state_machine_as_test(
        StoreMachine,
        settings=settings(max_examples=examples, stateful_step_count=steps, suppress_health_check=list(HealthCheck)),
    )


@pytest.mark.gate
def test_a_segment_store_answers_as_dictionaries_do() -> None:
    search(examples=some(50), steps=25)


@pytest.mark.long
def test_a_segment_store_answers_as_dictionaries_do_for_long() -> None:
    search(examples=3_000, steps=60)
