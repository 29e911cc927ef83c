"""The wrappers: wrong blocks are named and kept out, and bounds hold."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from capsa.core.ids import BlockId, Buffer, ClaimId, OwnerId, format_block_id
from capsa.errors import IntegrityError, NoSpaceError, RefusedError
from capsa.stores.base import PENDING_SECONDS
from capsa.stores.wrappers.cancelled_puts import AbandoningStore
from capsa.stores.wrappers.quota import QuotaStore, SpaceGuard
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import (
    ALICE,
    BOB,
    START,
    TestClock,
    claim_id,
    claim_part,
    ids_of,
    make_blocks,
    release_of,
    running,
)
from tests.stores.memory_store import MemoryStore
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk

ME = OwnerId(ALICE.public)


class TamperingStore(MemoryStore):
    """A store that returns wrong bytes for some blocks."""

    def __init__(self, tampered: Sequence[BlockId]) -> None:
        super().__init__(clock=TestClock())
        self.tampered = tampered

    async def get(self, block: BlockId) -> bytes:
        data = bytes(await super().get(block))
        return data[:-1] + b"?" if block in self.tampered else data

    async def get_several(self, blocks: Sequence[BlockId], size_max: int) -> dict[BlockId, Buffer]:
        return {block: await self.get(block) for block in blocks}


@pytest.mark.parametrize("size", [10, 200_000])
async def test_a_wrong_block_is_named_and_nothing_of_its_put_is_kept(size: int) -> None:
    inner = MemoryStore(clock=TestClock())
    good, other, (guilty, _) = make_blocks(size, size, size)
    with pytest.raises(IntegrityError, match=format_block_id(guilty)):
        await VerifyingStore(inner).put(claim_id(1), [good, (guilty, other[1])])
    assert await inner.missing(ids_of([good, other])) == ids_of([good, other])


async def test_a_wrong_block_is_not_among_several() -> None:
    blocks = make_blocks(10, 20, 30)
    inner = TamperingStore(ids_of(blocks[:1]))
    await inner.put(claim_id(1), blocks)
    assert await VerifyingStore(inner).get_several(ids_of(blocks), 100) == dict(blocks[1:])


async def test_a_block_that_was_put_again_while_its_wrong_bytes_were_read_stays_in_service() -> None:
    """Two read what is damaged; when the second looks up from it, the first has had the block mended."""

    class MendedStore(TamperingStore):
        async def get(self, block: BlockId) -> bytes:
            data = await super().get(block)
            self.tampered = ()
            return data

    (block,) = make_blocks(100)
    inner = MendedStore([block[0]])
    store = VerifyingStore(inner)
    await store.put(claim_id(1), [block])
    assert await store.get(block[0]) == block[1]
    assert await inner.missing([block[0]]) == []


@pytest.mark.parametrize("size", [10, 200_000])
async def test_a_block_that_went_bad_is_missing_from_then_on(size: int) -> None:
    blocks = make_blocks(size, size)
    inner = TamperingStore(ids_of(blocks[:1]))
    store = VerifyingStore(inner)
    await store.put(claim_id(1), blocks)
    with pytest.raises(IntegrityError, match=format_block_id(blocks[0][0])):
        await store.get(blocks[0][0])
    assert await store.missing(ids_of(blocks)) == ids_of(blocks[:1])
    assert await store.get(blocks[1][0]) == blocks[1][1]
    inner.tampered = []
    await store.put(claim_id(1), blocks)
    assert await store.get(blocks[0][0]) == blocks[0][1]


async def test_capacity_bounds_what_is_kept_for_others() -> None:
    inner = MemoryStore(clock=TestClock())
    first, second, third = make_blocks(60, 40, 1)
    part = claim_part(claim_id(1), [first, second], key=BOB)
    store = QuotaStore(inner, own=ME, capacity=100 + len(part.signed))
    await store.open()
    await store.put(claim_id(1), [first, second, first])
    await store.claim(part)
    await store.put(claim_id(1), [first, second])  # a repeat takes no room
    await store.claim(part)
    assert store.used == 100 + len(part.signed)
    with pytest.raises(NoSpaceError):
        await store.put(claim_id(1), [third])
    with pytest.raises(NoSpaceError):
        await store.claim(claim_part(claim_id(2), [first], key=BOB))
    assert await store.parts() == [part.digest]
    await store.claim(claim_part(claim_id(3), [third]))  # our own takes none of it
    await store.release(release_of(claim_id(1), key=BOB))
    await store.discard(ids_of([first]), START)
    await store.put(claim_id(1), [third])
    await store.put(claim_id(1), make_blocks(59, seed=1))


async def test_what_was_discarded_or_found_damaged_takes_no_capacity() -> None:
    disk = sim_disk()
    store = QuotaStore(VerifyingStore(SegmentRig(disk, InlineWorkers()).make()), own=ME, capacity=10_000)
    async with running(store):
        first, second = make_blocks(6000, 3000), make_blocks(6001, 2999, seed=1)
        await store.put(claim_id(1), first)
        with pytest.raises(NoSpaceError):
            await store.put(claim_id(2), second)
        await store.discard(ids_of(first), START + PENDING_SECONDS)
        await store.put(claim_id(2), second)
        name = next(name for name, content in disk.contents().items() if second[0][1] in content)
        disk.rot(name, disk.content(name).index(second[0][1]))
        assert (await store.scrub(0, 2**30)).damaged == (second[0][0],)
        await store.put(claim_id(2), make_blocks(7000, seed=2))


async def test_parts_that_keep_nothing_any_more_take_no_capacity() -> None:
    store = QuotaStore(SegmentRig(sim_disk(), InlineWorkers()).make(), own=ME, capacity=20_000)
    (block,) = make_blocks(10_000)
    part = claim_part(claim_id(1), [block, *make_blocks(*[1] * 100, seed=1)], key=BOB)
    async with running(store):
        await store.put(claim_id(1), [block])
        await store.claim(part)
        await store.release(release_of(claim_id(1), key=BOB))
        await store.discard(ids_of([block]), START)
        while await store.compact():
            pass
        assert await store.parts() == []
        await store.put(claim_id(2), make_blocks(19_999, seed=2))


class SlowStore(MemoryStore):
    """A store that knows of a block only when the gate opens, as one does whose disk is busy."""

    def __init__(self) -> None:
        super().__init__(clock=TestClock())
        self.gate = asyncio.Event()

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        await self.gate.wait()
        await super().put(claim, blocks)


async def test_puts_at_once_share_the_capacity() -> None:
    """What is on its way counts, though the store, when it is asked again, does not know of it yet."""
    slow = SlowStore()
    store = QuotaStore(slow, own=ME, capacity=2_500)
    await store.open()
    puts = [asyncio.ensure_future(store.put(claim_id(n), [block])) for n, block in enumerate(make_blocks(*[1_000] * 6))]
    await asyncio.sleep(0)
    slow.gate.set()
    outcomes = await asyncio.gather(*puts, return_exceptions=True)
    assert [type(outcome) for outcome in outcomes] == [type(None)] * 2 + [NoSpaceError] * 4


async def test_own_blocks_do_not_count() -> None:
    inner = MemoryStore(clock=TestClock())
    mine, theirs, more = make_blocks(90, 50, 51)
    await inner.put(claim_id(1), [mine])
    store = QuotaStore(inner, own=ME, capacity=100)
    await store.open()
    with pytest.raises(NoSpaceError):
        await store.put(claim_id(2), [theirs])
    await store.claim(claim_part(claim_id(1), [mine]))
    await store.put(claim_id(2), [theirs])
    with pytest.raises(NoSpaceError):
        await store.put(claim_id(2), [more])


async def test_no_capacity_keeps_nothing() -> None:
    store = QuotaStore(MemoryStore(clock=TestClock()), own=ME, capacity=0)
    await store.open()
    with pytest.raises(NoSpaceError):
        await store.put(claim_id(1), make_blocks(1))


async def test_the_disk_is_never_filled() -> None:
    disk = sim_disk()
    disk.capacity = 100_000
    filler = disk.open("filler", create=True)
    store = SpaceGuard(MemoryStore(clock=TestClock()), own=ME, disk=disk, workers=InlineWorkers())
    await store.open()
    fits, does_not = make_blocks(50_000, 45_000)
    await store.put(claim_id(1), [fits])
    filler.write(0, [bytes(50_000)])
    with pytest.raises(NoSpaceError, match="disk is full"):
        await store.put(claim_id(1), [does_not])
    await store.claim(claim_part(claim_id(1), [fits, does_not]))
    assert await store.get(fits[0]) == fits[1]


async def test_what_the_databases_take_of_a_small_disk_is_seen_between_two_puts() -> None:
    disk = sim_disk()
    disk.capacity = 1_000_000
    databases = disk.open("databases", create=True)
    store = SpaceGuard(MemoryStore(clock=TestClock()), own=ME, disk=disk, workers=InlineWorkers())
    await store.open()
    first, second = make_blocks(20_000, 20_001)
    await store.put(claim_id(1), [first])
    databases.write(0, [bytes(940_000)])
    with pytest.raises(NoSpaceError, match="disk is full"):
        await store.put(claim_id(1), [second])


async def test_what_is_here_is_held_under_one_more_claim_on_a_full_disk() -> None:
    disk = sim_disk()
    disk.capacity = 100_000
    inner = MemoryStore(clock=TestClock())
    store = SpaceGuard(inner, own=ME, disk=disk, workers=InlineWorkers())
    await store.open()
    here, new = make_blocks(10, 20)
    await store.put(claim_id(1), [here])
    later = START + PENDING_SECONDS
    await store.bin(ids_of([here]), later)
    filler = disk.open("filler", create=True)
    filler.write(0, [bytes(99_000)])
    await store.look()
    await store.put(claim_id(2), [here])
    assert await store.binned(later) == []
    with pytest.raises(NoSpaceError, match="disk is full"):
        await store.put(claim_id(2), [here, new])
    filler.truncate(0)  # what the disk has back is seen at once
    await store.put(claim_id(2), [here, new])


async def test_the_last_of_the_disk_is_for_what_its_own_home_says() -> None:
    disk = sim_disk()
    disk.capacity = 100_000
    disk.open("filler", create=True).write(0, [bytes(99_000)])
    store = SpaceGuard(MemoryStore(clock=TestClock()), own=ME, disk=disk, workers=InlineWorkers())
    await store.open()
    for said in (
        store.claim(claim_part(claim_id(1), make_blocks(1), key=BOB)),
        store.release(release_of(claim_id(1), key=BOB)),
    ):
        with pytest.raises(NoSpaceError, match=r"keeps 1\.0 kB free"):
            await said
    await store.claim(claim_part(claim_id(1), make_blocks(1)))
    await store.release(release_of(claim_id(1)))
    assert (await store.stats()).claims == 0 and len(await store.parts()) == 1


@pytest.mark.parametrize(
    ("used_percents", "full"),
    [((93,), False), ((94,), True), ((95,), True), ((95, 91), True), ((95, 89), False), ((91,), False)],
)
async def test_full_is_set_just_before_95_and_cleared_at_90_percent(used_percents: tuple[int, ...], full: bool) -> None:
    disk = sim_disk()
    disk.capacity = 10_000
    filler = disk.open("filler", create=True)
    store = SpaceGuard(MemoryStore(clock=TestClock()), own=ME, disk=disk, workers=InlineWorkers())
    for percent in used_percents:
        filler.truncate(0)
        filler.write(0, [bytes(percent * 100)])
        await store.look()
        assert store.free == 10_000 - percent * 100
    assert store.full is full


@pytest.mark.safety
async def test_a_store_that_has_refused_a_put_is_full_until_that_put_would_fit() -> None:
    disk = sim_disk()
    disk.capacity = 10_000
    filler = disk.open("filler", create=True)
    filler.write(0, [bytes(8000)])
    store = SpaceGuard(MemoryStore(clock=TestClock()), own=ME, disk=disk, workers=InlineWorkers())
    with pytest.raises(NoSpaceError):
        await store.put(claim_id(1), make_blocks(1600))
    await store.put(claim_id(2), make_blocks(10))
    await store.look()
    assert store.full
    filler.truncate(7000)
    await store.look()
    assert not store.full


class HeldUpStore(MemoryStore):
    """A store whose puts wait until they may go on."""

    def __init__(self) -> None:
        super().__init__(clock=TestClock())
        self.reached, self.go_on = asyncio.Event(), asyncio.Event()

    async def put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]]) -> None:
        self.reached.set()
        await self.go_on.wait()
        await super().put(claim, blocks)


async def test_what_is_on_its_way_under_an_abandoned_claim_is_refused_and_does_not_stay() -> None:
    inner = HeldUpStore()
    store = AbandoningStore(inner)
    on_its_way, late, others = make_blocks(100, 200, 300)
    put = asyncio.create_task(store.put(claim_id(1), [on_its_way]))
    await inner.reached.wait()
    assert await store.abandon([claim_id(1)]) == 0
    inner.go_on.set()
    with pytest.raises(RefusedError, match="cancelled"):
        await put
    with pytest.raises(RefusedError, match="cancelled"):
        await store.put(claim_id(1), [late])
    await store.put(claim_id(2), [others])
    assert await store.missing(ids_of([on_its_way, late, others])) == ids_of([on_its_way, late])


async def test_a_large_disk_is_full_only_when_a_few_gigabytes_are_left():
    disk = SimpleNamespace()
    store = SpaceGuard(MemoryStore(clock=TestClock()), own=ME, disk=disk, workers=InlineWorkers())
    disk.space = lambda: (24 * 10**9, 4 * 10**12)
    await store.open()
    for gigabytes, is_full, spare in ((24, False, 14), (6, False, 0), (5, True, 0), (9, True, 0), (11, False, 1)):
        disk.space = lambda free=gigabytes * 10**9: (free, 4 * 10**12)
        assert (await store.room_to_spare(), store.full) == (spare * 10**9, is_full)
        with pytest.raises(NoSpaceError, match=r"5\.0 GB") if gigabytes == 5 else nullcontext():
            await store.put(claim_id(1), make_blocks(gigabytes))
