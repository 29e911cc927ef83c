"""Random lives of a segment store on a simulated disk: what was acknowledged is looked for whenever it opens.

Power fails, also while the store opens, and so do single operations of the disk; the index is lost, or comes back
old; segments cannot be opened for a life; compaction is cancelled, and puts run beside it and beside collections.
"""

from __future__ import annotations

import asyncio
import errno
import random
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

import apsw

from capsa.core.ids import ClaimId
from capsa.errors import CapsaError
from capsa.runtime import Lane
from capsa.stores.base import PENDING_SECONDS, BlockStore
from capsa.stores.segments import SegmentStore
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import Block, TestClock, claim_id, claim_part, ids_of, make_blocks, release_of
from capsa.testing.world.faults import Faults, Operation
from capsa.testing.world.sources import SeededEntropy
from tests.stores.contents import INDEX, contents, remove_index
from tests.stores.rigs import sim_disk

TIERS: Final = (4, 8, 32, 128)
"""So few rows that each history folds most tiers of the index."""
_SIZES: Final = (1, 50, 900, 2500, 5000)
_SEGMENTS: Final = "store/segments"
_ERRORS: Final = (
    (Operation.WRITE, errno.EIO),
    (Operation.WRITE, errno.ENOSPC),
    (Operation.SYNC, errno.EIO),
    (Operation.FOLDER, errno.EIO),
    (Operation.FOLDER, errno.ENOSPC),
    (Operation.FOLDER, errno.EMFILE),
    (Operation.OPEN, errno.EMFILE),
    (Operation.READ, errno.EIO),
)


class YieldingWorkers:
    """`Workers` that let others go first before they run a job on the loop's thread."""

    async def run[**P, R](self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        await asyncio.sleep(0)
        return fn(*args, **kwargs)


class History:
    """The lives of one store, as a seed has them."""

    def __init__(self, seed: int) -> None:
        self._rng = random.Random(seed)
        self._disk = sim_disk(seed)
        self._entropy = SeededEntropy(seed, "store")
        self._clock = TestClock()
        self._pool = list(dict(make_blocks(*self._rng.choices(_SIZES, k=40), seed=seed)).items())
        self._segment_size = self._rng.choice((3000, 6000, 20_000))
        self._preallocation = self._rng.choice((0, 1500, 5000))
        self._shut = False
        self._claims = 0
        self._kept: dict[ClaimId, list[Block]] = {}
        self._old_indexes: list[bytes] = []

    async def run(self) -> None:
        """Live a few times, and look at what is left; `AssertionError` if anything acknowledged is lost or wrong."""
        for _ in range(self._rng.randrange(3, 9)):
            await self._live()
        store = self._store()
        await store.open()
        await self._check(store)
        await store.close()

    def _store(self) -> BlockStore:
        return VerifyingStore(
            SegmentStore(
                self._disk,
                workers=YieldingWorkers(),
                clock=self._clock,
                entropy=self._entropy,
                segment_size=self._segment_size,
                preallocation=self._preallocation,
                care_rate=2**50,
            )
        )

    async def _live(self) -> None:
        store = self._store()
        self._shut = self._happens(0.15) and self._shut_a_segment()
        if self._happens(0.2):
            self._cut_power_within(40)
        try:
            await store.open()
        except CapsaError, OSError:
            assert self._shut or self._disk.power_fails_at is not None
        else:
            await self._use(store)
        await self._end(store)
        self._shut = False

    async def _use(self, store: BlockStore) -> None:
        serving = asyncio.ensure_future(store.run())
        try:
            if self._disk.power_fails_at is None:
                await self._check(store)
                if self._happens(0.6):
                    self._cut_power_within(150)
            for _ in range(self._rng.randrange(4, 40)):
                if not self._shut and self._happens(0.08):
                    operation, error = self._rng.choice(_ERRORS)
                    pattern = self._rng.choice(("store/*", f"{_SEGMENTS}/*"))
                    self._disk.faults.fail(operation, pattern, error=error, after=self._rng.randrange(6))
                await self._do_something(store)
        finally:
            serving.cancel()
            with suppress(asyncio.CancelledError):
                await serving

    async def _end(self, store: BlockStore) -> None:
        """Close the store or cut the power, and perhaps lose the index, or have an old one back."""
        if self._has_power() and self._happens(0.4):
            with suppress(CapsaError, OSError, apsw.Error):
                await store.close()
            if not self._has_power() or self._happens(0.3):
                self._disk = self._disk.crash()
        else:
            self._disk = self._disk.crash()
        self._disk.faults = Faults()
        self._disk.power_fails_at = None
        if self._happens(0.15):
            remove_index(self._disk)
        elif INDEX in (files := self._disk.contents()) and not self._shut:
            if self._old_indexes and self._happens(0.1):
                remove_index(self._disk)
                file = self._disk.open(INDEX, create=True)
                file.write(0, [self._rng.choice(self._old_indexes)])
                file.sync()
                self._disk.sync_folder("store")
            elif f"{INDEX}-journal" not in files:
                self._old_indexes.append(files[INDEX])

    def _happens(self, share: float) -> bool:
        return self._rng.random() < share

    def _has_power(self) -> bool:
        try:
            self._disk.check_power()
        except OSError:
            return False
        return True

    def _cut_power_within(self, steps: int) -> None:
        self._disk.power_fails_at = self._disk.steps + self._rng.randrange(1, steps)

    def _shut_a_segment(self) -> bool:
        names = [name for name in self._disk.names(_SEGMENTS) if name.endswith(".segment")]
        if names:
            self._disk.faults.shut(f"{_SEGMENTS}/{self._rng.choice(names)}")
        return bool(names)

    async def _check(self, store: BlockStore) -> None:
        """All that is claimed is here and right; without the segment that is shut, what is here is right."""
        for blocks in self._kept.values():
            missing = set(await store.missing(ids_of(blocks)))
            if not self._shut:
                assert not missing
                assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
            for block, data in blocks:
                if block not in missing:
                    assert await store.get(block) == data
        if not self._shut:
            contents(self._disk)

    async def _do_something(self, store: BlockStore) -> None:
        match self._rng.choices(("put", "release", "collect", "compact", "scrub"), (8, 4, 4, 3, 1))[0]:
            case "put":
                await self._put(store)
            case "release" if self._kept:
                claim = self._rng.choice(list(self._kept))
                del self._kept[claim]
                await _went_well(store.release, release_of(claim))
            case "collect":
                await self._collect_and_put(store)
            case "compact":
                await self._compact(store)
            case "scrub":
                await _went_well(store.scrub, 0, 2**30)

    async def _put(self, store: BlockStore) -> None:
        self._claims += 1
        claim, blocks = claim_id(self._claims), self._rng.sample(self._pool, self._rng.randrange(1, 5))

        async def put_and_claim() -> None:
            await store.put(claim, blocks)
            await store.claim(claim_part(claim, blocks))

        if await _went_well(put_and_claim):
            self._kept[claim] = blocks

    async def _collect_and_put(self, store: BlockStore) -> None:
        if self._happens(0.5):
            self._clock.time += PENDING_SECONDS + 10
        # Nobody empties the bin at once while a segment is shut: it may hold claims that an old index does not know of.
        empties = self._happens(0.7) and not self._shut

        async def collect() -> None:
            now = self._clock.now()
            await store.bin(await store.collectable(now), now)
            if empties:
                await store.discard(await store.binned(now), now)

        collecting = asyncio.ensure_future(_went_well(collect))
        if self._happens(0.5):
            await self._put(store)
        await collecting

    async def _compact(self, store: BlockStore) -> None:
        compacting = asyncio.ensure_future(_went_well(store.compact))
        if self._happens(0.4):
            for _ in range(self._rng.randrange(12)):
                await asyncio.sleep(0)
            if self._happens(0.4):
                compacting.cancel()
            else:
                await self._put(store)
        with suppress(asyncio.CancelledError):
            await compacting


async def _went_well[**P](call: Callable[P, Awaitable[object]], /, *args: P.args, **kwargs: P.kwargs) -> bool:
    """Whether a call was acknowledged. One that was refused, or failed for the disk's sake, is none of our promises."""
    try:
        await call(*args, **kwargs)
    except CapsaError:
        return False
    return True
