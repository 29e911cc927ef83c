"""Many at once at a segment store, over real threads and a real disk: every byte that is acknowledged is compared."""

from __future__ import annotations

import asyncio
import random
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from capsa.api.runtime import ThreadWorkers
from capsa.core.ids import ClaimId, block_id
from capsa.errors import CapsaError, RefusedError
from capsa.stores.base import PENDING_SECONDS, BlockStore
from capsa.stores.disk import SystemDisk
from capsa.stores.index import Index
from capsa.stores.segments import SegmentStore
from capsa.stores.tables.schema import ID_TIERS
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import Block, TestClock, claim_id, claim_part, ids_of, release_of, running
from capsa.testing.world.sources import SeededEntropy
from tests.stores.contents import contents, remove_index
from tests.stores.histories import TIERS
from tests.variants import few, some

_SIZES = (1, 7, 8, 100, 1000, 3000, 9000)
_KEPT_MAX = 30


@pytest.fixture(autouse=True)
def small_tiers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Index.__init__, "__defaults__", (TIERS[: len(ID_TIERS) - 1],))


@pytest.fixture(autouse=True)
def restless() -> Iterator[None]:
    """Threads take turns fifty times as often as they do."""
    before = sys.getswitchinterval()
    sys.setswitchinterval(1e-4)
    yield
    sys.setswitchinterval(before)


class Crowd:
    """Those who use one store at once, until so many puts are done."""

    def __init__(self, store: BlockStore, clock: TestClock, rng: random.Random, puts: int) -> None:
        self.kept: dict[ClaimId, list[Block]] = {}
        self._store = store
        self._clock = clock
        self._rng = rng
        self._puts = puts
        self._claims = 0
        self._released: list[Block] = []

    async def run(self) -> None:
        """`AssertionError` if anything that was acknowledged is not here, or not what it was."""
        async with asyncio.TaskGroup() as tasks:
            others = [
                tasks.create_task(other())
                for other in (self._get, self._get, self._release, self._collect, self._compact, self._scrub)
            ]
            async with asyncio.TaskGroup() as putting:
                for _ in range(4):
                    putting.create_task(self._put())
            for other in others:
                other.cancel()

    async def _put(self) -> None:
        while self._claims < self._puts:
            self._claims += 1
            claim, blocks = claim_id(self._claims), self._some_blocks()
            putting = asyncio.ensure_future(self._store.put(claim, blocks))
            if self._rng.random() < 0.1:
                await asyncio.sleep(self._rng.random() * 0.003)
                putting.cancel()
                with suppress(asyncio.CancelledError):
                    await putting
                continue
            await putting
            await self._store.claim(claim_part(claim, blocks))
            assert await self._store.missing(ids_of(blocks)) == []
            assert await self._store.claimed(ids_of(blocks)) == ids_of(blocks)
            self.kept[claim] = blocks

    def _some_blocks(self) -> list[Block]:
        """New ones, with some that are released and some that others keep among them."""
        fresh = [self._rng.randbytes(self._rng.choice(_SIZES)) for _ in range(self._rng.randrange(1, 8))]
        some = [(block_id(data), data) for data in fresh]
        if self._rng.random() < 0.6:
            some += self._rng.sample(self._released, min(len(self._released), self._rng.randrange(1, 6)))
        if self.kept and self._rng.random() < 0.5:
            some.append(self._rng.choice(self.kept[self._rng.choice(list(self.kept))]))
        return list(dict(some).items())

    async def _get(self) -> None:
        while True:
            await asyncio.sleep(0)
            claim = self._rng.choice(list(self.kept)) if self.kept else None
            for block, data in self.kept[claim] if claim else ():
                try:
                    got = await self._store.get(block)
                except CapsaError:
                    assert claim not in self.kept
                    break
                assert got == data

    async def _release(self) -> None:
        while True:
            await asyncio.sleep(0.01)
            while len(self.kept) > _KEPT_MAX:
                claim = self._rng.choice(list(self.kept))
                self._released += self.kept.pop(claim)
                await self._store.release(release_of(claim))
                del self._released[:-300]

    async def _collect(self) -> None:
        while True:
            await asyncio.sleep(self._rng.random() * 0.02)
            now = self._clock.now()
            with suppress(RefusedError):  # somebody put them again
                await self._store.bin(await self._store.collectable(now), now)
            with suppress(RefusedError):
                binned = await self._store.binned(now)
                await self._store.discard([block for block in binned if self._rng.random() < 0.7], now)
            if self._rng.random() < 0.05:
                self._clock.time += PENDING_SECONDS / 50

    async def _compact(self) -> None:
        while True:
            if not await self._store.compact():
                await asyncio.sleep(0.005)
            if self._rng.random() < 0.2:
                compacting = asyncio.ensure_future(self._store.compact())
                await asyncio.sleep(self._rng.random() * 0.005)
                compacting.cancel()
                with suppress(asyncio.CancelledError):
                    await compacting

    async def _scrub(self) -> None:
        position = 0
        while True:
            step = await self._store.scrub(position, 100_000)
            assert step.damaged == ()
            position = step.position
            await asyncio.sleep(0.01)


async def _crowd_a_store(root: Path, seed: int, puts: int) -> None:
    rng, clock, workers, disk = random.Random(seed), TestClock(), ThreadWorkers(), SystemDisk(root)
    segment_size, preallocation = rng.choice((20_000, 100_000, 400_000)), rng.choice((0, 8192))

    def make() -> BlockStore:
        return VerifyingStore(
            SegmentStore(
                disk,
                workers=workers,
                clock=clock,
                entropy=SeededEntropy(seed, "store"),
                segment_size=segment_size,
                preallocation=preallocation,
                care_rate=2**40,
            )
        )

    try:
        async with running(make()) as store:
            crowd = Crowd(store, clock, rng, puts)
            await crowd.run()
        told = contents(disk)
        for index_lost in (False, True):
            if index_lost:
                remove_index(disk)
            async with running(make()) as store:
                for blocks in crowd.kept.values():
                    assert [await store.get(block) for block, _ in blocks] == [data for _, data in blocks]
                    assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
                assert await store.damaged() == []
            now = contents(disk)
            assert index_lost or now == told
    finally:
        workers.close()


@pytest.mark.full
async def test_a_crowd_at_one_store(tmp_path: Path) -> None:
    async with asyncio.timeout(60):
        await _crowd_a_store(tmp_path, 1, some(100))


@pytest.mark.long
@pytest.mark.parametrize("seed", few(range(2, 18), 0, rest="long"))
async def test_a_large_crowd_at_one_store(tmp_path: Path, seed: int) -> None:
    await _crowd_a_store(tmp_path, seed, 1500)
